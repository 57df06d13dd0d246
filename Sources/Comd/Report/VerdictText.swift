import ComdCoordinatorCore
import Foundation
import ComdLocations
import ComdRecipes
import ComdSettings
package import ComdStore
import ComdTasks
import ComdTransformer

/// What a run prints when it ends. For a task, that is the verdict, and where the student is.
package func resultText(_ report: RunReport) -> String {
  guard let verdict = report.verdict else { return instructionResultText(report) }
  var parts = [verdict.text, LearningCurve(report)?.text, skippedText(report)].compactMap(\.self)
  if let student = report.student?.path {
    parts.append(
      "student: \(student)\n"
        + "to use it: comd predict \(shellWord(student)) IMAGES --out answers.jsonl")
  }
  return parts.joined(separator: "\n\n")
}

// The verdict in words and tables, for the terminal and the report page alike.

extension Verdict {
  /// More classes than this are listed only in the report page.
  private static let rowsMax = 20

  var text: String {
    var parts = [([headline] + reasons).joined(separator: "\n")]
    if !advice.isEmpty {
      parts.append("What to change:\n" + advice.map { "- " + $0 }.joined(separator: "\n"))
    }
    let tables = [
      agreementTable(rowsMax: Self.rowsMax), tagTable(rowsMax: Self.rowsMax), accuracyTable,
      confusionTable, disagreementTable,
      trialTable, inputTable, speedTable,
    ]
    for table in tables where !table.rows.isEmpty {
      parts.append(textTable(table.header, table.rows))
    }
    if !remarks.isEmpty { parts.append(remarks.joined(separator: "\n")) }
    return parts.joined(separator: "\n\n")
  }

  var headline: String {
    switch outcome {
    case .goodEnough where hasHumanTeacher == true: "The student is good enough."
    case .needsFallback where hasHumanTeacher == true:
      "The student is good enough if a person checks its least confident answers."
    case .goodEnough: "The student is good enough to replace the teacher."
    case .needsFallback:
      "The student needs a fallback: the teacher has to answer its least confident images."
    case .notGoodEnough: "The student is not good enough."
    case .unknown: "Inconclusive: the student may or may not be good enough."
    }
  }

  var reasons: [String] {
    guard hasValidationSet else {
      return (restsOnReview ? [] : [Self.noValidationSentence]) + reviewSentences + doubts
        + cautions
    }
    if restsOnReview {
      return reviewSentences + doubts + cautions + [
        "A loss of up to \(allowedLoss) counts as good enough.",
        "The two agree on \(text(agreement.student)) of the validation images.",
      ]
    }
    var all = agreementSentences
    if let effective = agreement.student.effective {
      all.append(
        "The validation images count as \(Int(effective.rounded())) independent ones, because "
          + "related images, such as near-duplicates, count once (see --group-by).")
    }
    if let students = agreement.student.students {
      all.append(
        "The interval is widened, because \(students) students were measured on the same images.")
    }
    if let unmeasuredImages {
      all.append(
        "Another \(unmeasuredImages) images have no valid answer from the teacher, and count "
          + "against the student.")
    }
    if !beatsMajority, outcome != .goodEnough {
      all.append(
        "Its \(measure) is not clearly better than always giving the most frequent answer, "
          + "which agrees on \(percent(agreement.majority.value)).")
    }
    all += reservations + cautions + reviewSentences
    if let accuracySentence { all.append(accuracySentence) }
    if outcome == .goodEnough, restsOnLabels, let accuracy,
      accuracy.difference.lowerBound < -accuracyLossMax
    {
      all.append(
        "The labels alone cannot rule out a larger loss, but the student disagrees with the "
          + "teacher too rarely for one.")
    }
    if let moreImagesSentence { all.append(moreImagesSentence) }
    if let share = fallbackShare, share > 0, hasHumanTeacher == true {
      all.append(
        "For an accuracy of \(percent(assessedFallbackAgreement)), check the \(percent(share)) of "
          + "its answers that have the lowest confidence.")
    } else if let share = fallbackShare, share > 0 {
      let assessed = assessedFallbackAgreement
      let option = assessed == Self.fallbackAgreement ? "" : " with --agreement \(assessed)"
      all.append(
        "To reach \(percent(assessed)) agreement, `comd predict --fallback`\(option) sends "
          + "\(percent(share)) of the images to the teacher."
      )
      if restsOnLabels, let accuracy, accuracy.student.count > accuracy.teacher.count {
        all.append("A fallback may lower the accuracy, because the teacher is the weaker model.")
      }
    }
    return all
  }

