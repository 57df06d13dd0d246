import ComdMessages
import ComdSharedSteps
import ComdStore
import Foundation

/// A run's token and time breakdown by model and kind of phase, summed over all iterations.
struct CostTables {
  private struct Phase {
    var name: String
    var workerSeconds = 0.0
    var models: [String: WorkCost] = [:]
  }

  private var phases: [Phase] = []

  init(_ costs: [RunReport.PhaseCost]) {
    for cost in costs {
      let name = String(phaseTitle(cost.phase).prefix { $0 != " " })
      let known = phases.firstIndex { $0.name == name }
      if known == nil { phases.append(Phase(name: name)) }
      let place = known ?? phases.count - 1
      phases[place].workerSeconds += cost.workerSeconds
      for (role, more) in cost.models { phases[place].models[role, default: WorkCost()] += more }
    }
  }

  /// Input tokens, output tokens and images, with their cache hit rates.
  var tokens: Table {
    func share(_ part: Int, of whole: Int) -> String { shareText(Double(part), of: Double(whole)) }
    let rows = rows { _, cost, _ in
      [
        "\(cost.tokensRead)", share(cost.tokensCached, of: cost.tokensRead),
        "\(cost.tokensWritten)", "\(cost.images)", share(cost.imagesCached, of: cost.images),
      ]
    }
    return (
      ["phase", "model", "input tokens", "cached", "output tokens", "images", "cached"], rows
    )
  }

  /// Seconds summed over all workers. A phase's waiting time is in its last row.
  var seconds: Table {
    let rows = rows { phase, cost, isLast in
      let waiting = phase.models.values.reduce(phase.workerSeconds) { $0 - $1.seconds }
      let times = [
        cost.prefillSeconds, cost.decodeSeconds, cost.headSeconds, cost.towerSeconds,
        cost.trainingSeconds, cost.exchangeSeconds, isLast ? waiting : 0,
      ]
      return times.map { $0 > 0 ? String(format: "%.1f", $0) : "–" }
        + [shareText(cost.operations, of: cost.peakOperations)]
    }
    let kinds = ["prefill", "decode", "head", "vision", "training", "all-reduce", "waiting"]
    return (["seconds", "model"] + kinds + ["of peak FLOP/s"], rows)
  }

  /// Workers may report a part that exceeds its whole.
  private func shareText(_ part: Double, of whole: Double) -> String {
    percent(whole > 0 ? min(1, part / whole) : nil)
  }

  private func rows(_ cells: (Phase, WorkCost, _ isLast: Bool) -> [String]) -> [[String]] {
    phases.flatMap { phase in
      // Sorted in execution order: the student before the judge.
      let models = phase.models.sorted { $0.key > $1.key }
      return models.map { role, cost in
        [phase.name, role] + cells(phase, cost, role == models.last?.key)
      }
    }
  }
}
