/// Excludes a faulty worker, and removes its unverified results from the ledger.
///
/// Nothing tracks which value came from which result. If the recipe may have read one of these
/// results, or a finished training run has unverified gradients from the worker, the whole run is
/// *tainted*, and never continues. Otherwise the recipe asks for the removed results again.
struct Exclusion {
  private let worker: String
  private let db: Database

  /// - Parameter worker: the name of the faulty worker, which stands for all of its processes.
  init(of worker: String, in db: Database) {
    self.worker = worker
    self.db = db
  }

  /// - Precondition: a transaction is open.
  func perform() throws {
    try addWorker(toList: revokedWorkersFact)
    if try isWorkUsed() { try addWorker(toList: taintedByFact) }
    try endWorkInProgress()
    try removeUnverifiedResults()
  }

  /// The rows in `workers` of the processes whose name is `?1`.
  private static let processes = "(SELECT id FROM workers WHERE name = ?1)"

  /// The rows in `results` that only the worker whose name is `?1` has computed.
  private static let unverifiedResults = """
    (SELECT id FROM results WHERE worker IN \(processes) AND NOT EXISTS (
      SELECT 1 FROM duplicates d WHERE d.job = results.job
      AND d.comparison = \(code: .equal) AND d.worker NOT IN \(processes)))
    """

  private func addWorker(toList fact: String) throws {
    try db.run(
      """
      INSERT INTO facts VALUES (?1, json_array(?2)) ON CONFLICT DO UPDATE
      SET value = json_insert(value, '$[#]', ?2)
      """, [fact, worker])
  }

  private func isWorkUsed() throws -> Bool {
    try db.count(
      """
      SELECT EXISTS (SELECT 1 FROM workers WHERE name = ?1 AND gradients_used) OR EXISTS (
        SELECT 1 FROM job_states
        WHERE job <= (SELECT last_used_job FROM run) AND result IN \(Self.unverifiedResults))
      """, [worker]) == 1
  }

  /// Drops the worker's results that wait for confirmation, and ends its leases.
  private func endWorkInProgress() throws {
    try db.run(
      """
      DELETE FROM duplicates WHERE comparison = \(code: .pending) AND worker IN \(Self.processes)
      """, [worker])
    try db.run(
      """
      UPDATE job_states SET state = \(code: .open), holder = NULL
      WHERE state = \(code: .leased) AND holder IN \(Self.processes)
      """, [worker])
  }

  /// Also discards the jobs that have ended with these results.
  private func removeUnverifiedResults() throws {
    try db.run(
      """
      UPDATE job_states SET state = \(code: .discarded), result = NULL
      WHERE result IN \(Self.unverifiedResults)
      """, [worker])
    try db.run("DELETE FROM results WHERE id IN \(Self.unverifiedResults)", [worker])
  }
}

extension RunStore {
  /// The faulty workers whose unverified work the run has used. If there are any, it cannot resume.
  public func taintingWorkers() throws(StoreError) -> [String] {
    try read { try $0.taintingWorkers() }
  }
}

extension Database {
  func taintingWorkers() throws -> [String] { try value(taintedByFact) ?? [] }
}

private let taintedByFact = "tainted_by"

/// The key of the fact that lists this run's revoked workers as a JSON array of names.
public let revokedWorkersFact = "revoked_workers"
