import ComdMessages
import Testing

@testable import ComdChat
@testable import ComdOpenEndedRules
@testable import ComdSharedRules

@Suite("A prompt template")
struct PromptTemplateTests {
  @Test("is rejected if a placeholder is missing, repeated or unknown")
  func checked() {
    func reason(_ role: PromptRole, _ text: String) -> PromptError? {
      do throws(PromptError) {
        _ = try PromptSet(replacing: [role: text])
        return nil
      } catch { return error }
    }
    #expect(reason(.judge, "{question} {answer_1}") == .missing(.secondAnswer, .judge))
    #expect(
      reason(.judge, "{question} {answer_1} {answer_2} {answer_3}")
        == .unknown("answer_3", .judge))
    #expect(
      reason(.judge, "{question} {answer_1} {answer_2} {answer_1}")
        == .repeated(.firstAnswer, .judge))
    #expect(reason(.judge, "{question} {answer_1} {answer_2} {task}") == .unknown("task", .judge))
    #expect(reason(.augmentor, "{question}") == .missing(.task, .augmentor))
    #expect(
      reason(.augmentor, "{image} {question} {task} {image}")
        == .repeated(.image, .augmentor))
    #expect(reason(.augmentor, " \n") == .empty(.augmentor))
    #expect(reason(.augmentorList, "Write some.") == .missing(.questions, .augmentorList))
    #expect(reason(.captions, "\n \n") == .empty(.captions))
    #expect(reason(.tasks, "detail: in detail\nno colon") == .taskLine(2, "no colon"))
    #expect(reason(.system, "") == nil)
    for role in PromptRole.allCases { #expect(reason(role, defaultPrompt(role)) == nil) }
  }

  @Test("has errors that name the problem and what is allowed")
  func messages() {
    #expect(
      PromptError.unknown("answer_3", .judge).description
        == "the judge prompt has {answer_3}, which nothing fills in: "
        + "allowed are {question}, {answer_1}, {answer_2}, {image}")
    #expect(PromptError.missing(.task, .augmentor).description.contains("{task}"))
  }

  @Test("keeps other braces, and inserts values verbatim")
  func braces() throws {
    let prompts = try PromptSet(replacing: [
      .system: "", .judge: "{} {A} { {question} {answer_1} / {answer_2} {\"a\": 1}",
    ])
    let prompt = prompts.judgement(
      of: "{answer_1}?", images: [], teacher: " {question}", student: "{", order: .teacherFirst,
      in: .plain)
    #expect(
      prompt.parts == [
        .text("{} {A} { {answer_1}? {question} / { {\"a\": 1}"), .special("</s>"),
      ])
  }
}

@Suite("The prompts of the four roles")
struct PromptSetTests {
  let prompts: PromptSet
  let image = imageDigest(3)

  init() throws { prompts = try PromptSet() }

  private func text(_ prompt: Prompt) -> String {
    prompt.parts.map { if case .text(let text) = $0 { text } else { "" } }.joined()
  }

  @Test("show the judge both answers in the requested order")
  func orders() throws {
    let prompts = try PromptSet(replacing: [.judge: "{question} 1 {answer_1} 2 {answer_2}"])
    func asked(_ order: PresentationOrder) -> String {
      text(
        prompts.judgement(
          of: "Q", images: [image], teacher: "T", student: "S", order: order, in: .plain))
    }
    #expect(asked(.teacherFirst) == "Q 1 T 2 S")
    #expect(asked(.studentFirst) == "Q 1 S 2 T")
  }

  @Test("use a separate judge prompt for pairwise preferences")
  func preference() throws {
    let prompts = try PromptSet(replacing: [.preference: "{question} A {answer_1} B {answer_2}"])
    let asked = prompts.judgement(
      of: "Q", images: [image], teacher: "T", student: "S", order: .studentFirst,
      scores: .preference,
      in: .plain)
    #expect(text(asked) == "Q A S B T")
    #expect(ChatTemplate.plain.judgement(.preference).allowedTexts?.count == 2)
  }

  @Test("ask the judge for usefulness, relevance, accuracy and level of detail, and for two scores")
  func criteria() {
    let judge = defaultPrompt(.judge)
    for word in ["useful", "relevant", "accurate", "level of detail", "1 (worst) to 10 (best)"] {
      #expect(judge.contains(word))
    }
  }

