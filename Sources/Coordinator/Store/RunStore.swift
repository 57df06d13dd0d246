public import Domain
public import Foundation
import GRDB
public import Hashing
import Synchronization

/// The durable state of a run: everything in its folder that must survive a power failure.
///
/// - `run.sqlite`: SQLite in WAL mode with `synchronous = FULL`; a commit is one transaction and
///   one fsync.
/// - `blobs/`: large data, in files named by their SHA-256.
/// - `lock`: held while the store is open; one process at a time.
public final class RunStore: Sendable {
  public let folder: String
  public let blobs: BlobFolder
  public let uploads: Uploads
  let path: String
  let pool: DatabasePool
  private let lock: Mutex<FolderLock?>
  /// Row IDs of workers whose rows are committed.
  private let workers = Mutex<[WorkerID: Int64]>([:])

  /// Opens or creates the folder.
  ///
  /// - Throws: also when files that the run would replace belong to the user.
  public init(folder: String) throws(StoreError) {
    let path = folder + "/run.sqlite"
    try naming(folder) {
      try claim(folder, marker: "run.sqlite", names: runFileNames + processFileNames)
    }
    let lock = try holding(folder)
    let pool = try naming(path) { try openDatabase(path, folder: folder) }
    try naming(path) {
      // The run writes its students at its end: until then, a model there is the user's.
      if try pool.read({ try RunReader(db: $0).phase() }) != .finished {
        try requireFree(folder, ["student", "students"])
      }
    }
    self.folder = folder
    self.path = path
    self.pool = pool
    self.lock = Mutex(lock)
    blobs = try naming(folder) { try BlobFolder(path: folder + "/blobs") }
    uploads = Uploads(into: blobs)
  }

  /// Applies all changes in one transaction; they are durable on return. A change that was applied
  /// before does nothing.
  ///
  /// - Parameters:
  ///   - history: what reports show of the run's past.
  ///   - journal: the events that have caused the changes.
  ///   - time: timestamp of leases, results and joins.
  /// - Precondition: an accepted report carries a result, a failed one a failure.
  public func commit(
    _ changes: [Change], history: [HistoryEvent] = [], journal: JournalBatch? = nil,
    at time: Date = Date()
  ) throws(StoreError) {
    if changes.isEmpty && history.isEmpty && journal == nil { return }
    let known = workers.withLock { $0 }
    let now = time.milliseconds
    let after = try naming(path) {
      try pool.write { db in
        var writer = ChangeWriter(db: db, now: now, workers: known)
        for change in changes { try writer.write(change) }
        for event in history { try insert(event, db) }
        try journal?.insert(into: db, at: now)
        return writer.workers
      }
    }
    if after.count > known.count { workers.withLock { $0 = after } }
  }

  /// Everything that the state machine needs to resume; in a new folder only the preparing phase.
  ///
  /// Two threads read in separate snapshots, so nothing may be committed meanwhile.
  public func restore() throws(StoreError) -> RestoredRun {
    try naming(path) {
      let pool = pool
      let instructions = Mutex(Result<([Instruction], [Int]), any Error>.success(([], [])))
      let run = Mutex(Result<RestoredRun, any Error>.success(RestoredRun()))
      DispatchQueue.concurrentPerform(iterations: 2) { part in
        if part == 0 {
          let read = Result { try pool.read { db in try RunReader(db: db).instructions() } }
          instructions.withLock { $0 = read }
        } else {
          let read = Result { try pool.read { db in try RunReader(db: db).restoreButPool() } }
          run.withLock { $0 = read }
        }
      }
      var restored = try run.withLock { try $0.get() }
      (restored.instructions, restored.tuningIteration) = try instructions.withLock {
        try $0.get()
      }
      return restored
    }
  }

  /// The tuning pool of `iteration` with the teacher's answers, without unanswered instructions.
  public func tuningPool(iteration: Int) throws(StoreError) -> [StoredAnswer] {
    try naming(path) {
      try pool.read { db in try RunReader(db: db).tuningPool(iteration: iteration) }
    }
  }

  /// A subject's answers to an evaluation set, by item.
  public func answers(
    of subject: EvaluationSubject, set: Int, iteration: Int
  ) throws(StoreError) -> [Int: String] {
    try naming(path) {
      try pool.read { db in
        let found = try rows(
          db,
          """
          SELECT j.item, r.text
          FROM jobs j JOIN job_states s ON s.job = j.id JOIN results r ON r.id = s.result
          WHERE j.iteration = ? AND j.subject = ? AND j.eval_set = ? AND s.state = 2
          """, [iteration, subject.rawValue, set]
        ) { (try $0.integer(0, in: .counts), try $0.text(1)) }
        return Dictionary(found, uniquingKeysWith: { first, _ in first })
      }
    }
  }

