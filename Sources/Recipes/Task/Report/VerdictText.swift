import ComdSettings
package import ComdSharedSteps
import ComdStore
import ComdTaskRules

// The layout of a verdict in the terminal. `VerdictWording` has its sentences.

extension Verdict {
  /// More classes than this are listed only in the report page.
  static let rowsMax = 20

  package func brief(runFolder: String) -> BriefVerdict {
    let speeds = [slownessSentence, speedSentence].compactMap(\.self)
    // A fallback is the quickest remedy, but a student that is good enough needs none.
    let fallback = wording.fallback.isEmpty ? [] : [wording.fallback.joined(separator: " ")]
    return BriefVerdict(
      findings: [wording.headline] + wording.evidence + details.notes + speeds,
      basis: Set(wording.basis),
      nextSteps: outcome == .goodEnough ? adviceSentences + fallback : fallback + adviceSentences,
      footnote: advice.isEmpty ? nil : reuseSentence, runFolder: runFolder)
  }

  /// The whole verdict, as `comd report` prints it.
  package var text: String {
    // After `comd label`, "inconclusive" would seem to contradict the certificate.
    let headline = measurements.hasValidationSet || restsOnReview ? [wording.headline] : []
    var parts = [(headline + wording.reasons).joined(separator: "\n")]
    if !advice.isEmpty {
      let changes = adviceSentences.map { "- " + $0 }
      let lines = ["What to do next:"] + changes + [reuseSentence].compactMap(\.self)
      parts.append(lines.joined(separator: "\n"))
    }
    let tables = [
      agreementTable(rowsMax: Self.rowsMax), tagTable(rowsMax: Self.rowsMax), accuracyTable,
      confusionTable, disagreementTable, trialTable, inputTable, speedTable,
    ]
    for table in tables where !table.rows.isEmpty {
      parts.append(textTable(table.header, table.rows))
    }
    if !remarks.isEmpty { parts.append(remarks.joined(separator: "\n")) }
    return parts.joined(separator: "\n\n")
  }

  var adviceSentences: [String] {
    advice.map { wording.sentence(for: $0, vlm: TaskSettings.defaultStudent) }
  }

  /// It follows the advice, most of which takes another run.
  var reuseSentence: String? {
    if outcome == .goodEnough || advice == [.reviewStudent] { return nil }
    return
      "Give the next run another --dir and --results-from this one: no answer is paid for twice."
  }

  /// What the run has saved, and the notes.
  var remarks: [String] {
    var all =
      [paybackSentence, slownessSentence, earlyExitSentence].compactMap(\.self) + details.notes
    if let classifier = details.classifier, classifier.trials.count > 1 {
      all.append(
        "To train one of the other students on the same answers, without new requests: "
          + "`\(classifier.rerun) --student NAME`")
    }
    return all
  }

  private var earlyExitSentence: String? {
    guard let classifier = details.classifier, let exits = classifier.earlyExits else { return nil }
    let layers = exits.layers.map(String.init).joined(separator: ", ")
    let share = exits.gigaflops / max(1e-9, classifier.chosen.gigaflops)
    return
      "Easy images leave the encoder early (exits after layer \(layers)), so the student needs "
      + "about \(wholePercent(min(1, max(0, share)))) of the compute of its full depth."
  }

  private var paybackSentence: String? {
    let isUsable = outcome == .goodEnough || outcome == .needsFallback
    guard isUsable, let teacher = details.teacher, let breakEvenImages = details.breakEvenImages
    else { return nil }
    let cost = teacher.isEndpoint ? "requests" : "compute"
    return "The student pays back this run's \(cost) after \(grouped(breakEvenImages)) predictions."
  }

  private var speedSentence: String? {
    guard let student = details.student?.imagesPerSecond else { return nil }
    let teacher = details.teacher?.imagesPerSecond.map { ", and the teacher \(short($0))" }
    return "The student answers \(short(student)) images/s per worker\(teacher ?? "")."
  }

  /// A slow student is not worth improving, so its speed matters whatever the outcome.
  private var slownessSentence: String? {
    guard let teacher = details.teacher, let teacherSpeed = teacher.imagesPerSecond,
      let studentSpeed = details.student?.imagesPerSecond
    else { return nil }
    let speedup = studentSpeed / teacherSpeed
    if speedup <= 1 { return "The student is not faster than the teacher." }
    if speedup < 2, !teacher.isEndpoint {
      return "The student is less than twice as fast as the teacher."
    }
    return nil
  }
}
