import ComdOpenEnded
import ComdPlatform
package import ComdSharedSteps
import ComdStore
import ComdTask

/// What a run prints last: its verdict, on one screen.
package func resultText(_ report: RunReport, runFolder: String) -> String {
  var verdict =
    report.verdict?.brief(runFolder: runFolder)
    ?? briefInstructionVerdict(report, runFolder: runFolder)
  verdict.student = report.student?.path
  verdict.command = report.studentCommand
  return verdict.text
}

/// What a run reports before its verdict: what it has skipped, whom it has excluded, and its cost.
package func closingNotices(_ report: RunReport) -> [String] {
  let faults = (report.faultyWorkers ?? []).map(\.reason)
  // The run has just printed its duration, which also includes choosing the resolution.
  let cost = costText(report, includesDuration: false)
  return faults
    + [truncatedText(report), skippedText(report), report.torch?.summary, cost].compactMap(\.self)
}

private func briefInstructionVerdict(_ report: RunReport, runFolder: String) -> BriefVerdict {
  let noVerdict =
    "There is no verdict, because no fine-tuned student was validated. That takes at least one "
    + "iteration, and validation questions that the teacher has answered. If it has refused them, "
    + "a warning says so. Otherwise, see --validation-size (`data.validation_size`)."
  let verdict = report.instructionVerdict
  let result = verdict?.result ?? [noVerdict]
  return BriefVerdict(
    findings: result + benchmarkSentences(report) + (verdict?.qualifications ?? []),
    basis: Set(result), nextSteps: verdict?.advice ?? [], runFolder: runFolder)
}

extension RunReport {
  /// The parts of a command that runs the student in the engine that has validated it. Empty
  /// without a student.
  fileprivate var studentCommand: [String] {
    guard let student else { return [] }
    let model = shellWord(student.path)
    let command =
      verdict == nil
      ? ["comd generate", "--model \(model)", "--image IMAGE", "--prompt QUESTION"]
      : ["comd predict", model, "IMAGES", "--out answers.jsonl"]
    return command + (torch.map { ["--device \($0.device)"] } ?? [])
  }
}
