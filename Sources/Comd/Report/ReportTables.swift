import ComdData
import ComdMessages
import ComdOpenEnded
import ComdSharedRules
package import ComdSharedSteps
import ComdStore
import ComdTask
import ComdTaskRules
import Foundation

/// The tables of a run, as text.
///
/// - Parameter runFolder: has the outcome with which the report begins, if a command stored one.
package func reportText(_ report: RunReport, runFolder: String? = nil) -> String {
  let lead = runFolder.flatMap(ReportLead.init)
  func text(_ table: Table) -> String? {
    table.rows.isEmpty ? nil : textTable(table.header, table.rows)
  }
  let title =
    "run \(report.run)" + (report.version.map { ", comd \($0)" } ?? "")
    + (report.kernelSet.map { "\nkernels \($0)" } ?? "")
    + (report.torch.map { "\nengine: \($0.summary)" } ?? "")
  var parts: [String?] = [
    lead?.text, report.verdict?.text, report.instructionVerdict?.text, title,
    firstInstructionsText(report).map { "first instructions: \($0)" },
    pretrainingText(report).map { "pretraining: \($0)" }, text(iterationTable(report)),
    CompetitionSection(report)?.text, truncatedText(report), report.judgeTrial?.summary,
    judgeText(report),
  ]
  parts += report.setsBesideVerdict.map(\.text)
  let costs = CostTables(report.costs ?? [])
  let faults = (report.faultyWorkers ?? []).map(\.reason)
  parts += [
    LearningCurve(report)?.text, text(costs.tokens), text(costs.seconds),
    text(workerTable(report.workers ?? [])), report.jobs.map { "jobs: \(jobsText($0))" },
    faults.isEmpty ? nil : faults.joined(separator: "\n"), text(tokenTable(report.tokens ?? [])),
    skippedText(report),
  ]
  return (parts + [studentText(report)]).compactMap(\.self).joined(separator: "\n\n")
}

private func studentText(_ report: RunReport) -> String? {
  report.student.map { student in
    "student: \(student.path)" + (student.weightsSha256.map { "\nweights SHA-256: \($0)" } ?? "")
  }
}

extension RunReport {
  /// The evaluation sets, without the validation set if `instructionVerdict` covers that.
  var setsBesideVerdict: [EvaluationRun] {
    evaluationRuns.filter { instructionVerdict == nil || $0.name != Self.validationSet }
  }
}

/// Nil if nothing was skipped.
func skippedText(_ report: RunReport) -> String? {
  guard let skipped = report.skipped, !skipped.isEmpty else { return nil }
  let lines = skipped.map { "  \($0.title): \(reasonsText($0.reasons))" }
  let heading = "Some inputs were skipped. They are listed in skipped/ in the run folder."
  return ([heading] + lines).joined(separator: "\n")
}

/// Nil unless the teacher generated the first instructions.
func firstInstructionsText(_ report: RunReport) -> String? {
  guard let first = report.firstInstructions else { return nil }
  var parts = ["\(first.accepted) of \(first.asked) accepted, about \(first.images) images"]
  if !first.rejected.isEmpty { parts.append("rejected: " + reasonsText(first.rejected)) }
  if let tokens = first.tokens {
    parts.append(
      "\(tokens.requests) requests" + (tokens.cost.map { String(format: ", cost %.2f", $0) } ?? ""))
  }
  return parts.joined(separator: "; ")
}

func pretrainingText(_ report: RunReport) -> String? {
  guard let stage = report.pretraining, stage.steps > 0 else { return nil }
  return "\(stage.pairs) samples, \(stage.steps) steps, loss "
    + arrow(stage.lossFirst, stage.lossLast)
}

func tokenTable(_ tokens: [ServerTokens]) -> Table {
  let rows = tokens.map { used in
    [
      used.role, used.model ?? "–", "\(used.requests)", "\(used.promptTokens)",
      "\(used.replyTokens)",
      used.cost.map { String(format: "%.2f", $0) } ?? "–",
    ]
  }
  return (["role", "model", "requests", "input tokens", "output tokens", "cost"], rows)
}

func iterationTable(_ report: RunReport) -> Table {
  // Without a benchmark, the score of an iteration is that of the validation set.
  let hasBenchmark = report.evaluationRuns.contains { $0.name != RunReport.validationSet }
  let measure =
    report.verdict?.wording.measure ?? (hasBenchmark ? "accuracy" : "agreement on short answers")
  let header = [
    "iteration", "trained on", "steps", "loss", measure, "judged", "unparsed", "consistent",
    "difficult", "easy", "requested", "new", "cache",
  ]
  let rows = report.iterations.map { iteration in
    let fineTuning = iteration.fineTuning
    let assessment = iteration.assessment
    let skipped = report.skipped?.first { $0.phase == "tuning-\(iteration.index)" }?.count ?? 0
    return [
      "\(iteration.index)", number(fineTuning.map { max(0, $0.instructions - skipped) }),
      number(fineTuning?.steps),
      fineTuning.map { arrow($0.lossFirst, $0.lossLast) } ?? "–",
      percent(iteration.evaluation?.accuracy), number(assessment?.judged),
      number(assessment?.unparsed), percent(assessment?.orderConsistent),
      number(assessment?.difficult), number(assessment?.easy),
      number(iteration.augmentation?.asked), number(iteration.augmentation?.accepted),
      number(iteration.pools?.cache),
    ]
  }
  if report.assessesDifficulty { return (header, rows) }
  let trainingColumns = 5
  return (Array(header.prefix(trainingColumns)), rows.map { Array($0.prefix(trainingColumns)) })
}

