public import ComdMessages

/// The latest job that a recipe has submitted under a label.
public struct StoredJob: Hashable, Sendable {
  public enum State: Hashable, Sendable {
    case unfinished
    case done(GenerationResult)
    case quarantined
  }

  public var id: JobID
  public var address: Digest
  public var state: State
}

// How a recipe finds its requests and their results again, by `JobArray` and index.
extension RunStore {
  /// The number of an array's jobs, whether they were computed or found in the ledger.
  package func jobCount(of array: JobArray, upToIndex last: Int = .max) throws(StoreError) -> Int {
    try read { try $0.jobCount(of: array, upToIndex: last) }
  }

  /// The job of each label, in the same order; nil where there is none, or it was discarded.
  public func jobs(labeled labels: [JobLabel]) throws(StoreError) -> [StoredJob?] {
    let sql = """
      SELECT j.id, j.address, s.state, \(resultColumns)
      FROM jobs j CROSS JOIN job_states s ON s.job = j.id LEFT JOIN results r ON r.id = s.result
      WHERE j.array = ? AND j.item = ? AND s.state <> \(code: .discarded)
      ORDER BY j.id DESC LIMIT 1
      """
    return try read { db in
      try labels.map { try db.rows(sql, [$0.array.name, $0.index], storedJob).first }
    }
  }

  /// The indices whose job has a result or was quarantined.
  public func endedIndices(of array: JobArray) throws(StoreError) -> Set<Int> {
    try indices(of: array, where: "s.state IN (\(code: .done, .quarantined))")
  }

  /// The indices whose job was quarantined.
  public func quarantinedIndices(of array: JobArray) throws(StoreError) -> Set<Int> {
    try indices(of: array, where: "s.state = \(code: .quarantined)")
  }

  /// The results of an array's jobs, by index.
  public func results(of array: JobArray) throws(StoreError) -> [Int: GenerationResult] {
    try read { db in
      var results: [Int: GenerationResult] = [:]
      _ = try db.rows(
        """
        SELECT j.item, \(resultColumns) FROM \(jobsWithResults)
        WHERE j.array = ? AND s.state = \(code: .done) ORDER BY j.item, j.id
        """, [array.name]
      ) { results[try $0.integer(0, in: .jobIndices)] = try $0.result(from: 1) }
      return results
    }
  }

  /// The result of one job; nil if it has none.
  public func result(of label: JobLabel) throws(StoreError) -> GenerationResult? {
    try read { try $0.result(of: label) }
  }

  /// Discards jobs whose labels now stand for other requests. An unfinished one may still be
  /// computed, but its outcome is then not that of its label.
  public func discard(_ jobs: [JobID]) throws(StoreError) {
    if jobs.isEmpty { return }
    try write { db in
      try db.transaction {
        for job in jobs { try db.run(JobTransition.discard, [job.number]) }
      }
    }
  }

  private func indices(of array: JobArray, where condition: String) throws(StoreError) -> Set<Int> {
    let sql = """
      SELECT j.item FROM jobs j CROSS JOIN job_states s ON s.job = j.id
      WHERE j.array = ? AND \(condition)
      """
    return try read { db in
      try Set(db.rows(sql, [array.name]) { try $0.integer(0, in: .jobIndices) })
    }
  }
}

/// `CROSS JOIN` makes SQLite start from the index of the labels.
package let jobsWithResults =
  "jobs j CROSS JOIN job_states s ON s.job = j.id CROSS JOIN results r ON r.id = s.result"

private func storedJob(_ fields: Fields) throws -> StoredJob {
  let state: StoredJob.State =
    switch JobStateCode(rawValue: try fields.integer(2, in: .counts)) {
    case .open, .leased: .unfinished
    case .done: .done(try fields.result(from: 3))
    case .quarantined: .quarantined
    case .discarded, nil: throw fields.damaged(2)
    }
  return try StoredJob(id: JobID(fields.ordinal(0)), address: fields.digest(1), state: state)
}

extension Database {
  package func result(of label: JobLabel) throws -> GenerationResult? {
    try rows(Self.resultOfLabel, [label.array.name, label.index]) { try $0.result(from: 0) }.first
  }

  private static let resultOfLabel = """
    SELECT \(resultColumns) FROM \(jobsWithResults)
    WHERE j.array = ? AND j.item = ? AND s.state = \(code: .done) ORDER BY j.id DESC LIMIT 1
    """

  /// The number of an array's jobs, apart from discarded ones.
  package func jobCount(of array: JobArray, upToIndex last: Int = .max) throws -> Int {
    try count(
      """
      SELECT count(DISTINCT j.item) FROM jobs j CROSS JOIN job_states s ON s.job = j.id
      WHERE j.array = ? AND j.item <= ? AND s.state <> \(code: .discarded)
      """, [array.name, last])
  }
}
