public import ComdDomain
import Foundation
import ComdWireFormat

// A run's time breakdown by phase, from the costs that workers report with results and votes.

extension ChangeWriter {
  /// Adds the cost of an attempt to the phase in which its result arrives.
  func add(_ cost: WorkCost, of job: JobID) throws {
    let sql = "SELECT \(labelColumns) FROM jobs j WHERE j.id = ?"
    guard let array = try db.rows(sql, [job.number], { try $0.label(from: 0).array }).first
    else { return }
    let key: SQLValues = [try db.phase().name, array.name]
    var sum = cost
    _ = try db.rows("SELECT cost FROM costs WHERE phase = ? AND array = ?", key) {
      sum += try $0.decoded(0, decodeWorkCost)
    }
    try db.run(
      "INSERT OR REPLACE INTO costs VALUES (?, ?, 0, ?, ?)",
      key + [array.role.rawValue, encode(sum)])
  }

  func keep(_ cost: WorkCost, _ training: TrainingID, attempt: UInt64) throws {
    try db.run(
      "INSERT OR IGNORE INTO costs VALUES (?, 'training steps', ?, ?, ?)",
      [training.name, attempt, ModelRole.student.rawValue, encode(cost)])
  }
}

extension RunStore {
  /// What workers have spent on an array's jobs, in all phases.
  public func cost(of array: JobArray) throws(StoreError) -> WorkCost {
    try read { db in
      try db.rows("SELECT cost FROM costs WHERE array = ?", [array.name]) {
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
    _ = try rows("SELECT phase, role, cost FROM costs") { fields in
      let phase = try fields.text(0)
      let role = try fields.text(1)
      costs[phase, default: [:]][role, default: WorkCost()] += try fields.decoded(2, decodeWorkCost)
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
