import ComdData
import ComdMessages
import ComdOpenEndedRules
import Testing

@Suite("The choice of instructions to augment")
struct AugmentationChoiceTests {
  private func judged(_ number: Int64, difficult: Bool) -> (
    id: InstructionID, assessment: Assessment
  ) {
    (
      InstructionID(number),
      .judged(
        teacherFirst: scores(9, 9), studentFirst: scores(9, 9), difficulty: 0.1,
        difficult: difficult)
    )
  }

  private func assessed(difficult: Int, easy: Int) -> [(id: InstructionID, assessment: Assessment)]
  {
    (0..<difficult).map { judged(Int64(2 * $0 + 1), difficult: true) }
      + (0..<easy).map { judged(Int64(2 * $0 + 2), difficult: false) }
      + [(InstructionID(9999), .unjudged(lastText: "?"))]
  }

  @Test("is all difficult ones and as many easy ones, never an unjudged one")
  func balanced() {
    let choice = chooseForAugmentation(assessed(difficult: 20, easy: 300), atLeast: 0, seed: 1)
    #expect(choice.difficult.map(\.number) == Array(stride(from: 1, to: 40, by: 2)))
    #expect(choice.easy.count == 20)
    #expect(Set(choice.easy).count == 20)
    #expect(choice.easy.allSatisfy { $0.number % 2 == 0 })
    #expect(all(choice) == all(choice).sorted() && all(choice).count == 40)
  }

  @Test("is all easy ones when there are fewer of them")
  func fewer() {
    let choice = chooseForAugmentation(assessed(difficult: 20, easy: 7), atLeast: 0, seed: 1)
    #expect(choice.easy.map(\.number) == Array(stride(from: 2, to: 16, by: 2)))
    let none = chooseForAugmentation(assessed(difficult: 0, easy: 7), atLeast: 0, seed: 1)
    #expect(all(none).isEmpty)
  }

  @Test("adds easy ones to reach the minimum")
  func filledUp() {
    let items = assessed(difficult: 20, easy: 300)
    for (least, expected) in [(30, 40), (100, 100), (1_000, 320)] {
      let choice = chooseForAugmentation(items, atLeast: least, seed: 1)
      #expect(choice.difficult.count == 20 && all(choice).count == expected)
    }
  }

  @Test("depends on the seed and not on the order of the assessments")
  func seeded() {
    let items = assessed(difficult: 20, easy: 300)
    let choice = chooseForAugmentation(items, atLeast: 0, seed: 1)
    let reversed = chooseForAugmentation(items.reversed(), atLeast: 0, seed: 1)
    #expect(reversed.difficult == choice.difficult && reversed.easy == choice.easy)
    #expect(chooseForAugmentation(items, atLeast: 0, seed: 2).easy != choice.easy)
  }

  @Test("samples easy instructions uniformly")
  func uniform() {
    let items = assessed(difficult: 5, easy: 50)
    var drawn: [InstructionID: Int] = [:]
    for seed in 0..<2000 {
      for id in chooseForAugmentation(items, atLeast: 0, seed: UInt64(seed)).easy {
        drawn[id, default: 0] += 1
      }
    }
    // 200 expected each, standard deviation 13.4.
    #expect(drawn.count == 50)
    #expect(drawn.values.allSatisfy { (135...265).contains($0) })
  }
}

@Suite("An augmentor's reply")
struct ProposalCleaningTests {
  @Test(
    "is stripped down to the instruction",
    arguments: [
      ("What is it?", "What is it?"), ("  What is it?\n", "What is it?"),
      ("\"What is it?\"", "What is it?"), ("“What is it?”", "What is it?"),
      ("New question: What is it?", "What is it?"), ("QUESTION: \"What?\"", "What?"),
      ("\"Question: What?\"", "What?"), ("Describe it", "Describe it"),
      ("What does \"STOP\" mean?", "What does \"STOP\" mean?"),
      ("\"A\" or \"B\"?", "\"A\" or \"B\"?"), ("这是什么？", "这是什么？"),
      ("**New question:** What is it?", "What is it?"), ("**What is it?**", "What is it?"),
      ("Given question: What?", "What?"),
      ("**Question**: *What?*", "What?"), ("New question:\n\nWhat is it?", "What is it?"),
      ("新问题：这是什么？", "这是什么？"), ("「これは何？」", "これは何？"), ("Вопрос: «Что это?»", "Что это?"),
      ("What is 2 * 3 * 4?", "What is 2 * 3 * 4?"),
    ])
  func cleaned(reply: String, text: String) throws {
    #expect(try cleanProposal(reply, like: "What?", charactersMax: 40) == text)
  }

  @Test("must have choices if its source instruction has them")
  func choices() throws {
    let source = "What floats?\nA. a stone\nB. wood\nReply with the letter."
    func cleaned(_ reply: String) throws -> String {
      try cleanProposal(reply, like: source, charactersMax: 200)
    }
    let new = "Which metal rusts?\nA. iron\nB. gold\nReply with the letter."
    #expect(try cleaned("Which metal rusts?\nA. iron\nB. gold\nReply with the letter.") == new)
    #expect(
      try cleaned("New question: Which metal rusts?\n\n(A) iron\n(B) gold\n\nAnswer: A") == new)
    for reply in ["Which metal rusts?", "Which?\nA. iron", "Iron?\n1. yes\n2. no"] {
      #expect(throws: ProposalRejection.form("without choices")) { try cleaned(reply) }
    }
    #expect(throws: ProposalRejection.empty) { try cleaned("A. iron\nB. gold") }
  }

  @Test("may keep the format instruction of its source on a line of its own")
  func formatInstruction() throws {
    let text = try cleanProposal("Why?\n\nBe brief.", like: "Who?\nBe brief.", charactersMax: 40)
    #expect(text == "Why?\nBe brief.")
  }

  @Test("may have multi-line choices, each joined into one line")
  func longChoices() throws {
    let source = "Which closing is right?\nA. With love,\nAnn\nB. with love,\nAnn\nReply briefly."
    let asked = try #require(ChoiceQuestion(source))
    #expect(asked.choices == ["A. With love, Ann", "B. with love, Ann"])
    #expect(asked.behind == ["Reply briefly."])
  }

  @Test("is rejected with a reason if malformed")
  func refused() {
    func reason(_ reply: String) -> ProposalRejection? {
      do throws(ProposalRejection) {
        _ = try cleanProposal(reply, like: "What?", charactersMax: 20)
        return nil
      } catch { return error }
    }
    #expect(reason("") == .empty)
    #expect(reason(" \n ") == .empty)
    for reply in ["\"\"", "Question:", "?!", "A dog."] {
      #expect(reason(reply) == .form("not a question"))
    }
    #expect(reason("I can't help you.") == .form("a refusal"))
    #expect(reason(String(repeating: "a", count: 20) + "?") == .form("longer than 20 characters"))
    #expect(reason(String(repeating: "a", count: 19) + "?") == nil)
  }
}

private func all(_ choice: (difficult: [InstructionID], easy: [InstructionID])) -> [InstructionID] {
  (choice.difficult + choice.easy).sorted()
}
