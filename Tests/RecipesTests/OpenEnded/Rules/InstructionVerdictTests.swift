import ComdData
import ComdMessages
import ComdOpenEndedRules
import Testing

@Suite("The verdict on instructions")
struct InstructionVerdictTests {
  /// - Parameter credits: the agreement before fine-tuning, and after each iteration.
  private func questions(_ count: Int, _ skill: String, _ credits: [Double], images: [Digest] = [])
    -> [InstructionVerdict.Question]
  {
    let answers = credits.enumerated().map { InstructionVerdict.Answer("\($0)", agreement: $1) }
    return (0..<count).map {
      .init(text: "\($0)?", images: images, skill: skill, teacher: "", answers: answers)
    }
  }

  private func verdict(_ questions: [InstructionVerdict.Question], requests: [Int] = [0, 100])
    throws -> InstructionVerdict
  {
    try #require(InstructionVerdict(questions, requests: requests, iteration: 1))
  }

  @Test("does not exist without questions")
  func empty() {
    #expect(InstructionVerdict([], requests: [0, 100], iteration: 1) == nil)
  }

  @Test("describes the saved student, and has later ones only in its curve")
  func saved() throws {
    let asked = questions(3, "color", [0, 1, 0]) + questions(1, "color", [1, 0, 0.5])
    let verdict = try verdict(asked, requests: [0, 100, 250])
    let overall = verdict.overall
    #expect([overall.before, overall.after, overall.change].map(\.value) == [0.25, 0.75, 0.5])
    #expect(verdict.curve.map(\.requests) == [0, 100, 250])
    #expect(verdict.curve.map(\.agreement.value) == [0.25, 0.75, 0.125])
    #expect(verdict.learned.map(\.answers.last?.text) == ["1", "1", "1"])
    #expect(verdict.failures.map(\.answers.last?.text) == ["1"])
  }

  @Test("sorts skills by agreement, and calls one better or worse only if its interval excludes 0")
  func skills() throws {
    let verdict = try verdict(
      questions(20, "counting", [1, 0]) + questions(2, "color", [1, 0])
        + questions(20, "reading", [0, 1]) + questions(2, "position", [0, 1]))
    #expect(verdict.skills.map(\.name) == ["position", "reading", "color", "counting"])
    #expect(verdict.skills.filter(\.isBetter).map(\.name) == ["reading"])
    #expect(verdict.skills.filter(\.isWorse).map(\.name) == ["counting"])
  }

  @Test("pairs the answers, and so finds a loss although the two levels' intervals overlap")
  func paired() throws {
    let unchanged = questions(45, "color", [1, 1]) + questions(45, "color", [0, 0])
    let overall = try verdict(unchanged + questions(10, "color", [1, 0])).overall
    #expect(overall.isWorse && overall.after.upper > overall.before.lower)
  }

  @Test("does not take the questions about one image as independent")
  func grouped() throws {
    let asked = (0..<20).flatMap { (number: UInt64) in
      questions(1, "color", [1, 0], images: [Digest(words: (number % 2, 0, 0, 0))]).map {
        question in
        var grouped = question
        grouped.group = Int(number % 2)
        return grouped
      }
    }
    let verdict = try verdict(asked)
    #expect(verdict.images == 2 && !verdict.overall.isWorse)
  }

  @Test("widens its intervals if the saved student is the best of several")
  func selection() throws {
    let asked = questions(12, "color", [0, 1, 0, 0]) + questions(8, "color", [0, 0, 0, 0])
    let alone = try verdict(asked).overall.after
    let selected = try verdict(asked, requests: [0, 1, 2, 3]).overall.after
    #expect(selected.lower < alone.lower - 0.03 && selected.upper > alone.upper + 0.03)
  }

  private func answered(_ count: Int, after: InstructionVerdict.Answer)
    -> [InstructionVerdict.Question]
  {
    let answers = [InstructionVerdict.Answer("no", agreement: 0), after]
    return Array(
      repeating: .init(text: "?", images: [], skill: "", teacher: "", answers: answers),
      count: count)
  }

  @Test("lets unmeasured answers decide nothing")
  func unmeasured() throws {
    let verdict = try verdict(
      answered(90, after: .init("?", match: .undecided))
        + answered(10, after: .init("", match: .same)))
    #expect(verdict.unmeasuredAnswers == 90 && verdict.failures.isEmpty)
    #expect(verdict.overall.after.value == 0.1 && verdict.overall.after.upper == 1)
  }

  @Test("lets a judged sample stand for the answers that need the judge, and for no others")
  func sample() throws {
    let verdict = try verdict(
      answered(50, after: .init("", match: .different))
        + answered(10, after: .init("", agreement: 1, gradedBy: .judge))
        + answered(40, after: .init("?", match: .undecided)))
    // 100 independent answers would give an interval of 40 to 60 %.
    #expect(verdict.overall.after.value == 0.5 && verdict.overall.after.lower < 0.35)
  }

  @Test("reports all but the 20 most frequent skills together")
  func rareSkills() throws {
    let verdict = try verdict(
      (0..<25).flatMap { questions($0 < 5 ? 1 : 2, "skill \($0)", [0, 1]) })
    #expect(verdict.skills.count == 21)
    #expect(verdict.skills.first { $0.name == "other" }?.questions == 5)
  }

  @Test("shows eight examples of what is newly learned, beginning with one of each skill")
  func examples() throws {
    let verdict = try verdict(
      questions(50, "color", [0, 1]) + questions(1, "reading", [0, 1])
        + questions(50, "known", [1, 1]))
    let skills = verdict.learned.map(\.skill)
    #expect(skills.count == 8 && !skills.contains("known"))
    #expect(Set(skills.prefix(2)) == ["color", "reading"])
  }
}
