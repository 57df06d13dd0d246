public import ComdBlobStore
public import ComdMessages
import ComdPlatform
public import Foundation

/// The durable state of a run: everything in its folder that must survive a power failure.
///
/// - `run.sqlite`: SQLite in WAL mode with `synchronous = FULL`; a commit is one transaction and
///   one fsync.
/// - `blobs/`: large data, in files named by their SHA-256.
/// - `lock` and `lock.owner`: held while the store is open; one process at a time.
public final class RunStore: Sendable {
  public let folder: String
  public let blobs: BlobFolder
  public let uploads: Uploads
  let path: String
  private let format: DatabaseFormat
  /// The copy of the database that was made before opening has migrated it; nil if it has not.
  public let backupBeforeMigration: String?
  /// Nil if the store is closed or read-only.
  private let writer: Mutex<Database?>
  /// Nil unless the store is read-only.
  private let readOnly: ReadOnlyDatabase?
  /// Idle read connections; nil if the store is closed.
  private let readers = Mutex<[Database]?>([])
  private let lock: Mutex<FolderLock?>
  private let writeObserver = Mutex<(@Sendable () throws -> Void)?>(nil)
  /// Row IDs of workers whose rows are committed.
  private let workers = Mutex<[WorkerID: Int64]>([:])

  /// Opens or creates the folder. A run of an earlier version is migrated.
  ///
  /// - Throws: also if the run would overwrite the user's files.
  package init(folder: String, format: DatabaseFormat) throws(StoreError) {
    let path = folder + "/run.sqlite"
    try Self.checkFolder(folder, format: format)
    try naming(folder) {
      try claim(folder, marker: "run.sqlite", names: RunEntries.reserved)
    }
    let lock = try holding(folder)
    let opened = try openForWriting(path, folder: folder, format: format)
    writer = Mutex(opened.db)
    backupBeforeMigration = opened.backup
    readOnly = nil
    self.folder = folder
    self.path = path
    self.format = format
    self.lock = Mutex(lock)
    blobs = try naming(folder) { try BlobFolder(path: folder + "/blobs") }
    uploads = Uploads(into: blobs)
  }

  /// Opens a run read-only and without locking, even while a coordinator is using it. No file in
  /// its folder changes, not even if it is of an earlier version.
  ///
  /// - Throws: if there is no run, a newer version has written it, or another host is using it.
  package init(reading folder: String, format: DatabaseFormat) throws(StoreError) {
    let path = folder + "/run.sqlite"
    try RunEntries.requirePlainFiles(in: folder)
    try requireNoOwnerOnOtherHost(folder)
    readOnly = try naming(path) {
      let steps = try Database.reading(path) { try $0.migrations(to: format, in: folder) }
      return try ReadOnlyDatabase(path, needing: steps)
    }
    self.folder = folder
    self.path = path
    self.format = format
    backupBeforeMigration = nil
    writer = Mutex(nil)
    lock = Mutex(nil)
    blobs = BlobFolder(reading: folder + "/blobs")
    uploads = Uploads(into: blobs)
  }

  /// Checks the files and the format version of the run in a folder, if there is one, without
  /// creating or changing any file. Every command calls it before it touches a run's folder.
  ///
  /// - Returns: whether opening the run for writing will migrate it.
  /// - Throws: `StoreError.notPlainFile`, `newerFormat` or `unknownFormat`.
  @discardableResult
  package static func checkFolder(_ folder: String, format: DatabaseFormat) throws(StoreError)
    -> Bool
  {
    try RunEntries.requirePlainFiles(in: folder)
    // Another host's use, and whatever else is wrong, is reported when the database is opened.
    if FolderLease.ownerOnOtherHost(of: folder) != nil { return false }
    let version = (try? Database.reading(folder + "/run.sqlite") { try $0.formatVersion() }) ?? 0
    if version == 0 { return false }
    return try !format.steps(from: version, of: folder).isEmpty
  }

  deinit { close() }

  /// Closes the database and releases the folder's lock.
  public func close() {
    // The last connection to close checkpoints the WAL, if it has write access.
    readers.withLock { $0 = nil }
    writer.withLock { $0 = nil }
    lock.withLock { $0 = nil }
  }