  /// The answers judged in an iteration, with the scores in both orders.
  public func judged(iteration: Int) throws(StoreError) -> [JudgedAnswers] {
    try naming(path) {
      try pool.read { db in try RunReader(db: db).judged(iteration: iteration) }
    }
  }

  /// Computes all numbers from the tables.
  public func reportFacts() throws(StoreError) -> ReportFacts {
    try naming(path) { try pool.read { db in try RunReader(db: db).reportFacts() } }
  }

  /// The result of a job, if it has one.
  public func acceptedResult(of job: JobID) throws(StoreError) -> AcceptedResult? {
    try naming(path) { try pool.read { db in try RunReader(db: db).acceptedResult(of: job) } }
  }

  public func phase() throws(StoreError) -> RunPhase {
    try naming(path) { try pool.read { db in try RunReader(db: db).phase() } }
  }

  /// The trainings that have begun, in order.
  public func trainings() throws(StoreError) -> [RestoredTraining] {
    try naming(path) { try pool.read { db in try RunReader(db: db).trainings() } }
  }

  /// The accepted result of a request, whichever job it came from.
  public func result(for address: Digest) throws(StoreError) -> GenerationResult? {
    try results(for: [address])[address]
  }

  /// The accepted results of these requests; unknown ones are left out.
  public func results(
    for addresses: [Digest]
  ) throws(StoreError) -> [Digest: GenerationResult] {
    try naming(path) {
      try pool.read { db in
        let sql = "SELECT stop, prompt_tokens, text, tokens FROM results WHERE address = ?"
        var found: [Digest: GenerationResult] = [:]
        for address in addresses {
          found[address] = try rows(db, sql, [address.data]) { try $0.result(from: 0) }.first
        }
        return found
      }
    }
  }

  /// Imports the results of another run, so that equal requests are not generated again. This run
  /// must then use the same kernel set, because results depend on it.
  ///
  /// - Returns: how many were new.
  /// - Throws: `StoreError.otherKernelSet` if this run already uses another kernel set.
  public func importResults(from other: String) throws(StoreError) -> Int {
    let source = URL(filePath: other + "/run.sqlite")
    return try naming(source.path) {
      try pool.writeWithoutTransaction { db in
        try db.execute(
          sql: "ATTACH DATABASE ? AS other", arguments: [source.absoluteString + "?mode=ro"])
        defer { try? db.execute(sql: "DETACH DATABASE other") }
        if let theirs = try commonKernelSet(db, of: "other") {
          let own = try usedKernelSet(db)
          guard own == nil || own == theirs else {
            throw StoreError.otherKernelSet(folder: other, theirs: theirs, own: own ?? "")
          }
          try write(fact: kernelSetFact, theirs, db)
        }
        try db.execute(
          sql: """
            INSERT OR IGNORE INTO results (address, at, stop, prompt_tokens, text, tokens)
            SELECT address, at, stop, prompt_tokens, text, tokens FROM other.results
            WHERE length(address) = 32
            """)
        return db.changesCount
      }
    }
  }

  /// Stores results that no job of this run has brought. Known ones stay.
  ///
  /// - Returns: how many were new.
  public func keep(_ results: [Digest: GenerationResult]) throws(StoreError) -> Int {
    try naming(path) {
      try pool.write { db in
        let now = Int64(Date.now.timeIntervalSince1970 * 1000)
        let before = try count(db, "SELECT count(*) FROM results")
        for (address, result) in results.sorted(by: { $0.key < $1.key }) {
          try db.execute(
            sql: """
              INSERT OR IGNORE INTO results (address, at, stop, prompt_tokens, text, tokens)
              VALUES (?, ?, ?, ?, ?, ?)
              """,
            arguments: [
              address.data, now, result.stop.code, result.promptTokens,
              column(result.text), Data(),
            ])
        }
        return (try count(db, "SELECT count(*) FROM results")) - before
      }
    }
  }

  // Facts: short texts by name, like the digest of the settings.

  public func setFact(_ key: String, _ value: String) throws(StoreError) {
    try naming(path) { try pool.write { db in try write(fact: key, value, db) } }
  }

  public func fact(_ key: String) throws(StoreError) -> String? {
    try naming(path) { try pool.read { db in try RunReader(db: db).fact(key) } }
  }

  /// The run's kernel set: that of imported results, otherwise that of most workers; nil until a
  /// result depends on it.
  public func kernelSet() throws(StoreError) -> String? {
    try naming(path) { try pool.read(usedKernelSet) }
  }

