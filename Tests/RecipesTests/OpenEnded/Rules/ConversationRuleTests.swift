import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Foundation
import Testing

@Suite("The rules for conversations")
struct ConversationRuleTests {
  private let fresh = (100..<200).map { imageDigest(UInt64($0)) }
  private var method = Method()

  init() { method.answersPerRequest = 15 }

  private func example(_ turns: String..., scope: UserExample.Scope = .anyImage) -> UserExample {
    UserExample(
      draft(turns[0], of: UserExample.placeholder), followUps: turns.dropFirst().map { .user($0) },
      scope: scope)
  }

  private func pools(_ examples: [UserExample]) -> Pools {
    Pools(imported: zip(examples, 1...).map { $0.opening(about: imageDigest($1)) })
  }

  private func requests(_ pools: Pools, _ examples: [UserExample] = [], limit: Int)
    -> [AugmentorRequest]
  {
    method.conversationRequests(
      from: pools, like: UserExamples(examples), assessments: [:], fresh: fresh, limit: limit,
      iteration: 0
    ) { _ in true }
  }

  @Test("take a record without an image for text only in a dataset in JSON")
  func textOnly() {
    func isForAnyImage(isJSON: Bool, beside other: InstructionDraft) -> Bool {
      var read = ReadInstructions(isJSON: isJSON)
      for record in [draft("Who?", of: nil), other] {
        read.add([record], followedBy: [], isForEveryImage: false)
      }
      return read.hasQuestionsForAnyImage
    }
    var answered = draft("Why?", of: nil)
    #expect(isForAnyImage(isJSON: true, beside: answered))
    answered.instruction.reference = "So."
    #expect(!isForAnyImage(isJSON: true, beside: answered))
    #expect(!isForAnyImage(isJSON: true, beside: draft("Why?")))
    #expect(isForAnyImage(isJSON: false, beside: draft("Why?")))
  }

  @Test("deal single questions to all images before any gets a second", arguments: [60, 150, 900])
  func dealing(limit: Int) {
    let examples = UserExamples([
      example("Alt?", scope: .everyImage), example("Who?", "And?"), example("What?"),
    ])
    let dealt = examples.deal(over: fresh, requests: limit, seed: 1).map(\.instruction)
    let requests = dealt.count + examples.followUpCount(of: dealt)
    #expect((min(limit, 400) - 1...limit).contains(requests))
    #expect(Set(dealt.prefix(100).flatMap(\.images)).count == min(100, dealt.count))
    #expect(abs(dealt.count(where: examples.isForEveryImage) - min(100, limit / 2)) <= 1)
    #expect(Set(dealt.map(\.messages)).count == dealt.count)
  }

  /// A first iteration in which the student failed at "And?" and at the example for every image.
  private func assessedPools(_ examples: [UserExample]) -> (Pools, [InstructionID: Assessment]) {
    var pools = pools(examples)
    let drafts = (200..<220).flatMap { number -> [InstructionDraft] in
      let image = imageDigest(UInt64(number))
      let opening = Message.user("Describe part 1.", images: [image])
      return [[opening, .assistant("So."), .user("And?")], [.user("Alt?", images: [image])]].map {
        InstructionDraft(
          messages: $0, type: .conversation,
          lineage: .augmented(from: InstructionID(2), iteration: 0))
      }
    }
    pools.refresh(with: drafts)
    let scores = agreementScores(0)
    let failed = assess(teacherFirst: scores, studentFirst: scores, threshold: method.threshold)
    return (pools, Dictionary(uniqueKeysWithValues: pools.tuning.map { ($0.id, failed) }))
  }

  @Test("ask most often for the example that the student has failed at", arguments: [true, false])
  func failures(writesConversations: Bool) {
    let examples =
      [example("Alt?", scope: .everyImage), example("Describe part 1.", "And?")]
      + (2...30).map { example("Describe part \($0).") }
    let (pools, assessments) = assessedPools(examples)
    let texts: [String]
    if writesConversations {
      texts = method.conversationRequests(
        from: pools, like: UserExamples(examples), assessments: assessments, fresh: fresh,
        limit: 20, iteration: 1
      ) { _ in true }.flatMap { $0.turns?.map(\.text) ?? [] }
    } else {
      texts = method.dealtInstructions(
        UserExamples(examples), to: pools, assessments: assessments, fresh: fresh, limit: 100,
        iteration: 1
      ).map(\.instruction.text)
    }
    #expect(texts.count { $0 == "Describe part 1." } >= 17)
    #expect(texts.count { $0 == "Alt?" } >= 20 && Set(texts).count > 4)
  }