  private var agreementSentences: [String] {
    let share = agreement.student
    let interval = share.interval
    let ends = String(format: "%.0f to %.0f", 100 * interval.lowerBound, 100 * interval.upperBound)
    let measured =
      hasHumanTeacher == true
      ? "Its accuracy is \(percent(share.value)) on"
      : "It agrees with the teacher on \(percent(share.value)) of"
    let sentence = "\(measured) \(share.total) validation images (95 % interval \(ends))."
    if restsOnLabels || followsNames { return [sentence] }
    let target = String(format: "the target of %g %%", 100 * agreementMin)
    let meaning =
      if interval.lowerBound >= agreementMin {
        "The whole interval is above \(target)."
      } else if interval.upperBound < agreementMin {
        "The whole interval is below \(target)."
      } else {
        "The interval includes \(target), so the student alone may fall short of it."
      }
    return [sentence, meaning]
  }

  /// Compares both models on the human labels, and says what those decide.
  private var accuracySentence: String? {
    guard let accuracy else { return nil }
    let points = 100 * (accuracy.student.value - accuracy.teacher.value)
    let low = 100 * accuracy.difference.lowerBound
    let high = 100 * accuracy.difference.upperBound
    let difference = String(format: "%+.1f points, from %+.1f to %+.1f", points, low, high)
    let meaning =
      if restsOnLabels {
        "a loss of up to \(allowedLoss) counts as good enough."
      } else if accuracy.isRepresentative {
        "\(Self.labelsMin) labels are needed to judge by them."
      } else {
        "they look like corrections, not a random sample, so they decide nothing."
      }
    return "On \(accuracy.student.total) labeled images, its accuracy is "
      + "\(percent(accuracy.student.value)) and the teacher's \(percent(accuracy.teacher.value)) "
      + "(\(difference)); \(meaning)"
  }

  private var allowedLoss: String { String(format: "%g points", 100 * accuracyLossMax) }

  /// Whether neither labels nor a review have decided, so that only the agreement counts.
  private var restsOnAgreement: Bool { !restsOnLabels && !restsOnReview }

  var advice: [String] {
    guard hasValidationSet else { return [] }
    if followsNames, restsOnAgreement, outcome == .unknown {
      return ["To compare the student with the teacher, run `comd review` with the run's folder."]
    }
    if outcome == .goodEnough { return adviceOnTraining + adviceOnWeakClasses }
    var all = adviceOnTraining + adviceOnImproving + adviceOnDeciding
    // The advice for a classifier has the whole command.
    if classifier == nil {
      all.append(
        "Give the next run another --dir and --results-from this one: no answer is paid for twice.")
    }
    return all
  }