  // The run's history, for reports and people.

  /// Stores events in a separate transaction. Passing them to `commit` is cheaper.
  public func record(_ events: [HistoryEvent]) throws(StoreError) {
    try commit([], history: events)
  }

  /// Events after the one with this number, oldest first.
  public func events(
    after number: Int64, limit: Int
  ) throws(StoreError) -> [HistoryEntry] {
    try naming(path) {
      try pool.read { db in
        try rows(
          db, "SELECT id, at, kind, subject, words FROM events WHERE id > ? ORDER BY id LIMIT ?",
          [number, limit]
        ) { fields in
          HistoryEntry(
            number: try fields.ordinal(0),
            event: HistoryEvent(
              at: try fields.date(1), kind: try fields.text(2),
              subject: try fields.text(3), words: try fields.text(4)))
        }
      }
    }
  }

  /// What was found about workers that are left out because they computed wrongly, by name.
  public func wrongWorkers() throws(StoreError) -> [String: String] {
    try naming(path) {
      try pool.read { db in
        let found = try rows(
          db,
          """
          SELECT subject, words FROM events WHERE kind = ? AND subject IN (
            SELECT j.value FROM facts f, json_each(f.value) j WHERE f.key = ?) ORDER BY id
          """, [HistoryEvent.wrongWorker, revokedWorkersFact]
        ) { (try $0.text(0), try $0.text(1)) }
        return Dictionary(found, uniquingKeysWith: { $1 })
      }
    }
  }

  /// Closes the database and releases the folder's lock.
  public func close() throws(StoreError) {
    try naming(path) { try pool.close() }
    lock.withLock { $0 = nil }
  }
}

/// The fact that holds the kernel set of imported results.
private let kernelSetFact = "kernel_set"

private func usedKernelSet(_ db: Database) throws -> String? {
  if let imported = try RunReader(db: db).fact(kernelSetFact) { return imported }
  let isUsed = try Bool.fetchOne(
    db, sql: "SELECT EXISTS (SELECT 1 FROM results) OR EXISTS (SELECT 1 FROM steps)")
  return isUsed == true ? try commonKernelSet(db, of: "main") : nil
}

/// That of most workers, and of equals the first.
///
/// - Parameter schema: SQLite's name for the database: `main`, or that of an attached one.
private func commonKernelSet(_ db: Database, of schema: String) throws -> String? {
  try rows(
    db,
    """
    SELECT kernel_set FROM \(schema).workers WHERE kernel_set IS NOT NULL AND kernel_set != 'none'
    GROUP BY kernel_set ORDER BY count(DISTINCT name) DESC, min(id) LIMIT 1
    """, []
  ) { try $0.text(0) }.first
}

private func write(fact key: String, _ value: String, _ db: Database) throws {
  try db.cachedStatement(sql: "INSERT OR REPLACE INTO facts VALUES (?, ?)")
    .execute(arguments: [column(key), column(value)])
}

private func insert(_ event: HistoryEvent, _ db: Database) throws {
  try db.cachedStatement(
    sql: "INSERT INTO events (at, kind, subject, words) VALUES (?, ?, ?, ?)"
  ).execute(arguments: [
    event.at.milliseconds, column(event.kind), column(event.subject), column(event.words),
  ])
}

/// Waits up to 5 s while other SQLite tools lock the database, mostly before WAL mode is on.
var storeConfiguration: Configuration {
  var configuration = Configuration()
  configuration.busyMode = .timeout(5)
  return configuration
}

private func openDatabase(_ path: String, folder: String) throws -> DatabasePool {
  var configuration = storeConfiguration
  configuration.prepareDatabase { db in
    // Another program's database may have this name, too. A new one has no tables, or the first.
    let tables =
      try Int.fetchOne(
        db, sql: "SELECT count(*) FROM sqlite_master WHERE tbl_name != 'grdb_migrations'") ?? 0
    guard try tables == 0 || db.tableExists("facts") else { throw BlobError.taken(path: path) }
    // 64 MiB of pages, so that the index of the results stays in memory.
    try db.execute(sql: "PRAGMA cache_size = -65536")
  }
  let pool = try DatabasePool(path: path, configuration: configuration)
  try pool.writeWithoutTransaction { db in
    // GRDB sets NORMAL, which may lose the latest transactions in a power failure.
    try db.execute(sql: "PRAGMA synchronous = FULL")
  }
  let migrator = migrations()
  if try pool.read({ db in try migrator.hasBeenSuperseded(db) }) {
    throw StoreError.otherVersion(folder: folder)
  }
  try migrator.migrate(pool)
  return pool
}
