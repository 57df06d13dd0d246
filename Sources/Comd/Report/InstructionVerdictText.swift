import ComdDomain
import ComdTasks
import Foundation

// The verdict of a run with instructions, for the terminal and for the report page.

extension InstructionVerdict {
  /// The report page has all examples, with their images.
  private static let examplesInTextMax = 3

  /// Some answers always improve by chance, so they would suggest progress where there is none.
  private var shownAsLearned: [Question] { overall.isBetter ? learned : [] }

  var text: String {
    let parts = [
      ([headline] + findings).joined(separator: "\n"),
      textTable(skillTable.header, skillTable.rows), textTable(curveTable.header, curveTable.rows),
      examplesText("What the student has learned", shownAsLearned),
      examplesText("Where it still disagrees", failures), remarks.joined(separator: "\n"),
    ]
    return parts.filter { !$0.isEmpty }.joined(separator: "\n\n")
  }

  /// - Parameter image: an image of the run as a thumbnail; nil if its file is gone.
  func html(image: (Digest) -> [UInt8]?) -> String {
    func section(_ title: String, _ examples: [Question]) -> String {
      if examples.isEmpty { return "" }
      let cards = examples.map { example in
        imageCard(
          example.images.first.flatMap(image), name: example.text,
          [
            ("skill", example.skill), ("teacher", example.teacher),
            ("before", example.answers.first?.text), ("after", example.answers.last?.text),
          ])
      }
      return "<h2>\(title)</h2><section class=\"cards\">\(cards.joined(separator: "\n"))</section>"
    }
    let cards = (shownAsLearned.prefix(2) + failures).prefix(3).map { example in
      imageCard(
        example.images.first.flatMap(image), name: shortened(example.text),
        [
          ("teacher", shortened(example.teacher)),
          ("before", (example.answers.first?.text).map(shortened)),
          ("after", (example.answers.last?.text).map(shortened)),
        ])
    }
    let overview = Overview(
      headline: headline, findings: findings, chart: chart,
      examples: Overview.gallery("The student before and after fine-tuning", cards))
    return """
      \(overview.html)
      \(htmlTable("Agreement with the teacher, by skill", skillTable))
      <p>\(escaped(remarks.joined(separator: " ")))</p>
      \(section("What the student has learned", shownAsLearned))
      \(section("Where it still disagrees", failures))
      \(input.map { htmlTable("Image resolutions that were compared", $0.table) } ?? "")
      """
  }

  private var headline: String {
    if overall.isBetter { return "The student has improved." }
    if overall.isWorse { return "The student has become worse: try a lower --learning-rate." }
    return "Inconclusive: fine-tuning has made no clear difference."
  }

  private var findings: [String] {
    var sentences = [
      "Its agreement with the teacher is \(percent(overall.after.value)) (95 % interval "
        + "\(overall.after.range)), against \(percent(overall.before.value)) before fine-tuning."
    ]
    if !overall.isBetter, !overall.isWorse {
      sentences.append(
        "For a clearer result, add images and raise --max-teacher-requests, which gives more "
          + "training and validation questions. Give that run a new --dir.")
    }
    guard skills.count > 1 else { return sentences }
    let better = skills.filter(\.isBetter).map(\.name.printableLine)
    let worse = skills.filter(\.isWorse).map(\.name.printableLine)
    if !better.isEmpty { sentences.append("It is better at: \(better.joined(separator: ", ")).") }
    if !worse.isEmpty { sentences.append("It is worse at: \(worse.joined(separator: ", ")).") }
    return sentences
  }

  private var remarks: [String] {
    let about = images > 0 ? " about \(images) held-out images" : ""
    let generated =
      augmentedQuestions > 0 ? " \(augmentedQuestions) of the questions were generated." : ""
    var sentences = [
      "The validation set has \(overall.questions) questions\(about)."
        + generated + " Parentheses give 95 % confidence intervals."
    ]
    if unansweredQuestions > 0 {
      sentences.append("\(unansweredQuestions) more do not count, because a model gave no answer.")
    }
    if let lookalikes, lookalikes > 0 {
      sentences.append(
        "At least \(lookalikes) of the validation images look like training images. If they are "
          + "copies, or frames of one video, expect less agreement on new images.")
    }
    if longAnswers > 0 {
      sentences.append(
        "\(longAnswers) of the teacher's answers are long. They are compared by their words "
          + "(ROUGE-L), so a correct paraphrase gets little credit.")
    }
    if let withoutImages {
      sentences.append(
        "As a baseline, the student's agreement is \(percent(withoutImages)) if the images are "
          + "hidden.")
    }
    return sentences
  }

  private var skillTable: Table {
    let rows = ((skills.count > 1 ? skills : []) + [overall]).map { row in
      [shortened(row.name), "\(row.questions)", row.before.text, row.after.text, row.change.points]
    }
    return (["skill", "questions", "before", "after", "change in points"], rows)
  }

  private var curveTable: Table {
    let rows = curve.enumerated().map { index, point in
      let name =
        index == 0 ? "before" : index == iteration ? "\(index) (the saved student)" : "\(index)"
      return [name, grouped(point.requests), point.agreement.text]
    }
    return (["iteration", "requests for training", "agreement"], rows)
  }

  private var chart: String {
    let line = ChartLine(
      name: "student", points: curve.map { (Double($0.requests), $0.agreement.value) },
      intervals: curve.map { ($0.agreement.lower, $0.agreement.upper) })
    return lineChart("Agreement by the number of requests", [line], top: 1, tick: wholePercent)
  }

  private func examplesText(_ title: String, _ examples: [Question]) -> String {
    if examples.isEmpty { return "" }
    func line(_ text: String?) -> String { shortened(trimmed(text ?? "").printableLine) }
    let entries = examples.prefix(Self.examplesInTextMax).map { example in
      "- \(String(example.text.prefix(200)).printableLine)\n  teacher: \(line(example.teacher))"
        + " | before: \(line(example.answers.first?.text))"
        + " | after: \(line(example.answers.last?.text))"
    }
    return ([title + ":"] + entries).joined(separator: "\n")
  }
}

extension Estimate {
  fileprivate var range: String { String(format: "%.0f to %.0f", 100 * lower, 100 * upper) }
  fileprivate var text: String { "\(wholePercent(value)) (\(range))" }

  /// A change, in percentage points.
  fileprivate var points: String {
    String(format: "%+.0f (%+.0f to %+.0f)", 100 * value, 100 * lower, 100 * upper)
  }
}
