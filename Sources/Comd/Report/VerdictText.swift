import ComdLocations
import ComdSettings
package import ComdStore
import ComdTasks

/// What a run prints when it ends. For a task, that is the verdict in brief, and where the student
/// and the full report are.
package func resultText(_ report: RunReport) -> String {
  guard let verdict = report.verdict else { return instructionResultText(report) }
  var parts = [verdict.briefText, skippedText(report), report.torch?.summary].compactMap(\.self)
  if let student = report.student?.path {
    let folder = student.replacing(/\/?student$/, with: "")
    parts.append(
      """
      for all classes, disagreements and advice: comd report \(shellWord(folder))
      student: \(student)
      to use it: comd predict \(shellWord(student)) IMAGES --out answers.jsonl\(report.deviceFlag)
      """)
  }
  return parts.joined(separator: "\n\n")
}

// The layout of a verdict in the terminal. `VerdictWording` has its sentences.

extension Verdict {
  /// More classes than this are listed only in the report page.
  static let rowsMax = 20
  /// The pieces of advice at the end of a run.
  private static let briefAdviceMax = 2

  /// The outcome, what it rests on, the speeds, and what to do next. It fits on a screen.
  var briefText: String {
    let warnings = [slownessSentence].compactMap(\.self) + details.notes
    return layout(adviceMax: Self.briefAdviceMax, tables: [speedTable], remarks: warnings)
  }

  var text: String {
    let tables = [
      agreementTable(rowsMax: Self.rowsMax), tagTable(rowsMax: Self.rowsMax), accuracyTable,
      confusionTable, disagreementTable, trialTable, inputTable, speedTable,
    ]
    return layout(adviceMax: .max, tables: tables, remarks: remarks)
  }

  private func layout(adviceMax: Int, tables: [Table], remarks: [String]) -> String {
    var parts = [([wording.headline] + wording.reasons).joined(separator: "\n")]
    let changes = adviceSentences.prefix(adviceMax).map { "- " + $0 }
    if !changes.isEmpty {
      let lines = ["What to change:"] + changes + [reuseSentence].compactMap(\.self)
      parts.append(lines.joined(separator: "\n"))
    }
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

extension RunReport {
  /// What a command needs to run the student in the engine that has validated it.
  var deviceFlag: String { torch.map { " --device \($0.device)" } ?? "" }
}
