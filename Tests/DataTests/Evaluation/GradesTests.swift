import ComdData
import Testing

@Suite("A reply to a benchmark question")
struct GradesTests {
  private func credit(_ reply: String, _ expected: ExpectedAnswer) -> Double? {
    switch grade(reply, for: expected) {
    case .credit(let value): value
    case .undecided: 0
    case .unreadable: nil
    }
  }

  private func near(_ text: String) -> ExpectedAnswer { .answers([text], .anyNear) }

  @Test("is correct if it matches the expected text after normalization")
  func exact() {
    #expect(credit("A Dog.", .exact(["dog"])) == 1)
    #expect(credit("two", .exact(["2"])) == 1)
    #expect(credit("", .exact(["dog"])) == 0)
    #expect(grade("dogs", for: .exact(["dog"])) == .undecided)
    #expect(credit("35", .exact(["3.5"])) == 0)
    for reply in ["**Blue**", "\\boxed{blue}", "**Answer:** blue", "The answer is blue.", "ｂｌｕｅ"] {
      #expect(credit(reply, .exact(["blue"])) == 1, "\(reply)")
    }
    #expect(credit("**42**", near("42")) == 1 && credit("$\\boxed{42}$", near("42")) == 1)
    #expect(credit("红色。", .exact(["红色"])) == 1 && credit("КРАСНЫЙ", .exact(["красный"])) == 1)
  }

  @Test(
    "is incorrect if it differs in an article or a symbol that is the answer",
    arguments: [
      ("A", ""), ("A", "The"), ("+", "-"), ("€", "$"), ("$", ""), ("*", "?"), ("x < 3", "x > 3"),
      ("C++", "C#"), ("C", "C#"), ("C#", "C"), ("vitamin A", "vitamin"), ("B-", "B"),
      ("1/2", "1:2"),
    ])
  func symbols(answer: String, other: String) {
    for expected in [ExpectedAnswer.exact([answer]), .answers([answer], .anyNear)] {
      #expect(credit(answer, expected) == 1)
      #expect(credit(other, expected) == 0)
    }
  }

  @Test("that is empty does not match votes for an article")
  func emptyAgainstVotes() {
    let votes = ExpectedAnswer.answers(Array(repeating: "a", count: 10), .vqaAccuracy)
    #expect(credit("", votes) == 0 && credit("the", votes) == 0 && credit("A.", votes) == 1)
  }

  @Test("with choices is graded by its letter, and counted separately if it has none")
  func choice() {
    let expected = ExpectedAnswer.choice(letter: "B", choices: ["dog", "cat"])
    #expect(credit("B. cat", expected) == 1)
    #expect(credit("A", expected) == 0)
    #expect(grade("I see a bird.", for: expected) == .unreadable)
  }

  @Test(
    "is parsed as yes or no from its first word, or if it contains only one of the two",
    arguments: [
      ("Yes", true), ("yes, there is.", true), ("No.", false), ("No, not yes", false),
      ("The answer is no", false), ("There is one: yes", true), ("Yes or no", true),
      ("**Yes**, there is.", true),
    ])
  func yesNo(reply: String, isYes: Bool) {
    #expect(saysYes(reply) == isYes)
  }

  @Test("is unparsable with neither word or both", arguments: ["", "Maybe", "It may be yes or no"])
  func undecided(reply: String) {
    #expect(saysYes(reply) == nil)
    #expect(grade(reply, for: .yesNo(true)) == .unreadable)
  }

  @Test("has a tolerance of 5 % if a number is expected")
  func near() {
    for (reply, expected, value) in [
      ("105", "100", 1.0), ("94.9", "100", 0), ("1,050", "1000", 1), ("$ 3", "3", 1),
      ("14 %", "0.14", 1), ("14", "0.14", 0), ("0", "0", 1), ("0.01", "0", 0), ("-5", "5", 0),
      ("Blue", "blue", 1), ("blue", "100", 0), ("about 100", "100", 0),
    ] {
      #expect(credit(reply, near(expected)) == value, "\(reply) for \(expected)")
    }
  }