  /// Faults of the training that matter whatever the outcome.
  private var adviceOnTraining: [String] {
    var all: [String] = []
    let hasManyUnanswered = 20 * (unmeasuredImages ?? 0) > agreement.student.total
    if hasManyUnanswered {
      all.append(
        "The student has not learned the images that the teacher did not answer, and they may be "
          + "of one kind. Its replies are in the run's folder `skipped`. Change the prompt, or "
          + "pass --labels for these images.")
    }
    if let classifier, let frozen = agreement.untrained, frozen.count > agreement.student.count {
      all.append(
        "The frozen encoder was better, with \(percent(frozen.value)): lower --learning-rate, or "
          + "keep it with `\(classifier.rerun) --student \(shellWord(classifier.chosen.student))`")
    }
    var examples: [(name: String, count: Int)] = classes.map { ($0.name, $0.examples ?? 0) }
    for tag in tags ?? [] { examples.append((tag.name, tag.examples)) }
    let rare = examples.filter { $0.count < Self.examplesMin }.sorted { $0.count < $1.count }
    if !rare.isEmpty {
      var names = rare.prefix(Self.rowsMax).map { name, count in "\(name) (\(count))" }
      if rare.count > names.count { names.append("…") }
      all.append(
        "These classes have fewer than \(Self.examplesMin) training images, too few to trust the "
          + "student on them: \(names.joined(separator: ", ")). Add images of them.")
    }
    return all
  }

  private var adviceOnWeakClasses: [String] {
    let weak = classes.filter { $0.student.interval.upperBound < agreementMin }
    guard restsOnAgreement, !weak.isEmpty else { return [] }
    let names = weak.prefix(Self.rowsMax).map { "\($0.name) (\(percent($0.student.value)))" }
    return [
      "The student often disagrees where the teacher answers " + names.joined(separator: ", ")
        + ". If these classes matter, look at the disagreements in report.html."
    ]
  }

  private var adviceOnImproving: [String] {
    var all: [String] = []
    if agreement.majority.value >= max(agreementMin, Self.defaultTarget) {
      all.append(
        "The teacher nearly always gives the same answer. If that is wrong, change the prompt and "
          + "check it with --preview; otherwise add images that have other answers.")
    }
    if let side = input?.nextSide {
      all.append("The largest input that was tried was the best: try --resolution \(side).")
    }
    let errorRates = ([agreement] + fields).compactMap(\.characterErrorRate)
    if let lowest = errorRates.min(), lowest > 0, lowest < 0.25 {
      all.append(
        "If the task is only to transcribe printed text, an OCR engine is likely to be more "
          + "accurate, and much faster: see docs/tasks.md.")
    }
    if unusedImages > 0 {
      all.append(
        "Raise --max-teacher-requests: the student was trained on \(trainingImages) images, and "
          + "\(unusedImages) more are unused.")
    } else {
      all.append("Add images to the folder: the student was trained on \(trainingImages).")
    }
    if let classifier {
      all += nextStudents(after: classifier)
    } else {
      all.append("If that does not help, try a larger --student, which is slower.")
    }
    return all
  }

  /// How to get the evidence for a clearer verdict.
  private var adviceOnDeciding: [String] {
    guard restsOnAgreement else { return [] }
    var all: [String] = []
    let hasEnoughToLabel = agreement.student.total >= Self.labelsMin
    let size = max(Self.labelsMin, agreement.student.total + (moreImages ?? 0))
    if size > agreement.student.total, size <= validationSizeMax {
      let limit = unusedImages > 0 ? ", and raise --max-teacher-requests" : ""
      all.append("For a clearer verdict, give the next run --validation-size \(size)\(limit).")
    }
    if hasEnoughToLabel, hasHumanTeacher != true {
      all.append(
        "Where they disagree, the teacher may be the one that is wrong: `comd review` with the "
          + "run's folder lets you decide. To measure both accuracies, fill in `label` in the "
          + "first \(Self.labelsMin) or more rows of the run's review.csv, and pass it as --labels."
      )
    }
    return all
  }

  /// The commands for other students on the same answers, the cheapest first.
  private func nextStudents(after classifier: ClassifierReport) -> [String] {
    var all: [String] = []
    if !classifier.isAutomatic {
      all.append("Let comd choose the encoder: `\(classifier.rerun) --student auto`")
    }
    if !classifier.isFineTuned {
      let precision = fastestPrecision(allows8Bit: false)
      let seconds = classifier.fineTuningOperations / operationsPerSecond(precision)
      all.append(
        "Fine-tune the encoder, which takes roughly \(clock(seconds)) on this machine: "
          + "`\(classifier.rerun) --student \(shellWord(classifier.chosen.student)) "
          + "--finetune-encoder`"
      )
    }
    return all + [
      "If the answer has to be read or counted, try a vision-language model, which is slower: "
        + "`\(classifier.rerun) --student \(TaskSettings.defaultStudent)`"
    ]
  }

