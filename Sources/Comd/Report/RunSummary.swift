import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSharedSteps
import ComdStore
import Foundation

/// One sentence each on a run's training data, accuracy and cost, where available.
func summary(of report: RunReport) -> [String] {
  [work(report), benchmarkSentences(report).first, costText(report)].compactMap(\.self)
}

private func work(_ report: RunReport) -> String? {
  let iterations = report.iterations.filter {
    // An external trainer does not report its steps.
    $0.fineTuning?.steps ?? 0 > 0 || $0.fineTuning?.weightsSha256 != nil
  }
  let fineTunings = iterations.compactMap(\.fineTuning)
  if fineTunings.isEmpty { return nil }
  // An iteration may train on earlier instructions again; its pool has only the new ones.
  var instructions = 0
  for (iteration, fineTuning) in zip(iterations, fineTunings) {
    let poolSize = iteration.pools?.tuning ?? fineTuning.instructions
    instructions += min(poolSize, fineTuning.instructions)
  }
  let generated = instructions - fineTunings[0].instructions
  let subject = report.finished == false ? "So far, the student" : "The student"
  let noun = fineTunings.count == 1 ? "iteration" : "iterations"
  let ending =
    generated > 0 ? "; \(grouped(generated)) of them were generated during the run." : "."
  return "\(subject) was fine-tuned on the teacher's answers to \(grouped(instructions)) "
    + "instructions in \(fineTunings.count) \(noun)\(ending)"
}

/// One sentence for each benchmark on which the student was evaluated more than once.
func benchmarkSentences(_ report: RunReport) -> [String] {
  report.evaluationRuns.filter { $0.name != RunReport.validationSet }.compactMap(accuracySentence)
}

private func accuracySentence(_ set: RunReport.EvaluationRun) -> String? {
  guard set.student.count > 1, let first = set.student.first, let saved = set.saved else {
    return nil
  }
  let questions = saved.items.map { " (\(grouped($0)) questions)" } ?? ""
  let margin = saved.margin.map { " (± \(percent($0)))" } ?? ""
  let teacher = set.baselines.first { $0.subject == "teacher" }
  let earlier = first.iteration == 0 ? "before fine-tuning" : "after iteration \(first.iteration)"
  let blind = set.baselines.first { $0.subject == "student-blind" }
  let baselines = [
    teacher.map { " The teacher scores \(percent($0.accuracy))." },
    blind.map { " Without images, the untrained student scores \(percent($0.accuracy))." },
  ]
  let ending = baselines.compactMap(\.self).joined()
  return "Accuracy on \(set.name)\(questions) is \(percent(saved.accuracy))\(margin); \(earlier) "
    + "it was \(percent(first.evaluation.accuracy)).\(ending)"
}

func costText(_ report: RunReport, includesDuration: Bool = true) -> String? {
  var parts: [String] = []
  if report.finished == true, let first = report.phases?.first, let last = report.phases?.last {
    if includesDuration {
      parts.append("the run took \(clock(last.began.timeIntervalSince(first.began)))")
    }
    let workers = (report.workers ?? []).filter { $0.busy > 0 }
    let seconds = workers.reduce(0) { sum, worker in
      // A worker has one entry for each time it joined.
      let joined = worker.joined ?? first.began
      return sum + (worker.left ?? last.began).timeIntervalSince(joined) * worker.busy
    }
    let count = Set(workers.map(\.name)).count
    if count > 0 {
      parts.append(
        "\(clock(seconds)) of compute on \(count == 1 ? "one worker" : "\(count) workers")")
    }
  }
  if let tokens = report.tokens {
    let all = tokens.reduce(0) { $0 + $1.promptTokens + $1.replyTokens }
    let prices = tokens.compactMap(\.cost)
    let which = prices.count == tokens.count ? "which" : "of which the priced ones"
    // Some endpoints do not report their usage.
    let requests = tokens.reduce(0) { $0 + $1.requests }
    let usage =
      all > 0 ? "\(grouped(all)) endpoint tokens" : "\(grouped(requests)) endpoint requests"
    let cost = prices.isEmpty ? "" : String(format: ", \(which) cost %.2f", prices.reduce(0, +))
    parts.append(usage + cost)
  }
  guard let first = parts.first else { return nil }
  guard includesDuration else { return "The run used \(parts.joined(separator: " and "))." }
  return capitalized(first)
    + (parts.count > 1 ? ", with " + parts.dropFirst().joined(separator: " and ") : "") + "."
}
