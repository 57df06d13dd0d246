import ComdLocations
package import ComdStore
import ComdTasks
import Foundation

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

// The verdict in words, for the terminal and the report page alike.

extension Verdict {
  /// More classes than this are listed only in the report page.
  static let rowsMax = 20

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
    case .notGoodEnough: "The student is not good enough." + weakClassSentence
    case .unknown: "Inconclusive: the student may or may not be good enough."
    }
  }

  /// A student may be rejected for one class, although the next lines show a high agreement.
  private var weakClassSentence: String {
    guard !restsOnReview, agreement.student.value >= agreementMin, let weak = weakClasses?.first
    else { return "" }
    return " It is unreliable on '\(shortened(weak.name))'."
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
        "Some validation images are related, such as near-duplicates, so the effective sample "
          + "size is \(Int(effective.rounded())) (see --group-by).")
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
    } else if hasHumanTeacher != true, !fallbackSentences.isEmpty {
      all += fallbackSentences
      if restsOnLabels, let accuracy, accuracy.student.count > accuracy.teacher.count {
        all.append("A fallback may lower the accuracy, because the teacher is the weaker model.")
      }
    }
    return all
  }

  /// The cost of a fallback at `assessedFallbackAgreement`, and at the target if that is cheaper.
  private var fallbackSentences: [String] {
    func sentence(agreement: Double, share: Double) -> String {
      "To reach \(percent(agreement)) agreement, the teacher has to answer \(percent(share)) of "
        + "the images: add `--fallback TEACHER --agreement \(agreement)` to `comd predict`."
    }
    var sentences: [String] = []
    if outcome != .goodEnough, let share = fallbackShareAtTarget, share > 0,
      share < fallbackShare ?? 1
    {
      sentences.append(sentence(agreement: agreementMin, share: share))
    }
    guard let share = fallbackShare, share > 0 else { return sentences }
    if sentences.isEmpty { return [sentence(agreement: assessedFallbackAgreement, share: share)] }
    return sentences + [
      "For \(percent(assessedFallbackAgreement)) agreement, it has to answer \(percent(share))."
    ]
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

  /// What the run has saved, and the notes.
  var remarks: [String] {
    var all = [paybackSentence, slownessSentence, earlyExitSentence].compactMap(\.self) + notes
    if let classifier, classifier.trials.count > 1 {
      all.append(
        "To train one of the other students on the same answers, without new requests: "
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
    let cost = teacher.isEndpoint ? "requests" : "compute"
    return "The student pays back this run's \(cost) after \(grouped(breakEvenImages)) predictions."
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
}