  /// Reads one snapshot of the database, concurrently with other readers and the writer.
  package func read<Value>(_ body: (Database) throws -> Value) throws(StoreError) -> Value {
    let (isOpen, idle) = readers.withLock { ($0 != nil, $0?.popLast()) }
    guard isOpen else { throw .io(path: path, reason: "it is closed") }
    return try naming(path) {
      if let readOnly { return try readOnly.read(body) }
      let db = try idle ?? Database(path, isReadOnly: true)
      defer { readers.withLock { $0?.append(db) } }
      return try db.transaction("BEGIN") { try body(db) }
    }
  }

  /// Runs `body` on the single write connection.
  @discardableResult
  package func write<Value: Sendable>(_ body: (Database) throws -> Value) throws(StoreError)
    -> Value
  {
    try naming(path) {
      try writer.withLock { db in
        guard let db else { throw StoreError.io(path: path, reason: "it is not open for writing") }
        guard let observer = writeObserver.withLock({ $0 }) else { return try body(db) }
        let changesBefore = db.totalChanges
        let value = try body(db)
        if db.totalChanges != changesBefore { try observer() }
        return value
      }
    }
  }

  /// For tests: calls `observer` after each write that has changed a row. If it throws, so does the
  /// write, although it is durable, as if the process had been killed at that moment.
  func observeWrites(_ observer: (@Sendable () throws -> Void)?) {
    writeObserver.withLock { $0 = observer }
  }

  /// Applies all changes in one transaction; they are durable on return. Reapplying a change has no
  /// effect.
  ///
  /// - Parameters:
  ///   - history: history events, for reports.
  ///   - time: timestamp of leases, results and joins.
  /// - Precondition: an accepted report carries a result, a failed one a failure.
  public func commit(
    _ changes: [Change], history: [HistoryEvent] = [],
    at time: Date = Date()
  ) throws(StoreError) {
    if changes.isEmpty && history.isEmpty { return }
    let known = workers.withLock { $0 }
    let now = time.milliseconds
    let after = try write { db in
      try db.transaction {
        var writer = ChangeWriter(db: db, now: now, workers: known)
        for change in changes { try writer.write(change) }
        for event in history {
          try db.run(
            "INSERT INTO events (at, kind, subject, words) VALUES (?, ?, ?, ?)",
            [event.at.milliseconds, event.kind, event.subject, event.words])
        }
        return writer.workers
      }
    }
    if after.count > known.count { workers.withLock { $0 = after } }
  }

  /// Everything that the state machine needs to resume; in a new folder only the preparing phase.
  public func restore() throws(StoreError) -> RestoredRun {
    try read { try $0.restore() }
  }

  public func phase() throws(StoreError) -> RunPhase {
    try read { db in try db.phase() }
  }

  /// The training runs that have begun, in order.
  public func trainings() throws(StoreError) -> [RestoredTraining] {
    try read { db in try db.trainings() }
  }

  /// Imports the results of another run, so that equal requests are not generated again. This run
  /// must then use the same kernel set, because results depend on it.
  ///
  /// - Returns: the number of new results.
  /// - Throws: `StoreError.otherKernelSet` if this run already uses another kernel set.
  public func importResults(from other: String) throws(StoreError) -> Int {
    let source = try RunStore(reading: other, format: format)
    func copy(_ query: String, to table: String, in db: Database) throws {
      try source.read { theirs in
        _ = try theirs.rows(query) { fields in
          let values = try fields.values()
          let places = values.map { _ in "?" }.joined(separator: ", ")
          try naming(path) {
            _ = try db.run("INSERT OR IGNORE INTO \(table) VALUES (\(places))", values)
          }
        }
      }
    }
    return try write { db in
      try db.transaction {
        if let theirs = try source.read(commonKernelSet) {
          let own = try usedKernelSet(db)
          guard own == nil || own == theirs else {
            throw StoreError.otherKernelSet(folder: other, theirs: theirs, own: own ?? "")
          }
          try db.setFact(kernelSetFact, theirs)
        }
        // New answers have to come from the same models as the imported ones.
        try copy(
          "SELECT key, value FROM facts WHERE key GLOB '\(Ledger.reportedModelPrefix)*'",
          to: "facts", in: db)
        let before = db.totalChanges
        try copy(
          """
          SELECT address, at, \(resultColumns) FROM results
          WHERE prompt_tokens BETWEEN 0 AND \(UInt32.max)
          """, to: "results (address, at, \(resultColumns))", in: db)
        return db.totalChanges - before
      }
    }
  }