  @Test("leave the paper's later iterations to the augmentor")
  func paper() {
    let examples = [example("Alt?", scope: .everyImage), example("Who?")]
    var method = method
    method.preset = .paper
    let counts = [0, 1].map {
      method.dealtInstructions(
        UserExamples(examples), to: pools(examples), fresh: fresh, limit: 20, iteration: $0
      ).count
    }
    #expect(counts == [20, 0])
  }

  @Test("leave short questions to lists, and lose little to one odd example")
  func oddExample() {
    let short = (1...47).map { draft("Is it number \($0)?", of: imageDigest($0)) }
    #expect(!UserExamples([]).callForConversations(in: Pools(imported: short).cache))
    let conversation = InstructionDraft(
      messages: [.user("Who?", images: [imageDigest(48)]), .assistant("Al"), .user("And?")],
      type: .conversation, lineage: .imported(record: "48", turn: 1))
    let pools = Pools(imported: short + [conversation, draft("Which?\nA. x\nB. y")])
    #expect(UserExamples([]).callForConversations(in: pools.cache))

    let planned = requests(pools, limit: 200)
    let turns = planned.compactMap(\.turns).joined()
    #expect(planned.within(200, unansweredFraction: 0).count == planned.count)
    #expect(turns.count > 200 * 14 && abs(turns.count(where: \.isFollowUp) - turns.count / 49) <= 6)
    #expect(Set(planned.prefix(148).flatMap(\.images)).count == 148)
  }

  @Test("ask each image once for the example that is for every image")
  func everyImage() {
    let examples =
      [example("Alt?", scope: .everyImage)] + (1...20).map { example("Describe part \($0).") }
    let planned = requests(pools(examples), examples, limit: 1_000)
    let marked = planned.filter { $0.turns?.first?.isVerbatim == true }
    #expect(marked.count == 120 && Set(marked.flatMap(\.images)).count == 120)
    #expect(planned.allSatisfy { $0.sources.count <= 6 })
  }

  @Test(
    "give each written turn its exact answer and context, wherever the reply is cut or has gaps")
  func reading() throws {
    let examples = [
      example("Caption", scope: .everyImage), example("Who is it?", "And where?", "Since when?"),
    ]
    let request = try #require(requests(pools(examples), examples, limit: 1).first)
    let questions = ["Caption", "Who sits there?", "And on what?", "Since when?"]
    let pieces = ["word ", "\n", "2. ", "Answer: ", "\"", "}", "]", "{", "? ", "é"]
    var random = SeededRandom(seed: 1)
    for round in 0..<60 {
      let answers = questions.map { _ in
        "It " + (0..<30).map { _ in pieces[random.below(pieces.count)] }.joined() + "ends."
      }
      let gap = random.below(8)
      let objects = try questions.indices.filter { $0 != gap }.map { index in
        let answer = String(decoding: try JSONEncoder().encode(answers[index]), as: UTF8.self)
        return
          #"{"number": \#(index + 1), "question": "\#(questions[index])", "answer": \#(answer)}"#
      }
      let whole = "```json\n[" + objects.joined(separator: ",\n") + "]\n```"
      let isCut = round % 2 == 0
      let text = isCut ? String(whole.prefix(random.below(whole.count))) : whole
      let proposals = request.proposals(
        in: GenerationResult(
          text: text, tokens: [1], stop: isCut ? .maxTokens : .stopToken, promptTokens: 1))
      var pools = pools(examples)
      _ = admit(proposals, to: &pools, iteration: 0, method: method)

      #expect(zip(proposals, answers).allSatisfy { [nil, $1].contains($0.answer) }, "\(text)")
      let conversation = [questions[1], answers[1], questions[2], answers[2], questions[3]]
      let admitted = pools.tuning.map { $0.messages.map(\.text) }
      #expect(
        admitted.first == ["Caption"] && admitted.dropFirst().allSatisfy(conversation.starts),
        "\(text)")
      if !isCut { #expect(admitted.count == ((1...3).contains(gap) ? gap : 4)) }
    }
  }
}
