import ComdData
import ComdMessages
import ComdOpenEnded
import ComdOpenEndedRules
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import ComdStore

@Suite("The wording of a verdict on instructions")
struct InstructionVerdictTextTests {
  /// Questions about different images, all of which the student has learned, or has forgotten.
  ///
  /// - Parameter control: whether its answers agree; by default, as those before fine-tuning do.
  private func questions(
    _ count: Int, _ skill: String, learned: Bool, control: Bool? = nil, text: String = "words"
  ) -> [InstructionVerdict.Question] {
    let credits: [Double] = learned ? [0, 1] : [1, 0]
    return (0..<count).map { number in
      var question = InstructionVerdict.Question(
        text: text, images: [Digest(words: (UInt64(number), UInt64(count), 0, 0))], skill: skill,
        teacher: text, answers: credits.map { .init(text, agreement: $0) })
      question.control = .init(text, agreement: control ?? !learned ? 1 : 0)
      question.matched = question.control.map { [$0] }
      return question
    }
  }

  /// A report with timings, which has been written to JSON and read again.
  private func report(_ questions: [InstructionVerdict.Question]) throws -> RunReport {
    var report = try RunReport(json: Data(exampleReport.utf8), path: "report.json")
    var cost = WorkCost()
    cost.prefillSeconds = 123.4
    report.costs = [RunReport.PhaseCost(phase: "answering 1", models: ["teacher": cost])]
    report.instructionVerdict = InstructionVerdict(questions, requests: [0, 1_500], iteration: 1)
    return try RunReport(json: RunReport.encoder().encode(report), path: "report.json")
  }

  @Test(
    "begins with the outcome, which claims nothing unless an interval excludes 0",
    arguments: [
      (20, true, "The student has improved."), (20, false, "The student has become worse"),
      (2, true, "Inconclusive: the validation set is too small to show that the student uses"),
    ])
  func headline(count: Int, learned: Bool, expected: String) throws {
    let text = reportText(try report(questions(count, "color", learned: learned)))
    #expect(text.hasPrefix(expected))
    #expect(text.contains("become worse") == expected.contains("worse"))
    #expect(text.contains("What the student has learned") == expected.contains("improved"))
  }

  @Test("gives the agreement before and after, its interval, and the saved student's requests")
  func numbers() throws {
    let asked = questions(8, "color", learned: true) + questions(2, "color", learned: false)
    let text = reportText(try report(asked))
    #expect(text.contains("is 80.0 % (95 % interval 44 to 97), against 20.0 % before"))
    #expect(text.contains(/1 \(the saved student\) +1,500 +80 % \(44 to 97\)/), "\(text)")
    #expect(text.contains("10 questions about 10 held-out images"))
  }

  @Test("says in its first paragraph that a gain needs no image, and what to try")
  func guessing() throws {
    let text = reportText(try report(questions(200, "color", learned: true, control: true)))
    let paragraph = text.components(separatedBy: "\n\n")[0]
    #expect(paragraph.hasPrefix("The student does not seem to use the image"))
    #expect(paragraph.contains("Given another image with each question, it agrees on 100.0 %"))
    #expect(paragraph.contains("--resolution") && !text.contains("has learned"))
  }

  @Test("names a skill as learned only if the student beats the matched control there")
  func skillsAndControl() throws {
    var position = questions(31, "position", learned: true)
    for index in position.indices { position[index].matched = [position[index].answers[1]] }
    let asked = questions(30, "color", learned: true) + position
    let text = reportText(try report(asked))
    #expect(text.contains("It has learned: color.\n"))
    #expect(text.contains("Given images of the same kind, it agrees on 50.8 %"))
    #expect(text.contains(/position +31 .* 0 % +100 % +\+0 \(/), "\(text)")

    var unmatched = asked
    for index in unmatched.indices { unmatched[index].matched = nil }
    let earlier = reportText(try report(unmatched))
    #expect(earlier.hasPrefix("The student has improved.") && !earlier.contains("It has learned"))
  }

