import Domain
import Store
import CoordinatorCore
import CoordinatorRuntime
import Foundation

/// What a run did, how well the student does, and what it cost: a sentence each, as far as it is
/// known.
func summary(of report: RunReport) -> [String] {
  [work(report), result(report), validationText(report), cost(report)].compactMap(\.self)
}

private func work(_ report: RunReport) -> String? {
  let fineTunings = report.iterations.compactMap(\.fineTuning).filter {
    // A command of the worker's machine does not tell its steps.
    $0.steps > 0 || $0.weightsSha256 != nil
  }
  if fineTunings.isEmpty { return nil }
  // A tuning may learn the questions of earlier ones again; its pool has only the new ones.
  let questions = zip(report.iterations, fineTunings).reduce(0) {
    $0 + min($1.0.pools?.fineTuning ?? .max, $1.1.instructions)
  }
  let new = questions - fineTunings[0].instructions
  return (report.finished == false ? "So far, the student" : "The student")
    + " was tuned on its teacher's answers to \(grouped(questions)) questions in "
    + "\(fineTunings.count) \(fineTunings.count == 1 ? "iteration" : "iterations")"
    + (new > 0 ? "; \(grouped(new)) of the questions were written during the run." : ".")
}

private func result(_ report: RunReport) -> String? {
  guard
    let set = report.evaluationRuns.first(where: {
      $0.student.count > 1 && $0.name != RunReport.validationSet
    }),
    let first = set.student.first, let saved = set.saved
  else { return nil }
  let questions = saved.items.map { "the \(grouped($0)) questions" } ?? "the questions"
  let margin = saved.margin.map { " (± \(percent($0)))" } ?? ""
  let teacher = set.baselines.first { $0.subject == "teacher" }
  return "Of \(questions)\(set.name.map { " of \($0)" } ?? ""), it answers "
    + "\(percent(saved.accuracy))\(margin) right; "
    + (first.iteration == 0 ? "before tuning" : "after iteration \(first.iteration)")
    + " it was \(percent(first.evaluation.accuracy))"
    + (teacher.map { ", and its teacher answers \(percent($0.accuracy))." } ?? ".")
}

/// Which student is saved, and how much more like its teacher it has become; nil without questions
/// that are held out.
func validationText(_ report: RunReport) -> String? {
  guard let set = report.evaluationRuns.first(where: { $0.name == RunReport.validationSet }),
    let change = set.change(nil), let iteration = set.savedIteration
  else { return nil }
  return "The best iteration is \(iteration); its student is saved. It answers "
    + "\(percent(change.after)) of the held-out questions like its teacher; before tuning it was "
    + "\(percent(change.before))."
    + (change.after < change.before
      ? " Tuning has made it worse: try a lower tune.learning_rate." : "")
}

private func cost(_ report: RunReport) -> String? {
  var parts: [String] = []
  if report.finished == true, let first = report.phases?.first, let last = report.phases?.last {
    parts.append("from start to end it took \(clock(last.began.timeIntervalSince(first.began)))")
    let workers = (report.workers ?? []).filter { $0.busy > 0 }
    let seconds = workers.reduce(0) { sum, worker in
      // A worker's name comes once for each time that it joined.
      let joined = worker.joined ?? first.began
      return sum + (worker.left ?? last.began).timeIntervalSince(joined) * worker.busy
    }
    let count = Set(workers.map(\.name)).count
    if count > 0 {
      parts.append(
        "\(clock(seconds)) of computing by \(count == 1 ? "one worker" : "\(count) workers")")
    }
  }
  if let tokens = report.tokens {
    let all = tokens.reduce(0) { $0 + $1.promptTokens + $1.replyTokens }
    let prices = tokens.compactMap(\.cost)
    let which = prices.count == tokens.count ? "which" : "of which those with a price"
    parts.append(
      "\(grouped(all)) tokens of models behind servers"
        + (prices.isEmpty ? "" : String(format: ", \(which) cost %.2f", prices.reduce(0, +))))
  }
  guard let first = parts.first else { return nil }
  return capitalized(first)
    + (parts.count > 1 ? ", with " + parts.dropFirst().joined(separator: " and ") : "") + "."
}

/// With a capital letter at its beginning.
func capitalized(_ sentence: String) -> String {
  sentence.prefix(1).uppercased() + sentence.dropFirst()
}

/// Like `12,345`, in every locale.
private func grouped(_ number: Int) -> String {
  number.formatted(.number.locale(Locale(identifier: "en_US")))
}
