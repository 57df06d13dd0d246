public import ComdDomain

/// Takes back the unconfirmed results of a faulty worker, and all that may be derived from them.
///
/// Nothing tracks which value came from which result. Everything since the last finished training
/// run therefore counts as *derived*, and the recipe does it again. That is cheap, because the
/// other workers' results stay in the ledger. A job changes as follows:
///
/// | state before   | older job                   | derived job                               |
/// |----------------|-----------------------------|-------------------------------------------|
/// | open or leased | discarded                   | discarded                                 |
/// | done           | retracted, if its result is | discarded                                 |
/// | quarantined    | unchanged                   | discarded, unless it has failed elsewhere |
struct Retraction {
  private let worker: String
  private let db: Database

  /// - Parameter worker: the name of the faulty worker, which stands for all of its processes.
  init(of worker: String, in db: Database) {
    self.worker = worker
    self.db = db
  }

  /// - Precondition: a transaction is open.
  func perform() throws {
    try revokeWorker()
    guard try removeResultsFromLedger() > 0 else { return }
    try discardDerivedJobs()
    try markOlderJobs()
    try deleteDerivedRows()
    try voidUnfinishedTrainings()
    // The phase starts over, and the writes of the recipe that is still running are refused.
    try db.run("UPDATE run SET phase_start = \(nextJob), retractions = retractions + 1")
  }

  /// The rows in `workers` of the processes whose name is `?1`.
  private static let processes = "(SELECT id FROM workers WHERE name = ?1)"
  private static let isDerived = "job >= (SELECT derived_start FROM run)"

  /// Lists the worker as revoked, drops its results that wait for confirmation, and ends its
  /// leases.
  private func revokeWorker() throws {
    try db.run(
      """
      INSERT INTO facts VALUES ('\(revokedWorkersFact)', json_array(?1)) ON CONFLICT DO UPDATE
      SET value = json_insert(value, '$[#]', ?1)
      """, [worker])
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

  /// Makes the worker's results unreachable for requests, apart from those that another worker has
  /// confirmed. Their rows stay, because jobs refer to them: see `isInLedger`.
  ///
  /// - Returns: the number of these results.
  private func removeResultsFromLedger() throws -> Int {
    try db.run(
      """
      UPDATE results SET address = CAST(id AS BLOB)
      WHERE worker IN \(Self.processes) AND \(isInLedger) AND NOT EXISTS (
        SELECT 1 FROM duplicates d WHERE d.job = results.job
        AND d.comparison = \(code: .equal) AND d.worker NOT IN \(Self.processes))
      """, [worker])
  }

  /// The request of a derived job may contain a wrong result, so the recipe has to build it again.
  private func discardDerivedJobs() throws {
    // A request that has failed on another worker need not fail again. Its quarantine stays, but
    // holds only if the recipe still has the same request for that label.
    try db.run(
      """
      UPDATE job_states SET recheck = 1
      WHERE state = \(code: .quarantined) AND \(Self.isDerived) AND EXISTS (
        SELECT 1 FROM attempts a JOIN workers w ON w.id = a.reporter
        WHERE a.job = job_states.job AND a.outcome = \(code: .failure) AND w.name <> ?)
      """, [worker])
    let isKeptQuarantine = "state = \(code: .quarantined) AND recheck"
    try db.run(
      """
      UPDATE job_states SET state = \(code: .discarded), holder = NULL
      WHERE state IN (\(code: .open, .leased)) OR (\(Self.isDerived) AND NOT (\(isKeptQuarantine)))
      """)
  }

  /// An older job whose result has left the ledger has no result, until a recipe asks for it again.
  private func markOlderJobs() throws {
    let hasLostResult = """
      state = \(code: .done) AND NOT \(Self.isDerived)
      AND result IN (SELECT id FROM results WHERE NOT \(isInLedger))
      """
    // Asking again replaces these jobs, so their number is kept as a fact.
    try db.run(
      """
      INSERT INTO facts
      SELECT ?1 || jobs.array, count(*) FROM job_states JOIN jobs ON jobs.id = job
      WHERE \(hasLostResult) GROUP BY jobs.array
      ON CONFLICT DO UPDATE SET value = value + excluded.value
      """, [retractedCountPrefix])
    try db.run("UPDATE job_states SET state = \(code: .retracted) WHERE \(hasLostResult)")
  }

  /// Deletes the recipe's decisions and records.
  private func deleteDerivedRows() throws {
    for table in derivedTables {
      try db.run("DELETE FROM \(table) WHERE after_training = \(finishedTrainings)")
    }
  }

  /// The row of a void training run stays, so that its attempt numbers are never used again.
  private func voidUnfinishedTrainings() throws {
    let unfinished = try db.rows("SELECT iteration FROM trainings WHERE export_model IS NULL") {
      TrainingID(iteration: try $0.integer(0, in: .iterations))
    }
    for training in unfinished {
      try db.detachCheckpoints(of: training)
      try db.run("DELETE FROM steps WHERE training = ?", [training.iteration])
      try db.run("UPDATE trainings SET void = 1 WHERE iteration = ?", [training.iteration])
    }
  }
}

extension RunStore {
  /// How many results of an array were retracted only after a training run had finished, which may
  /// have learned from them. They count even if they have been computed again since.
  public func resultsRetractedAfterTraining(of array: JobArray) throws(StoreError) -> Int {
    try fact(retractedCountPrefix + array.name).flatMap { Int($0) } ?? 0
  }
}

/// The start of the facts that count the retracted results of each job array.
private let retractedCountPrefix = "retracted_results_"

/// Holds for a row of `results` that is not retracted. A retraction replaces the address by the
/// digits of the row's ID, which are unique, and too short to be the digest of any request.
let isInLedger = "(length(address) = 32)"

/// The key of the fact that lists this run's revoked workers as a JSON array of names.
public let revokedWorkersFact = "revoked_workers"