extension RunReport {
  /// Whether any iteration has assessed the difficulty of instructions, or has written new ones.
  var assessesDifficulty: Bool {
    iterations.contains { iteration in
      if iteration.competition != nil { return false }
      let assessment = iteration.assessment
      let counts = [
        assessment?.judged, assessment?.difficult, assessment?.easy, iteration.augmentation?.asked,
      ]
      return counts.contains { $0 ?? 0 > 0 }
    }
  }
}

/// How many teacher answers were truncated; nil if none was.
func truncatedText(_ report: RunReport) -> String? {
  let counts = report.iterations.compactMap { iteration in
    iteration.fineTuning.flatMap { fineTuning in
      fineTuning.answersTruncated.map {
        "\($0) of \(fineTuning.instructions) in iteration \(iteration.index)"
      }
    }
  }
  if counts.isEmpty { return nil }
  return "teacher answers truncated at max_new_tokens.answer, and trained on without an "
    + "end-of-turn token: " + counts.joined(separator: ", ")
}

/// The judge's accuracy on instructions that have a reference answer in the instruction file.
func judgeText(_ report: RunReport) -> String? {
  let shares = report.iterations.compactMap { iteration -> String? in
    guard let assessment = iteration.assessment, let right = assessment.judgeRight else {
      return nil
    }
    return "\(percent(right)) of \(assessment.judgeTried ?? 0) after iteration \(iteration.index)"
  }
  if shares.isEmpty { return nil }
  return "judge accuracy on pairs with exactly one correct answer: "
    + shares.joined(separator: ", ")
}

extension RunReport.EvaluationRun {
  /// One row for each category, one for all items, and one for the confidence interval. The columns
  /// are the baselines, the student per iteration, and its change.
  func table(titled title: String) -> Table {
    let names =
      baselines.map { $0.subject == "student-blind" ? "no images" : $0.subject }
      + student.map { $0.iteration == 0 ? "before" : "after \($0.iteration)" }
    let evaluations = baselines + student.map(\.evaluation)
    func row(_ name: String, _ cells: [String], change: String?) -> [String] {
      [name] + cells + (self.change(nil) == nil ? [] : [change ?? "–"])
    }
    var rows = categories.map { name in
      row(name, evaluations.map { percent($0.byCategory?[name]) }, change: change(name)?.text)
    }
    rows.append(row("all", evaluations.map { percent($0.accuracy) }, change: change(nil)?.text))
    rows.append(row("95 % CI: ±", evaluations.map { percent($0.margin) }, change: ""))
    return (row(title, names, change: "change"), rows)
  }

  fileprivate var text: String {
    let table = table(titled: "accuracy, " + displayName(name))
    let note = hasInsignificantChange ? "\n(?): not statistically significant" : ""
    return textTable(table.header, table.rows) + note
  }

  /// Whether `table` has a change that is not statistically significant.
  var hasInsignificantChange: Bool {
    let changes = categories.map { change($0) } + [change(nil)]
    return changes.contains { $0?.isInsignificant == true }
  }
}

func workerTable(_ workers: [RunReport.Worker]) -> Table {
  (
    ["worker", "jobs", "busy", "joined", "left", "reason"],
    workers.map { worker in
      [
        worker.name, "\(worker.jobs)", percent(worker.busy), timeText(worker.joined),
        timeText(worker.left), worker.reason ?? "–",
      ]
    }
  )
}

/// In UTC, like `2026-01-31T12:00:00Z`.
func timeText(_ time: Date?) -> String { time?.formatted(.iso8601) ?? "–" }

/// The reasons why records were skipped, the most frequent first.
package func reasonsText(_ reasons: [String: Int]) -> String {
  let mostFrequentFirst = reasons.sorted { first, second in
    first.value == second.value ? first.key < second.key : first.value > second.value
  }
  return mostFrequentFirst.map { "\($0.value) \(displayName($0.key))" }.joined(separator: ", ")
}

/// Job counts by outcome.
func jobsText(_ jobs: RunReport.Jobs) -> String {
  "\(jobs.accepted) accepted in \(jobs.attempts) attempts, "
    + "\(jobs.reused ?? 0) cache hits, \(jobs.reassigned) reassigned, "
    + "\(jobs.duplicatesCompared) results checked (\(jobs.duplicatesDiffering) differing), "
    + "\(jobs.stepsConfirmed ?? 0) training steps verified by recomputation, "
    + "\(jobs.quarantined) quarantined, \(jobs.lost) lost"
}

private func number(_ value: Int?) -> String { value.map { "\($0)" } ?? "–" }

private func arrow(_ first: Double?, _ last: Double?) -> String {
  guard let first, let last else { return "–" }
  return String(format: "%.3f → %.3f", first, last)
}