  /// What the run has saved, and the notes.
  var remarks: [String] {
    var all = [paybackSentence, slownessSentence, earlyExitSentence].compactMap(\.self) + notes
    if let classifier, classifier.trials.count > 1 {
      all.append(
        "To get one of the other students that were tried, without new requests: "
          + "`\(classifier.rerun) --student NAME`")
    }
    return all
  }

  private var earlyExitSentence: String? {
    guard let classifier, let exits = classifier.earlyExits else { return nil }
    let layers = exits.layers.map(String.init).joined(separator: ", ")
    let share = exits.gigaflops / max(1e-9, classifier.chosen.gigaflops)
    return
      "Easy images leave the encoder early (exits after layer \(layers)), so the student needs "
      + "about \(wholePercent(min(1, max(0, share)))) of the compute of its full depth."
  }

  private var paybackSentence: String? {
    let isUsable = outcome == .goodEnough || outcome == .needsFallback
    guard isUsable, let teacher, let breakEvenImages else { return nil }
    let saving = teacher.isEndpoint ? "as many requests" : "as much compute"
    return
      "After \(grouped(breakEvenImages)) images, the student has saved \(saving) as the run took."
  }

  /// A slow student is not worth improving, so its speed matters whatever the outcome.
  private var slownessSentence: String? {
    guard let teacher, let teacherSpeed = teacher.imagesPerSecond,
      let studentSpeed = student?.imagesPerSecond
    else { return nil }
    let speedup = studentSpeed / teacherSpeed
    if speedup <= 1 { return "The student is not faster than the teacher." }
    if speedup < 2, !teacher.isEndpoint {
      return "The student is less than twice as fast as the teacher."
    }
    return nil
  }

  /// - Parameter rowsMax: of more classes, those with the lowest agreement are shown.
  func agreementTable(rowsMax: Int = .max) -> Table {
    guard hasValidationSet else { return ([], []) }
    var parts = classes + fields
    if parts.count > rowsMax {
      let measured = parts.filter { $0.student.total > 0 }
      parts = Array(measured.sorted { $0.student.value < $1.student.value }.prefix(rowsMax))
    }
    func cell(_ share: Proportion) -> String { share.total == 0 ? "–" : percent(share.value) }
    let isText = ([agreement] + parts).contains { $0.characterErrorRate != nil }
    let rows = ([agreement] + parts).map { part in
      var row = [shortened(part.name), "\(part.student.total)", text(part.student)]
      if let untrained = part.untrained { row.append(cell(untrained)) }
      row.append(cell(part.majority))
      if isText { row.append(part.characterErrorRate.map { percent($0) } ?? "–") }
      return row
    }
    var header = [measure, "images", "student (95 % interval)"]
    if agreement.untrained != nil { header.append("before fine-tuning") }
    header.append("majority answer")
    if isText { header.append("character error rate") }
    return (header, rows)
  }

  /// - Parameter rowsMax: of more tags, those with the most errors are shown.
  func tagTable(rowsMax: Int = .max) -> Table {
    func errors(_ tag: Tag) -> Double {
      [tag.precision, tag.recall].reduce(0) { $0 + Double($1.total) - Double($1.count) }
    }
    var shown = tags ?? []
    if shown.count > rowsMax {
      shown = Array(shown.sorted { errors($0) > errors($1) }.prefix(rowsMax))
    }
    func cells(_ share: Proportion) -> [String] {
      [text(share), "\(share.count) of \(share.total)"]
    }
    let rows = shown.map { [shortened($0.name)] + cells($0.precision) + cells($0.recall) }
    return (
      ["tag", "precision (95 % interval)", "images", "recall (95 % interval)", "images"], rows
    )
  }