  @Test("advises on each skill with enough questions and mistakes, and no gain over the control")
  func weakSkills() throws {
    func guessed(_ count: Int, _ skill: String) -> [InstructionVerdict.Question] {
      questions(count, skill, learned: true, control: true)
        + questions(count / 2, skill, learned: false, control: false)
    }
    let asked =
      questions(120, "color", learned: true) + guessed(20, "position") + guessed(21, "reading")
      + guessed(22, "counting") + guessed(23, "my own") + guessed(9, "activity")
      + questions(30, "presence", learned: true, control: true)
    let lines = reportText(try report(asked)).split(separator: "\n")
    let advice = lines.filter { $0.hasPrefix("It does not clearly beat the matched control at") }
    try #require(advice.count == 4)
    #expect(advice[0].contains("at: counting.") && advice[0].contains("more images"))
    #expect(advice[1].contains("at: reading.") && advice[1].contains("--resolution"))
    #expect(advice[2].contains("at: position.") && advice[2].contains("--student"))
    #expect(advice[3].contains("at: my own.") && !advice[3].contains("trials"))
  }

  @Test(
    "says from the loss of a single iteration whether more answers would help",
    arguments: [
      (0.3, 0.0, "would probably help: its loss"), (0.5, 0, "would probably help little"),
      (0.45, 0.2, "does not show whether"),
    ])
  func moreAnswers(lastLoss: Double, noise: Double, expected: String) throws {
    let losses = (0..<40).map { ($0 < 30 ? 0.5 : lastLoss) + ($0.isMultiple(of: 2) ? noise : 0) }
    var report = try report(questions(30, "color", learned: true))
    report.instructionVerdict?.lossCurve = LossCurve(losses: losses, answers: 4_000)
    let text = reportText(report)
    #expect(text.components(separatedBy: "\n\n")[0].contains(expected))
    #expect(text.contains(/answers so far +1,000 +2,000 +3,000 +4,000/))
    #expect(reportPage(report).contains("Loss on new answers, by the number of answers"))
  }

  @Test("extrapolates the agreement of several iterations instead")
  func extrapolation() throws {
    var asked = questions(100, "color", learned: true)
    for index in asked.indices {
      asked[index].answers = [0, 60, 80, 90].map { .init("words", agreement: index < $0 ? 1 : 0) }
    }
    let verdict = InstructionVerdict(asked, requests: [0, 100, 400, 1_600], iteration: 3)
    let text = try #require(verdict).text
    #expect(text.contains("requests for training would raise the agreement to roughly 93 %"))
    let earlier = InstructionVerdict(asked, requests: [0, 100, 400, 1_600], iteration: 2)
    let saved = "was 60 %, 80 %, 90 %. The student of iteration 2 is saved."
    #expect(earlier?.qualifications.contains { $0.hasSuffix(saved) } == true)
    #expect(earlier?.text.contains("If this trend continues") == false)
  }

  @Test("says how many answers were not measured")
  func unmeasured() throws {
    var asked = questions(30, "description", learned: true)
    for index in 0..<28 {
      asked[index].answers[1] = .init("other words", agreement: 0, gradedBy: .nobody)
    }
    let text = reportText(try report(asked))
    #expect(text.hasPrefix("Inconclusive: too many answers were not measured"))
    #expect(text.contains("is at least 6.7 %") && text.contains("28 of its 30 answers"))
  }

  @Test(
    "advises a judge for unmeasured answers only if there are enough questions for its sample",
    arguments: [(4, "add images"), (5, "a teacher that can judge")])
  func adviceOnUnmeasuredAnswers(count: Int, expected: String) throws {
    var asked = questions(count, "description", learned: true)
    for index in asked.indices {
      asked[index].answers[1] = .init("other words", agreement: 0, gradedBy: .nobody)
    }
    let verdict = try #require(InstructionVerdict(asked, requests: [0, 40], iteration: 1))
    #expect(verdict.outcome == .unmeasured)
    #expect(verdict.advice.map { $0.contains(expected) } == [true])
  }

