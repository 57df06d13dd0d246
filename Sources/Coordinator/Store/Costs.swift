public import Domain
import Foundation
import WireFormat

// A run's time breakdown by phase, from the costs that workers report with results and votes.

extension ChangeWriter {
  /// Adds the cost of an attempt to the phase in which its result arrives.
  func add(_ cost: WorkCost, of job: JobID) throws {
    let sql = "SELECT j.id, \(purposeColumns) FROM jobs j WHERE j.id = ?"
    guard let purpose = try db.rows(sql, [job.number], { try $0.purpose() }).first else { return }
    let (phase, iteration) = try db.phase().numbers
    let epoch = if case .features(_, let encoder, _) = purpose { encoder } else { 0 }
    let key: SQLValues = [phase, iteration, purpose.role.rawValue, epoch]
    var sum = cost
    _ = try db.rows(
      "SELECT cost FROM costs WHERE phase = ? AND iteration = ? AND role = ? AND epoch = ?", key
    ) { sum += try $0.decoded(0, decodeWorkCost) }
    try db.run("INSERT OR REPLACE INTO costs VALUES (?, ?, ?, ?, ?)", key + [encode(sum)])
  }

  func keep(_ cost: WorkCost, _ training: TrainingID, attempt: UInt64) throws {
    let phase: RunPhase =
      training == .pretraining ? .pretraining : .fineTuning(iteration: training.iteration)
    try db.run(
      "INSERT OR IGNORE INTO costs VALUES (?, ?, ?, ?, ?)",
      [phase.numbers.phase, training.iteration, ModelRole.student.rawValue, attempt, encode(cost)])
  }
}

extension RunStore {
  /// The cost of all features that an encoder has computed in this run, by its index.
  public func featureCost(of encoder: Int) throws(StoreError) -> WorkCost {
    let phase = RunPhase.probing(iteration: 1).numbers.phase
    return try read { db in
      try db.rows("SELECT cost FROM costs WHERE phase = ? AND epoch = ?", [phase, encoder]) {
        try $0.decoded(0, decodeWorkCost)
      }
    }.reduce(into: WorkCost(), +=)
  }
}

extension Database {
  /// The phases with compute costs, ordered by their first start.
  ///
  /// - Parameter begun: all phase starts, in order. A phase may start more than once.
  func costs(_ begun: [RunReport.Phase], now: Date) throws -> [RunReport.PhaseCost] {
    var costs: [String: [String: WorkCost]] = [:]
    _ = try rows("SELECT phase, iteration, role, cost FROM costs") { fields in
      let phase = try fields.phase(from: 0)
      costs[phase.name, default: [:]][try fields.text(2), default: WorkCost()] +=
        try fields.decoded(3, decodeWorkCost)
    }
    var phases: [RunReport.PhaseCost] = []
    for (phase, end) in zip(begun, begun.dropFirst().map(\.began) + [now]) {
      guard let models = costs[phase.name] else { continue }
      let place = phases.firstIndex { $0.phase == phase.name } ?? phases.count
      if place == phases.count { phases.append(.init(phase: phase.name, models: models)) }
      phases[place].workerSeconds += try workerSeconds(from: phase.began, to: end)
    }
    return phases
  }

  /// Total time that compute workers were connected during an interval.
  private func workerSeconds(from start: Date, to end: Date) throws -> Double {
    try rows(
      """
      SELECT total(max(0, min(coalesce(left, ?2), ?2) - max(joined, ?1))) / 1000 FROM workers
      WHERE kernel_set <> 'none'
      """, [start.milliseconds, end.milliseconds]
    ) { try $0.real(0) }.first ?? 0
  }
}