  /// The classifiers that were tried, with frozen encoders.
  var trialTable: Table {
    let rows = classifier?.trials.map { trial in
      [
        trial.student + (trial == classifier?.chosen ? " (chosen)" : ""), percent(trial.agreement),
        "\(trial.images)", trial.imagesPerSecond.map(short) ?? "–",
      ]
    }
    let title = "cross-validated" + (fields.isEmpty ? "" : ", by field")
    return (["students tried (model:pixels:layers)", title, "images", "images/s"], rows ?? [])
  }

  /// The inputs that were tried, with the untrained student.
  var inputTable: Table { (input ?? InputTrial()).table }

  var accuracyTable: Table {
    guard let accuracy else { return ([], []) }
    var rows = [
      ["\(accuracy.student.total) labels", text(accuracy.student), text(accuracy.teacher)]
    ]
    for part in (accuracy.parts ?? []).prefix(Self.rowsMax) {
      let name = shortened(part.name)
      if !name.isEmpty { rows.append([name, text(part.student), text(part.teacher)]) }
      guard let rates = part.characterErrorRates, rates.count == 2 else { continue }
      rows.append(
        [(name.isEmpty ? "" : name + ": ") + "character error rate"] + rates.map { percent($0) })
    }
    return (["accuracy", "student", "teacher"], rows)
  }

  /// Classes are numbered, so that the columns fit into a terminal.
  private var confusionTable: Table {
    if classes.count > Self.rowsMax { return ([], []) }
    let rows = zip(classes, confusion).enumerated().map { index, row -> [String] in
      ["\(index + 1) \(shortened(row.0.name))"] + row.1.map { $0 == 0 ? "·" : String($0) }
    }
    return (["teacher ↓ student →"] + classes.indices.map { String($0 + 1) }, rows)
  }

  /// The report page has more of them, with their images.
  private var disagreementTable: Table {
    let rows = disagreements.prefix(3).map {
      [shortened($0.image)] + excerpts(whereDiffering: $0.teacher, $0.student)
    }
    return (["most confident disagreements", "teacher", "student"], rows)
  }

  var speedTable: Table {
    let rows = [("student", student), ("teacher", teacher)].compactMap { name, speed -> [String]? in
      guard let speed else { return nil }
      let rate = speed.imagesPerSecond
      return [
        name + (speed.isEndpoint ? " (endpoint)" : " (per worker)"), rate.map(short) ?? "–",
        speed.peakBytes.map { "\(short(Double($0) / 0x1p20)) MiB" } ?? "–",
        rate.map { clock(1_000 / $0) } ?? "–", speed.costPerImage.map { short(1_000 * $0) } ?? "–",
      ]
    }
    return (["", "images/s", "memory", "time for 1,000", "cost of 1,000"], rows)
  }

  private func text(_ share: Proportion) -> String {
    if share.total == 0 { return "–" }
    let ends = [share.interval.lowerBound, share.interval.upperBound].map {
      String(format: "%.0f", 100 * $0)
    }
    return "\(percent(share.value)) (\(ends[0])–\(ends[1]))"
  }
}

/// A text that fits into a cell of a table.
func shortened(_ text: String) -> String { text.count > 60 ? text.prefix(59) + "…" : text }

/// Both texts, shortened so that their first difference is seen.
func excerpts(whereDiffering a: String, _ b: String) -> [String] {
  let common = zip(a, b).prefix { $0 == $1 }.count
  let wouldHideDifference = common > 45 && max(a.count, b.count) > 60
  guard wouldHideDifference else { return [shortened(a), shortened(b)] }
  let context = 20
  return [a, b].map { shortened("…" + $0.dropFirst(common - context)) }
}
