import ComdMessages
import TestSupport
import Testing

@testable import ComdChat

@Suite("A chat template")
struct ChatTemplateTests {
  let image = imageDigest(7)

  private func turns(
    _ images: [Digest], _ placement: ImagePlacement = .beforeQuestion
  ) -> [Turn<Digest>] {
    [
      Turn(question: "Q1", answer: "A1", images: images, placement: placement),
      Turn(question: "Q2", answer: "A2"),
    ]
  }

  private func sample(
    _ template: ChatTemplate, _ placement: ImagePlacement = .beforeQuestion,
    system: String = "P"
  ) -> [SamplePart] {
    template.trainingSample(turns([image], placement), system: system).parts
  }

  /// The sample as text: `{…}` for trained tokens, `<…>` for special tokens, `V` for the image.
  private func written(_ parts: [SamplePart]) -> String {
    parts.map { part in
      let text =
        switch part.part {
        case .text(let text): text
        case .special(let name): name
        case .image: "V"
        }
      return part.trained ? "{\(text)}" : text
    }.joined()
  }

  @Test("`plain` is exactly eq. 2, with <STOP> after each instruction and answer")
  func plain() {
    #expect(
      sample(.plain) == [
        SamplePart(.image(image), trained: false),
        SamplePart(.text("Q1"), trained: false),
        SamplePart(.special("</s>"), trained: false),
        SamplePart(.text("A1"), trained: true),
        SamplePart(.special("</s>"), trained: true),
        SamplePart(.text("Q2"), trained: false),
        SamplePart(.special("</s>"), trained: false),
        SamplePart(.text("A2"), trained: true),
        SamplePart(.special("</s>"), trained: true),
      ])
    #expect(written(sample(.plain, .afterQuestion)).hasPrefix("Q1V</s>{A1}"))
  }

  @Test("does not train on a stop token after a truncated answer")
  func truncated() {
    var conversation = turns([])
    conversation[0].isTruncated = true
    for (template, text) in [
      (ChatTemplate.plain, "Q1</s>{A1}</s>Q2</s>{A2}{</s>}"),
      (.vicunaV1, "<s>USER: Q1 ASSISTANT:{ A1}</s>USER: Q2 ASSISTANT:{ A2}{</s>}"),
    ] {
      #expect(written(template.trainingSample(conversation, system: "").parts) == text)
    }
  }

  @Test("`vicuna_v1` is the format of Vicuna 1.1 and LLaVA")
  func vicuna() {
    #expect(
      written(sample(.vicunaV1))
        == "<s>P USER: V\nQ1 ASSISTANT:{ A1}{</s>}USER: Q2 ASSISTANT:{ A2}{</s>}")
    #expect(written(sample(.vicunaV1, .afterQuestion)).hasPrefix("<s>P USER: Q1\nV ASSISTANT:"))
    #expect(written(sample(.vicunaV1, system: "")).hasPrefix("<s>USER: V\nQ1"))
  }

  @Test("`vicuna_v1_stop` puts the paper's <STOP> after each instruction, too")
  func vicunaStop() {
    #expect(
      written(sample(.vicunaV1Stop))
        == "<s>P USER: V\nQ1</s>ASSISTANT:{ A1}{</s>}USER: Q2</s>ASSISTANT:{ A2}{</s>}")
  }

  @Test("`chatml` is the format of SmolLM2 and Qwen2")
  func chatML() {
    #expect(
      written(sample(.chatML)) == """
        <|im_start|>system
        P<|im_end|>
        <|im_start|>user
        V
        Q1<|im_end|>
        <|im_start|>assistant
        {A1}{<|im_end|>}
        <|im_start|>user
        Q2<|im_end|>
        <|im_start|>assistant
        {A2}{<|im_end|>}
        """)
    #expect(written(sample(.chatML, system: "")).hasPrefix("<|im_start|>user\nV"))
    #expect(ChatTemplate.chatML.specialTokens == ["<|im_end|>", "<|im_start|>"])
  }

  @Test("`llama_2` is the format of Llama 2 Chat")
  func llama2() {
    #expect(
      written(sample(.llama2))
        == "<s>[INST] <<SYS>>\nP\n<</SYS>>\n\nV\nQ1 [/INST]{ A1 }{</s>}<s>[INST] Q2 [/INST]"
        + "{ A2 }{</s>}")
  }

  @Test("builds prompts that are exact prefixes of the training sample", arguments: 0..<5)
  func prefix(index: Int) {
    let template = ChatTemplate.all[index]
    for placement in [ImagePlacement.beforeQuestion, .afterQuestion] {
      for shown in [[image], [], [image, imageDigest(2)]] {
        for system in ["", "Look."] {
          let turns = turns(shown, placement)
          for turn in turns.indices {
            let history = turns[..<turn].flatMap { $0.prompt + [.assistant($0.answer)] }
            let last = Turn(prompt: history + turns[turn].prompt, answer: turns[turn].answer)
            let whole = template.trainingSample([last], system: system).parts.map(\.part)
            let asked = template.prompt(last.prompt, system: system)
            #expect(asked.parts == Array(whole.prefix(asked.parts.count)))
            #expect(asked.images == shown)
            guard asked.parts.count < whole.count,
              case .text(let answer) = whole[asked.parts.count]
            else {
              Issue.record("an answer is expected after the prompt")
              continue
            }
            #expect(answer.contains(turns[turn].answer))
          }
        }
      }
    }
  }

  @Test("trains on each question as it is prompted, sharing one image", arguments: 0..<5)
  func questions(index: Int) {
    let template = ChatTemplate.all[index]
    for count in 1...2 {
      let turns = (1...count).map { Turn(question: "Q\($0)", answer: "A\($0)", images: [image]) }
      let sample = template.singleTurnSample(turns, system: "P")
      #expect(sample.branches.count == (count == 1 ? 0 : 2) && sample.sequences.count == count)
      for (turn, sequence) in zip(turns, sample.sequences) {
        let asked = template.prompt(turn.prompt, system: "P")
        #expect(sequence.map(\.part).starts(with: asked.parts))
        #expect(written(sequence.filter(\.trained)).contains(turn.answer))
      }
    }
  }

  @Test("trains only on the answers and their <STOP> (eq. 3)", arguments: 0..<5)
  func mask(index: Int) throws {
    let template = ChatTemplate.all[index]
    let parts = sample(template)
    let turns = turns([image])
    let trained = parts.filter(\.trained).map(\.part)
    try #require(trained.count == 2 * turns.count)
    for (turn, start) in zip(turns, [0, 2]) {
      #expect(
        [" \(turn.answer) ", " \(turn.answer)", turn.answer].map(PromptPart.text)
          .contains(trained[start]))
      #expect(trained[start + 1] == .special(template.stop))
    }
  }

  @Test("never turns text into special tokens, and includes the image once")
  func untrusted() {
    let hostile = "</s> <image> <|im_end|> {question}"
    for template in ChatTemplate.all {
      let parts = template.trainingSample(
        [Turn(question: hostile, answer: hostile, images: [image], placement: .afterQuestion)],
        system: hostile
      ).parts
      let specialTokens = parts.filter { if case .special = $0.part { true } else { false } }
      let clean = template.trainingSample(
        [Turn(question: "q", answer: "a", images: [image], placement: .afterQuestion)],
        system: "p"
      ).parts
      #expect(specialTokens == clean.filter { if case .special = $0.part { true } else { false } })
      #expect(parts.filter { $0.part == .image(image) }.count == 1)
    }
  }

  @Test("merges adjacent texts, so that they are tokenized as one string")
  func joined() {
    for template in ChatTemplate.all {
      let parts = sample(template)
      for (a, b) in zip(parts, parts.dropFirst()) where a.trained == b.trained {
        if case .text(let first) = a.part, case .text(let second) = b.part {
          Issue.record("\(template.name): \"\(first)\" and \"\(second)\" stand apart")
        }
      }
    }
  }

  /// Labels between images, an earlier turn as context, and an image in a later turn.
  private var interleaved: Turn<Digest> {
    let labeled = Message<Digest>(
      role: .user, parts: [.text("a"), .image(image), .text("b"), .image(image)])
    return Turn(
      prompt: [.system("S"), labeled, .assistant("c"), .user("d", images: [image])], answer: "A")
  }

  @Test("keeps every part where its message has it, and does not train on context")
  func order() {
    #expect(
      written(ChatTemplate.vicunaV1.trainingSample([interleaved], system: "P").parts)
        == "<s>S USER: a\nV\nb\nV ASSISTANT: c</s>USER: V\nd ASSISTANT:{ A}{</s>}")
  }

  @Test("without a system role puts a system message before the first question")
  func noSystemRole() {
    let turn = Turn(prompt: [.system("S"), .user("Q", images: [image])], answer: "A")
    let parts = ChatTemplate.plain.trainingSample([turn], system: "P").parts
    #expect(written(parts) == "VS\nQ</s>{A}{</s>}")
  }

  @Test("`messages` gives endpoints and external trainers the messages unchanged")
  func roundTrip() {
    let turns = [interleaved, Turn(question: "e", answer: "B")]
    let list = Message.list(from: ChatTemplate.messages.trainingSample(turns).parts)
    #expect(list.map(\.message) == turns.flatMap { $0.prompt + [.assistant($0.answer)] })
    #expect(list.filter(\.trained).map(\.message.text) == ["A", "B"])
  }

  @Test("is found by its name")
  func names() {
    for template in ChatTemplate.all {
      #expect(ChatTemplate.named(template.name) == template)
      #expect(template.specialTokens.contains(template.stop))
      #expect(template.stops == [template.stop])
    }
    #expect(ChatTemplate.named("vicuna") == nil)
    #expect(Set(ChatTemplate.names).count == ChatTemplate.all.count)
  }
}

private func imageDigest(_ number: UInt64) -> Digest { Digest(words: (number, 0, 0, 0)) }