  /// If `n` of ten annotators agree, the score is `(n min(1, (n − 1) / 3) + (10 − n)
  /// min(1, n / 3)) / 10`.
  @Test(
    "gets VQA accuracy: more credit the more of ten annotators gave it",
    arguments: [
      (0, 0.0), (1, 0.3), (2, 0.6), (3, 0.9), (4, 1.0), (10, 1.0),
    ])
  func answers(count: Int, accuracy: Double) throws {
    let people = (0..<10).map { $0 < count ? "Nokia" : "other \($0)" }
    let found = try #require(credit("nokia.", .answers(people, .vqaAccuracy)))
    #expect(abs(found - accuracy) < 1e-12)
  }
}

@Suite("The score of an evaluation set")
struct TallyTests {
  private func item(_ name: String, _ image: String, _ isYes: Bool) -> EvaluationItem {
    EvaluationItem(
      name: name, image: image, question: "?", expected: .yesNo(isYes), categories: ["c"])
  }

  @Test("of yes and no matches worked-out accuracy, F1, yes ratio and accuracy+")
  func yesNo() throws {
    let items = [
      item("1", "a", true), item("2", "a", false), item("3", "b", true), item("4", "b", false),
    ]
    let replies = ["Yes", "No", "yes", "hm"]
    let tally = Tally(replies, to: items)
    #expect(tally.all.accuracy == 0.75 && tally.unreadable == [3])
    #expect(tally.categories["c"]?.items == 4)
    let scores = try #require(YesNoScores(replies, to: items))
    #expect(scores.precision == 1 && scores.recall == 1 && scores.f1 == 1 && scores.yes == 0.5)
    #expect(scores.pairs == 0.5)
    let wrong = try #require(YesNoScores(["yes", "yes", "no", "no"], to: items))
    #expect(wrong.precision == 0.5 && wrong.recall == 0.5 && wrong.f1 == 0.5 && wrong.pairs == 0)
    #expect(YesNoScores(["yes"], to: [items[0]])?.pairs == nil)
  }

  @Test("says how many replies only comd's own parser could read")
  func recovered() {
    let items = (1...3).map {
      EvaluationItem(
        name: "\($0)", image: nil, question: "?",
        expected: .choice(letter: "B", choices: ["dog", "cat"]), categories: [])
    }
    let tally = Tally(["B", "答案是B", "hm"], to: items)
    #expect(tally.all.credit == 2 && tally.exactMatching.credit == 1)
    #expect(tally.recovered == 1 && tally.unreadable == [2])
  }

  private func tally(correct: Range<Int>, questionsPerImage: Int) -> Tally {
    let items = (0..<40).map {
      EvaluationItem(
        name: "\($0)", image: "\($0 / questionsPerImage).png", question: "How many cups are there?",
        expected: .exact(["3"]), categories: [])
    }
    let replies = items.indices.map { correct.contains($0) ? "I see three cups." : "I see 4 cups." }
    return Tally(replies, to: items)
  }

  @Test("has an interval that allows for the questions about one image")
  func intervals() throws {
    // That of Clopper and Pearson for 8 of 10.
    let accuracy = try #require(tally(correct: 0..<32, questionsPerImage: 4).accuracy)
    #expect(abs(accuracy.lower - 0.4439) < 1e-4 && abs(accuracy.upper - 0.9748) < 1e-4)
    for (questionsPerImage, isClear) in [(1, true), (4, false)] {
      let better = tally(correct: 0..<32, questionsPerImage: questionsPerImage)
      let worse = tally(correct: 0..<24, questionsPerImage: questionsPerImage)
      let gain = try #require(better.gain(over: worse))
      #expect(gain.value == 0.2 && (gain.lower > 0) == isClear)
    }
  }
}
