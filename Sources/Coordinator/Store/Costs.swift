public import ComdMessages
import ComdWire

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