  /// Changes the list in one statement, because commits add faulty workers to it meanwhile.
  public func setRevoked(_ worker: String, _ isRevoked: Bool) throws(StoreError) {
    _ = try write { db in
      try db.run(
        """
        INSERT OR REPLACE INTO facts SELECT ?1, json_group_array(name) FROM (
          SELECT n.value AS name FROM facts f, json_each(f.value) n WHERE f.key = ?1 AND name <> ?2
          UNION SELECT ?2 WHERE ?3)
        """, [revokedWorkersFact, worker, isRevoked])
    }
  }

  /// The run's kernel set: that of imported results, otherwise that of most workers; nil until a
  /// result depends on it.
  public func kernelSet() throws(StoreError) -> String? {
    try read(usedKernelSet)
  }

  // The run's history, for reports and people.

  /// All events of a kind, oldest first.
  public func events(ofKind kind: String) throws(StoreError) -> [HistoryEvent] {
    let sql = "SELECT at, kind, subject, words FROM events WHERE kind = ? ORDER BY id"
    return try read { db in
      try db.rows(sql, [kind]) {
        try HistoryEvent(at: $0.date(0), kind: $0.text(1), subject: $0.text(2), words: $0.text(3))
      }
    }
  }

  /// The evidence against each worker that was revoked as faulty, by name.
  public func faultyWorkers() throws(StoreError) -> [String: String] {
    try read { db in
      let found = try db.rows(
        """
        SELECT subject, words FROM events WHERE kind = ? AND subject IN (
          SELECT j.value FROM facts f, json_each(f.value) j WHERE f.key = ?) ORDER BY id
        """, [HistoryEvent.faultyWorker, revokedWorkersFact]
      ) { (try $0.text(0), try $0.text(1)) }
      return Dictionary(found, uniquingKeysWith: { $1 })
    }
  }
}

extension RunStore {
  /// Has to be called before a run that has not finished writes `student` and `students`.
  public func claimStudentFolders() throws(StoreError) {
    try setFact(ownsStudentFoldersFact, "true")
  }
}

private let ownsStudentFoldersFact = "owns_student_folders"

/// The fact that holds the kernel set of imported results.
private let kernelSetFact = "kernel_set"

private func usedKernelSet(_ db: Database) throws -> String? {
  if let imported = try db.fact(kernelSetFact) { return imported }
  let isUsed = try db.count("SELECT EXISTS (SELECT 1 FROM results) OR EXISTS (SELECT 1 FROM steps)")
  return isUsed == 1 ? try commonKernelSet(db) : nil
}

/// The most common kernel set among workers; ties go to the earliest.
private func commonKernelSet(_ db: Database) throws -> String? {
  try db.rows(
    """
    SELECT kernel_set FROM workers WHERE kernel_set IS NOT NULL AND kernel_set != 'none'
    GROUP BY kernel_set ORDER BY count(DISTINCT name) DESC, min(id) LIMIT 1
    """, []
  ) { try $0.text(0) }.first
}

private func openForWriting(_ path: String, folder: String, format: DatabaseFormat)
  throws(StoreError)
  -> (db: Database, backup: String?)
{
  try naming(path) {
    let db = try Database(path)
    try db.execute("PRAGMA synchronous = FULL")
    if try db.isNew() {
      let version = "PRAGMA user_version = \(format.version)"
      try db.transaction { try db.execute(coordinatorTables + format.recipeTables + version) }
    }
    let isCurrent = try db.migrations(to: format, in: folder).isEmpty
    guard try db.rows("PRAGMA journal_mode = WAL", [], { try $0.text(0) }) == ["wal"] else {
      throw StoreError.io(path: path, reason: "SQLite cannot use WAL mode here; use a local disk")
    }
    let backup = isCurrent ? nil : try format.migrate(db, named: folder)
    // Until a run has written its students, a model there is the user's.
    if try db.phase() != .finished, try db.fact(ownsStudentFoldersFact) == nil {
      try requireFree(folder, ["student", "students"])
    }
    return (db, backup)
  }
}

extension Database {
  fileprivate func isNew() throws -> Bool { try count("SELECT count(*) FROM sqlite_master") == 0 }

  /// The steps to the present format.
  ///
  /// - Throws: if the database belongs to another program, or has a format that none starts at.
  fileprivate func migrations(to format: DatabaseFormat, in folder: String) throws -> [Migration] {
    if try isNew() { return [] }
    guard try count("SELECT 1 FROM sqlite_master WHERE name = 'facts'") == 1 else {
      throw BlobError.taken(path: path)
    }
    return try format.steps(from: formatVersion(), of: folder)
  }
}
