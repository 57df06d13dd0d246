import ComdMessages
import ComdTask
import Foundation
import Testing

@testable import Comd
@testable import ComdLabeling
@testable import ComdSharedSteps
@testable import ComdTaskRules

/// Expects a verdict to fit on a screen of 24 lines and 100 columns, with at most two things to do.
func expectOneScreen(_ text: String, sourceLocation: SourceLocation = #_sourceLocation) {
  let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
  #expect(lines.count <= 24, "\(text)", sourceLocation: sourceLocation)
  #expect(lines.allSatisfy { $0.count <= 100 }, "\(text)", sourceLocation: sourceLocation)
  #expect(lines.count { $0.hasPrefix("- ") } <= 2, "\(text)", sourceLocation: sourceLocation)
}

extension String {
  /// The text without the line breaks and the indentation of a brief verdict.
  var unwrapped: String { replacing(/\n */, with: " ") }
}

@Suite("The verdict at the end of a command")
struct BriefVerdictTests {
  private static let corrections = Corrections(count: 31, of: 400)
  private static let correctionSentence = "Calibration has corrected 31 of the teacher's 400"

  private func text(_ findings: [String], basis: Set<String> = [], nextSteps: [String] = [])
    -> String
  {
    BriefVerdict(findings: findings, basis: basis, nextSteps: nextSteps, runFolder: "r").text
  }

  @Test("keeps its basis and the first advice on a full screen, and counts what it leaves out")
  func fullScreen() {
    let findings = (1...40).map { "Finding \($0)." }
    let shown = text(findings, basis: ["Finding 40."], nextSteps: ["First.", "Second.", "Third."])
    expectOneScreen(shown)
    #expect(shown.contains("Finding 17.\nFinding 40.\nThe report has 22 more findings.\n"))
    #expect(shown.contains("- First.") && !shown.contains("Second."))
  }

  @Test("leaves out no finding that fits")
  func nothingLeftOut() {
    let shown = text((1...22).map { "Finding \($0)." })
    expectOneScreen(shown)
    #expect(shown.contains("Finding 22.") && !shown.contains("The report has"))
  }

  @Test("breaks lines between sentences, and never in a command or before a percent sign")
  func lineBreaks() {
    let filler = Array(repeating: "word", count: 19).joined(separator: " ")
    let command = "`comd run " + Array(repeating: "--flag", count: 20).joined(separator: " ") + "`"
    let shown = text(["\(filler). A second one.", "\(filler) 12.5 % more.", "Try \(command)."])
    let lines = shown.split(separator: "\n").map(String.init)
    #expect(
      lines.dropLast() == [
        "\(filler).", "A second one.", filler, "12.5 % more.", "Try", command + ".",
      ])
  }

  @Test("does not break a line within an interval")
  func interval() {
    let filler = Array(repeating: "word", count: 19).joined(separator: " ")
    #expect(text(["\(filler) (7 to 23)."]).hasPrefix("\(filler)\n(7 to 23).\n"))
  }

  @Test("counts the lines that a long command takes on the screen")
  func longCommand() {
    let command = "`" + String(repeating: "x", count: 250) + "`"
    let shown = text([command] + (1...40).map { "Finding \($0)." })
    #expect(shown.split(separator: "\n", omittingEmptySubsequences: false).count == 22)
  }

  @Test("continues a long command after a backslash, whatever its length", arguments: 20...70)
  func continuedCommand(pathLength: Int) {
    let student = String(repeating: "s", count: pathLength)
    let command = ["comd generate", "--model \(student)", "--image IMAGE", "--device torch-cpu"]
    let verdict = BriefVerdict(
      findings: (1...40).map { "Finding \($0)." }, basis: [], nextSteps: [], student: student,
      command: command, runFolder: "r")
    expectOneScreen(verdict.text)
    let pasted = verdict.text.replacing(" \\\n  ", with: " ")
    #expect(pasted.hasSuffix("\nto use it: " + command.joined(separator: " ")))
  }

  @Test("of a task fits with many weak classes and every warning, and keeps the corrected answers")
  func task() throws {
    let names = (0..<60).map { "a class with a rather long name, number \($0)" }
    let task = ImageTask(prompt: "?", answer: .choice(try Choices(names)))
    let rows = (0..<600).map { number in
      let answer = names[number % names.count]
      let image = TaskSplit.Item(
        name: "\(number)", digest: Digest(words: (0, 0, 0, 0)),
        label: .init(text: answer, isHuman: true))
      return EvaluatedImage(
        image: image, isValidation: true, teacher: number < 60 ? nil : answer, untrained: nil,
        student: TaskAnswer(text: number % 60 < 30 ? answer : names[0], confidence: 0.9))
    }
    var verdict = Verdict(
      task, rows, training: Array(names.prefix(20)), students: 3,
      leaks: [.unknownTrainingImages, .lookalikes(images: 200)])
    verdict.corrections = Self.corrections
    verdict.notes = ["The run has reached its budget, and 60 images have no valid answer."]

    var brief = verdict.brief(runFolder: "r")
    brief.student = "s"
    brief.command = ["comd predict", "s", "IMAGES"]
    let shown = brief.text
    expectOneScreen(shown)
    #expect(shown.hasPrefix("The student is not good enough."))
    for kept in [Self.correctionSentence, "may be optimistic", "labeled images", "The report has"] {
      #expect(shown.unwrapped.contains(kept), "\(kept) in \(shown)")
    }
    #expect(verdict.text.contains("The run has reached its budget"))
  }

  @Test("of labeling fits with many batches, and keeps a missed target and the corrected answers")
  func labeling() {
    let recall = Dictionary(uniqueKeysWithValues: (0..<20).map { ("class \($0)", 0.8) })
    let certificates = (0..<30).map { batch in
      Certificate(
        images: 1_000 + batch, agreement: 0.9, recall: recall, isMet: batch != 3, chosen: 10,
        drawn: 60, unanswered: 2, isHopeless: false, corrections: Self.corrections)
    }
    var summary = LabelSummary(
      certificates: certificates, skipped: SkippedFiles(), student: "labels.run/student")
    summary.sources = ["student": 29_600, "teacher": 400]
    summary.marks = ["corrected": 31, "unanswered": 60, "truncated": 5]
    summary.classes = Dictionary(uniqueKeysWithValues: (0..<96).map { ("class \($0)", .init()) })
    summary.requests = 403

    let shown = summary.text(out: "labels.jsonl", teacher: Teacher("teacher"))
    expectOneScreen(shown)
    for kept in [Self.correctionSentence, "1,003 added images", "short of the target", "403"] {
      #expect(shown.unwrapped.contains(kept), "\(kept) in \(shown)")
    }
    #expect(summary.reportLead.text.contains("agreed in the random sample"))
  }
}