  @Test("does not let the judged answers stand for those that the judge has given no scores")
  func withoutScores() throws {
    var asked = questions(30, "description", learned: true)
    for index in asked.indices {
      asked[index].answers[1] =
        index < 9
        ? .init("other words", agreement: 1, gradedBy: .judge)
        : .init("other words", agreement: 0, gradedBy: .judgeWithoutScores)
    }
    let text = reportText(try report(asked))
    #expect(text.contains("is at least 30.0 % (95 % interval 15 to 100)"), "\(text)")
    #expect(text.contains("no scores for 21 answers") && !text.contains("random sample"))
  }

  @Test("plots the interval that it states, which is not symmetric")
  func errorBars() throws {
    let asked = questions(8, "color", learned: true) + questions(2, "color", learned: false)
    let verdict = try #require(try report(asked).instructionVerdict)
    let page = verdict.html(image: { _ in nil })
    let bar = try #require(page.firstMatch(of: /d="M624\.0 ([\d.]+)V([\d.]+)"/))
    // The axis goes from 0 % at y = 264 to 100 % at y = 16.
    let percentages = [bar.1, bar.2].compactMap { Double($0) }.map { (264 - $0) / 2.48 }
    #expect(abs(percentages[0] - 44.4) < 1 && abs(percentages[1] - 97.4) < 1)
  }

  @Test("names a skill as worse only if its interval excludes 0")
  func skills() throws {
    let report = try report(
      questions(30, "color", learned: true)
        + questions(20, "counting", learned: false, control: false)
        + questions(2, "reading", learned: false))
    for text in [reportText(report), reportPage(report)] {
      #expect(text.contains(/It has learned: color\.\sIt is worse at: counting\./))
    }
  }

  @Test("fits on a screen at the end of a run, with the control, however many skills there are")
  func oneScreen() throws {
    let asked = (0..<40).flatMap { skill in
      questions(30 + skill, "the user's skill number \(skill)", learned: skill % 4 != 0)
    }
    let text = resultText(try report(asked), runFolder: "runs/demo")
    expectOneScreen(text)
    #expect(text.hasPrefix("The student has improved."))
    for kept in ["Given another image", "Accuracy on shapes", "comd report runs/demo"] {
      #expect(text.contains(kept), "\(kept) in \(text)")
    }
  }

  @Test("leaves the timings to the full report and the page's appendix", arguments: [0, 20])
  func timings(count: Int) throws {
    let report = try report(questions(count, "color", learned: true))
    let result = resultText(report, runFolder: "runs/demo")
    #expect(result.contains("There is no verdict") == (count == 0))
    #expect(result.contains("student: runs/demo/student"))
    for detail in ["answering", "kernels", "1510 attempts"] {
      #expect(reportText(report).contains(detail) && !result.contains(detail), "\(detail)")
    }
    let parts = reportPage(report).components(separatedBy: "<h1>Appendix</h1>")
    #expect(parts.map { $0.contains("Time breakdown") } == [false, true])
  }

  @Test("shows examples with their images, and escapes what models and users have written")
  func escaping() throws {
    let hostile = "\"><script>\u{1b}[2J"
    let report = try report(
      questions(20, hostile, learned: true, text: hostile)
        + questions(2, "color", learned: false, text: hostile))
    let image = try Data(contentsOf: URL(filePath: fixture("Transformer/smolvlm/picture-0.png")))
    let page = reportPage(report, image: { _ in Array(image) })
    #expect(page.contains("&lt;script&gt;") && !page.contains("<script"))
    // The first screen repeats three of the examples.
    #expect(page.ranges(of: "data:image/png;base64,").count == 3 + 8 + 2)
    #expect(!resultText(report, runFolder: "r").unicodeScalars.contains("\u{1b}"))
  }
}
