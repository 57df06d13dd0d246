import CoordinatorCore
import CoordinatorRuntime
import Distillation
import Domain
import Evaluation
import Foundation
import Settings
import Store

/// A side-by-side comparison of runs: student accuracy, cost, and differences in settings.
/// Each list has an entry for each run.
package struct RunComparison: Encodable, Equatable {
  struct EvaluationSet: Encodable, Equatable {
    var name: String
    /// The student's accuracy before the first iteration, then after each.
    var student: [[Double]]
    var teacher: [Double?]
    /// The saved student's accuracy gain over the first run's, on the same questions.
    var gain: [Gain?]
  }

  /// A difference in accuracy, with the half-width of its 95 % confidence interval.
  struct Gain: Encodable, Equatable {
    var mean: Double
    var margin: Double
  }

  struct Setting: Encodable, Equatable {
    var key: String
    var values: [String?]
  }

  var runs: [String]
  var evaluationSets: [EvaluationSet]
  /// Wall-clock time in seconds, for finished runs.
  var seconds: [Double?]
  /// The cost of endpoint usage, where prices are configured.
  var cost: [Double?]
  /// The settings that differ between the runs.
  var settings: [Setting]
}

extension RunComparison {
  /// - Parameter folders: at least one.
  /// - Throws: `ComdError` if a folder has no report.
  package init(of folders: [String]) throws {
    let reports = try folders.map { try RunReport(runFolder: $0) }
    runs = folders
    let names = reports.flatMap(\.evaluationRuns).map(\.name)
    evaluationSets = names.indices.filter { names.firstIndex(of: names[$0]) == $0 }.map { place in
      let name = names[place]
      let own = reports.map { $0.evaluationRuns.first { $0.name == name } }
      let credits = zip(folders, reports).map { savedCredits(of: $1, in: $0, set: name) }
      return EvaluationSet(
        name: name, student: own.map { $0?.student.map(\.evaluation.accuracy) ?? [] },
        teacher: own.map { $0?.baselines.first { $0.subject == "teacher" }?.accuracy },
        gain: credits.enumerated().map { $0 == 0 ? nil : gain(from: credits[0], to: $1) })
    }
    seconds = reports.map { report in
      guard report.finished == true, let phases = report.phases, let first = phases.first,
        let last = phases.last
      else { return nil }
      return last.began.timeIntervalSince(first.began)
    }
    cost = reports.map { report in
      let costs = report.tokens?.compactMap(\.cost) ?? []
      return costs.isEmpty ? nil : costs.reduce(0, +)
    }
    let all = folders.map { folder in
      (RunManifest(runFolder: folder)?.settings).flatMap { try? settingsByKey($0) } ?? [:]
    }
    settings = Set(all.flatMap(\.keys)).sorted().compactMap { key in
      let values = all.map { $0[key] }
      return Set(values).count > 1 ? Setting(key: key, values: values) : nil
    }
  }

  /// Tables with a column for each run.
  package var text: String {
    let names = shortNames(of: runs)
    var parts = evaluationSets.map { set in
      var rows = (0..<(set.student.map(\.count).max() ?? 0)).map { iteration in
        [iteration == 0 ? "before" : "after \(iteration)"]
          + set.student.map { percent($0.indices.contains(iteration) ? $0[iteration] : nil) }
      }
      rows.append(["teacher"] + set.teacher.map(percent))
      if set.gain.contains(where: { $0 != nil }) {
        rows.append(["saved student against \(names[0])"] + set.gain.map { $0?.text ?? "–" })
      }
      return textTable(["accuracy, " + displayName(set.name)] + names, rows)
    }
    var costs = [["wall-clock time"] + seconds.map { $0.map(clock) ?? "–" }]
    if cost.contains(where: { $0 != nil }) {
      costs.append(
        ["endpoints"] + cost.map { $0.map { String(format: "%.2f", $0) } ?? "–" })
    }
    parts.append(textTable(["cost"] + names, costs))
    if !settings.isEmpty {
      parts.append(
        textTable(
          ["settings that differ"] + names,
          settings.map { setting in [setting.key] + setting.values.map { $0 ?? "–" } }))
    }
    return parts.joined(separator: "\n\n")
  }
}

/// The part of each path that distinguishes it from the others.
func shortNames(of paths: [String]) -> [String] {
  var parts = paths.map { $0.split(separator: "/", omittingEmptySubsequences: true) }
  while parts.allSatisfy({ $0.count > 1 }), Set(parts.map(\.first)).count == 1 {
    for index in parts.indices { parts[index].removeFirst() }
  }
  while parts.allSatisfy({ $0.count > 1 }), Set(parts.map(\.last)).count == 1 {
    for index in parts.indices { parts[index].removeLast() }
  }
  return parts.map { $0.joined(separator: "/") }
}

extension RunComparison.Gain {
  /// In percentage points.
  fileprivate var text: String { String(format: "%+.1f ± %.1f", 100 * mean, 100 * margin) }
}

/// The per-question scores of the run's saved student; nil if unavailable.
private func savedCredits(
  of report: RunReport, in folder: String, set: String
) -> EvaluationCredits? {
  guard report.finished == true else { return nil }
  let iteration = report.student?.iteration ?? report.iterations.last?.index ?? 0
  return try? EvaluationCredits(runFolder: folder, set: set, iteration: iteration)
}

private func gain(
  from first: EvaluationCredits?, to second: EvaluationCredits?
) -> RunComparison.Gain? {
  guard let first, let second, first.questions == second.questions else { return nil }
  return pairedGain(first.credits, second.credits).map {
    RunComparison.Gain(mean: $0.mean, margin: $0.margin)
  }
}

/// As `pairedDifference`, but items without a difference do not make the margin 0: it is at least
/// that of Tango's score interval for them.
package func pairedGain(_ first: [Double?], _ second: [Double?]) -> (mean: Double, margin: Double)?
{
  let items = Double(zip(first, second).count { $0 != nil && $1 != nil })
  return pairedDifference(first, second).map {
    ($0.mean, max($0.margin, 3.8415 / (items + 3.8415)))
  }
}
