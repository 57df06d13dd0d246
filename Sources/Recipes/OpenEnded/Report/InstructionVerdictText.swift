import ComdData
package import ComdMessages
import ComdOpenEndedRules
import ComdSharedSteps
import Foundation

// The verdict of a run with instructions, for the terminal and for the report page.

extension InstructionVerdict {
  /// The report page has all examples, with their images.
  private static let examplesInTextMax = 3

  /// Some answers always improve by chance, so they would suggest progress where there is none.
  private var shownAsLearned: [Question] { hasImproved ? learned : [] }

  /// The agreement that is shown. Long answers have scores of their own, if they are many.
  private var shown: (overall: Agreement, skills: [Agreement])? {
    sentences == nil ? (overall, skills) : shortAnswers.map { ($0.overall, $0.skills) }
  }

  private var shownCurve: (name: String, points: [Point]) {
    sentences.map { ("ROUGE-L", $0.curve) } ?? ("agreement", curve)
  }

  package var text: String {
    let parts = [
      ([headline] + findings).joined(separator: "\n"),
      sentences.map { textTable($0.table.header, $0.table.rows) } ?? "",
      skillTable.map { textTable($0.header, $0.rows) } ?? "",
      following.map { textTable($0.table.header, $0.table.rows) } ?? "",
      textTable(curveTable.header, curveTable.rows), lossCurve?.text ?? "",
      examplesText("Some of its long answers", sentences?.examples ?? []),
      examplesText("What the student has learned", shownAsLearned),
      examplesText("Where it still disagrees", failures), remarks.joined(separator: "\n"),
    ]
    return parts.filter { !$0.isEmpty }.joined(separator: "\n\n")
  }