  @Test("for the judge start with the static text, shared by all questions; answers come last")
  func sharedBeginning() throws {
    for template in ChatTemplate.all {
      func asked(_ question: String, _ image: Digest) -> [[PromptPart]] {
        let judgements = PresentationOrder.allCases.map {
          prompts.judgement(
            of: question, images: [image], teacher: "T", student: "S", order: $0, in: template)
        }
        return judgements.map(\.parts)
      }
      let (some, others) = (asked("Who runs?", image), asked("Why?", imageDigest(4)))
      for (parts, other) in zip(some, others) {
        let place = try #require(parts.firstIndex(of: .image(image)))
        #expect(parts[..<place] == other[..<place])
        let rest = text(Prompt(Array(parts[place...])))
        #expect(rest.contains("Who runs?") && rest.count < 120)
      }
      #expect(text(Prompt(some[0])).contains("Who runs?\n\n[Answer 1]\nT\n"))
    }
  }

  @Test("for a small augmentor have the source before the image, where it is copied less")
  func sourceFirst() throws {
    let request = AugmentorRequest(like: instruction(1, of: image, "Who runs?"))
    let parts = try PromptSet(preset: .smallTeacher).newInstructions(request, in: .vicunaV1).parts
    let place = try #require(parts.firstIndex(of: .image(image)))
    #expect(text(Prompt(Array(parts[..<place]))).contains("Who runs?"))
  }

  @Test("put the image at its placeholder, or first by default or if the template requires it")
  func images() throws {
    func asked(
      _ text: String, _ images: [Digest], _ template: ChatTemplate = .chatML
    ) throws -> String {
      let prompts = try PromptSet(replacing: [.system: "", .augmentor: text, .tasks: "k: K"])
      var instruction = instruction(1, "Q", type: InstructionType("k"))
      instruction.images = images
      let request = AugmentorRequest(like: instruction)
      let parts = prompts.newInstructions(request, in: template).parts.map { part in
        switch part {
        case .text(let text): text
        case .image: "#"
        case .special: "|"
        }
      }
      return String(parts.joined().split(separator: "|")[0].dropFirst("user\n".count))
    }
    let between = "{task}\n\n{image} {question}"
    #expect(try asked(between, [image, imageDigest(4)]) == "K\n##\nQ")
    #expect(try asked(between, []) == "K\n\nQ")
    #expect(try asked("{task} {question}", [image]) == "#\nK Q")
    #expect(try asked("{image}\n{task} {question}", [image]) == "#\nK Q")
    #expect(try asked("{task} {question} {image}", [image]) == "K Q\n#")
    var strict = ChatTemplate.chatML
    strict.imagesLast = nil
    #expect(try asked(between, [image], strict) == "#\nK\n\nQ")
  }

  @Test("name the task type to the augmentor: by its description, or else by its name")
  func tasks() throws {
    let prompts = try PromptSet(replacing: [
      .augmentor: "{task} | {question}", .tasks: "detail: describe: all\n\n complex :reason ",
    ])
    func asked(_ type: InstructionType) -> String {
      let request = AugmentorRequest(like: instruction(1, "Q", type: type))
      return text(prompts.newInstructions(request, in: .plain))
    }
    #expect(asked(.detail) == "describe: all | Q")
    #expect(asked(.complexReasoning) == "reason | Q")
    #expect(asked(InstructionType("counting")) == "counting | Q")
  }

  @Test("make a caption the answer to a random instruction, with the image before or after it")
  func captions() {
    let pair = CaptionPair(image: image, caption: " A dog runs .\n")
    let drawn = (0..<200).map {
      prompts.turn(captioned: pair, seed: Seeds(run: 1).captionInstruction(pair: $0))
    }
    #expect(drawn.allSatisfy { $0.answer == "A dog runs ." })
    #expect(Set(drawn.map(\.prompt[0].text)) == Set(prompts.captions))
    #expect(Set(drawn.map { $0.prompt[0].parts.firstIndex(of: .image(pair.image)) }) == [0, 1])
    #expect(prompts.captions.count == 8)
  }
}