  /// - Parameter image: an image of the run as a thumbnail; nil if its file is gone.
  package func html(image: (Digest) -> [UInt8]?) -> String {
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
    let examples = sentences?.examples ?? shownAsLearned.prefix(2) + failures
    let cards = examples.prefix(3).map { example in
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
      \(sentences.map { htmlTable("Long answers, compared with the teacher's", $0.table) } ?? "")
      \(skillTable.map { htmlTable("Agreement with the teacher, by skill", $0) } ?? "")
      \(following.map { htmlTable("Instructions that ask for a form of answer", $0.table) } ?? "")
      <p>\(escaped(remarks.joined(separator: " ")))</p>
      \(lossCurve?.html ?? "")
      \(section("Some of its long answers", sentences?.examples ?? []))
      \(section("What the student has learned", shownAsLearned))
      \(section("Where it still disagrees", failures))
      \(input.map { htmlTable("Image resolutions that were compared", $0.table) } ?? "")
      """
  }

  private var headline: String { headline(quotingStudent: true) }

  /// The outcome, and what the student has lost.
  private func headline(quotingStudent: Bool) -> String {
    let example = quotingStudent ? following?.exampleSentence : nil
    return [outcomeSentence, following?.lossSentence, example].compactMap(\.self)
      .joined(separator: " ")
  }

  private var outcomeSentence: String {
    switch outcome {
    case .improved: "The student has improved."
    case .moreSimilar: "The student's answers have become more similar to the teacher's."
    case .worse: "The student has become worse: try a lower --learning-rate."
    case .guessing:
      "The student does not seem to use the image: it is not clearly worse with another image."
    case .tooFewQuestions:
      "Inconclusive: the validation set is too small to show that the student uses the image."
    case .unmeasured: "Inconclusive: too many answers were not measured."
    case .uncontrolled: "Inconclusive: the student's gain may come from guessing."
    case .unchanged: "Inconclusive: fine-tuning has made no clear difference."
    }
  }

  /// The outcome, and the measurements that have decided it.
  package var result: [String] { [headline] + measurements }

  /// The same without any of the student's answers.
  var publicResult: [String] { [headline(quotingStudent: false)] + measurements }

  /// What else a user should know about the result, the most important first.
  package var qualifications: [String] {
    earlierSentences + [validationSentence] + warnings + skillSentences
      + [following?.keptSentence, matchedSentence, iterationSentence, trend, judgeSentence]
      .compactMap(\.self)
  }

  private var iterationSentence: String? {
    let (name, points) = shownCurve
    guard points.count > 2 else { return nil }
    let values = points.dropFirst().map { wholePercent($0.agreement.value) }
    return "Its \(name) after each iteration was \(values.joined(separator: ", ")). "
      + "The student of iteration \(iteration) is saved."
  }

  private var findings: [String] {
    let matched = [matchedSentence].compactMap(\.self)
    return measurements + earlierSentences + matched + skillSentences
      + [following?.keptSentence, trend].compactMap(\.self) + advice
  }

  private var earlierSentences: [String] {
    let scores = [(earlierStudent?.rougeL, "ROUGE-L"), (earlierStudent?.agreement, "agreement")]
    return scores.compactMap { score, name in
      score.map {
        "On \($0.questions) of the earlier run's questions, that student's \(name) was "
          + String(
            format: "%.1f, and this one's is %.1f", 100 * $0.before.value, 100 * $0.after.value)
          + " (a gain of \($0.change.range))."
      }
    }
  }

  private var measurements: [String] {
    if let sentences {
      let short = shortAnswers.map { part in
        "On the \(part.overall.questions) questions with short answers, its agreement with the "
          + "teacher is \(part.overall.comparison(percent))."
      }
      return sentences.measurements + [short].compactMap(\.self)
    }
    let hasOwnSample = hasJudgedSample && (judgedAnswers ?? 0) >= Self.judgedSampleMin
    let afterIsBound = unmeasuredAnswers != nil && !hasOwnSample
    let beforeIsBound = unmeasuredAnswersBefore != nil && !hasJudgedSample
    let agreement =
      "Its agreement with the teacher is \(afterIsBound ? "at least " : "")"
      + "\(percent(overall.after.value)) (95 % interval \(overall.after.range)), against "
      + "\(beforeIsBound ? "at least " : "")\(percent(overall.before.value)) before fine-tuning."
    return [agreement, controlSentence, unmeasuredSentence].compactMap(\.self)
  }

  private var skillSentences: [String] {
    guard skills.count > 1 else { return [] }
    let learned = learnedSkills.map(\.name.printableLine)
    let worse = skills.filter(\.isWorse).map(\.name.printableLine)
    var sentences: [String] = []
    if !learned.isEmpty { sentences.append("It has learned: \(learned.joined(separator: ", ")).") }
    if !worse.isEmpty { sentences.append("It is worse at: \(worse.joined(separator: ", ")).") }
    return sentences
  }

  private var controlSentence: String? {
    guard let control = overall.control, let gain = overall.gainOverControl else {
      return images > 0 ? "Whether it uses the image was not measured with other images." : nil
    }
    return "Given another image with each question, it agrees on \(percent(control.value)), so the "
      + "right image adds \(String(format: "%.1f", 100 * gain.value)) points (\(gain.range))."
  }

  private var matchedSentence: String? {
    guard let overall = shown?.overall, let control = overall.matchedControl,
      let gain = overall.gainOverMatchedControl,
      overall.usesImage
    else { return nil }
    return "Given images of the same kind, it agrees on \(percent(control.value)), which is "
      + "\(String(format: "%.1f", 100 * gain.value)) points less (\(gain.range))."
  }

  private var unmeasuredSentence: String? {
    let counts = [
      unmeasuredAnswers.map { "\($0) of its \(overall.questions) answers" },
      unmeasuredAnswersBefore.map { "\($0) before fine-tuning" },
      unmeasuredControlAnswers.map { "\($0) with another image" },
    ].compactMap(\.self)
    if counts.isEmpty || hasJudgedSample { return nil }
    let failures = answersWithoutScores.map { " The judge gave no scores for \($0) answers." }
    return "Some answers were not measured, because they need a judge: "
      + counts.joined(separator: ", ") + "." + (failures ?? "")
  }

  /// The notes below the tables.
  private var remarks: [String] {
    var sentences = [validationSentence + " Parentheses give 95 % confidence intervals."]
    if overall.control != nil {
      sentences.append(
        "The control is the fine-tuned student with another image, and the matched control has "
          + "images of the same kind. A skill counts as learned if the student beats both its "
          + "earlier self and the matched control, whose intervals allow for the number of skills.")
    }
    let replay = replayedAnswers.map {
      "The student was also trained on \($0) of its own untrained answers to other instructions."
    }
    return sentences + [replay, judgeSentence].compactMap(\.self) + warnings
  }

  private var validationSentence: String {
    let about = images > 0 ? " about \(images) held-out \(images == 1 ? "image" : "images")" : ""
    let generated =
      augmentedQuestions > 0 ? " \(augmentedQuestions) of the questions were generated." : ""
    return "The validation set has \(overall.questions) questions\(about)." + generated
  }

  private var judgeSentence: String? {
    guard let judgedAnswers, answersWithoutScores == nil, sentences == nil else { return nil }
    let sample = unmeasuredAnswers.map {
      ", a random sample of the \($0 + judgedAnswers) that need it"
    }
    return "The judge compared \(judgedAnswers) of the student's answers with the teacher's"
      + "\(sample ?? "")."
  }

  private var warnings: [String] {
    var sentences: [String] = []
    if unansweredQuestions > 0 {
      let refused = refusedQuestions.map { " The teacher refused \($0) of them." } ?? ""
      let isMany = 10 * (unansweredQuestions - (refusedQuestions ?? 0)) > overall.questions
      let cause = " See the warnings: a teacher that reasons may need a higher --max-new-tokens."
      sentences.append(
        "\(unansweredQuestions) more questions do not count, because a model gave no answer."
          + refused + (isMany ? cause : ""))
    }
    if let lookalikes, lookalikes > 0 {
      sentences.append(
        "At least \(lookalikes) of the validation images look like training images. If they are "
          + "copies, or frames of one video, expect less agreement on new images.")
    }
    return sentences + listRemarks
  }

  private var listRemarks: [String] {
    guard let lists else { return [] }
    guard lists.hasPairs else {
      return ["The teacher wrote no lists of answers, so each answer took a request."]
    }
    var sentences: [String] = []
    if lists.compared > 0 {
      let consequence =
        lists.isPassed ? "" : " So the student was trained on single answers instead."
      sentences.append(
        "Of \(lists.compared) answers in the teacher's lists, \(lists.contradicted) differ from "
          + "its answer to the same question alone." + consequence)
    }
    if let lopsidedSkills {
      let shares = lopsidedSkills.map {
        "\(($0.skill ?? "all").printableLine) (\($0.yes) of \($0.questions))"
      }
      sentences.append(
        "The teacher's yes-or-no questions mostly have the answer yes for: "
          + "\(shares.joined(separator: ", ")). The student may say yes too often.")
    }
    return sentences
  }

  private var skillTable: Table? {
    guard let (overall, skills) = shown else { return nil }
    let hasControl = overall.control != nil
    let rows = ((skills.count > 1 ? skills : []) + [overall]).map { row in
      let own = [wholePercent(row.before.value), row.after.text, row.change.points]
      let control = [
        row.control.map { wholePercent($0.value) },
        row.matchedControl.map { wholePercent($0.value) }, row.gainOverMatchedControl?.points,
      ]
      return [shortened(row.name), "\(row.questions)"] + own
        + (hasControl ? control.map { $0 ?? "–" } : [])
    }
    let header = [
      sentences == nil ? "skill" : "short answers", "questions", "before", "after",
      "gain in points",
    ]
    return (header + (hasControl ? ["control", "matched", "gain over matched"] : []), rows)
  }

  private var curveTable: Table {
    let rows = shownCurve.points.enumerated().map { index, point in
      let name =
        index == 0 ? "before" : index == iteration ? "\(index) (the saved student)" : "\(index)"
      return [name, grouped(point.requests), point.agreement.text]
    }
    return (["iteration", "requests for training", shownCurve.name], rows)
  }

  private var chart: String {
    let (name, curve) = shownCurve
    let line = ChartLine(
      name: "student", points: curve.map { (Double($0.requests), $0.agreement.value) },
      intervals: curve.map { ($0.agreement.lower, $0.agreement.upper) })
    let title = name.prefix(1).uppercased() + name.dropFirst() + " by the number of requests"
    return lineChart(title, [line], top: 1, tick: wholePercent)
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

extension LossCurve {
  fileprivate var text: String {
    textTable(
      ["answers so far"] + quarters.map { grouped($0.answers) },
      [["loss on new answers"] + quarters.map { String(format: "%.2f", $0.loss.value) }])
  }

  /// The loss of the first quarter would flatten the others.
  fileprivate var html: String {
    let shown = quarters.dropFirst()
    let line = ChartLine(
      name: "student", points: shown.map { (Double($0.answers), $0.loss.value) },
      intervals: shown.map { (max(0, $0.loss.lower), $0.loss.upper) })
    let chart = lineChart("Loss on new answers, by the number of answers so far", [line]) {
      String(format: "%.2f", $0)
    }
    return """
      <h2>Would more answers help?</h2>
      <section class="charts">\(chart)<p>Each point is the mean loss of a quarter of the first \
      epoch, in nats per token. It is measured before the student is trained on those answers. If \
      it is still falling at the end, more answers would probably help.</p></section>
      """
  }
}

extension Estimate {
  var range: String { String(format: "%.0f to %.0f", 100 * lower, 100 * upper) }
  fileprivate var text: String { "\(wholePercent(value)) (\(range))" }

  /// A change, in percentage points.
  var points: String {
    String(format: "%+.0f (%+.0f to %+.0f)", 100 * value, 100 * lower, 100 * upper)
  }
}
