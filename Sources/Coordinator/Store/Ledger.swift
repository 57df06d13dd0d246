import ComdBlobStore
public import ComdMessages
import ComdPlatform
import Foundation

/// Keeps answers and what they cost, so that an answer that has arrived is not paid for again.
///
/// The key of an answer is its *address*, `Digest(of: request)`: the SHA-256 of the model's
/// identity, the prompt, the contents of its images, the sampling parameters, the seed and the
/// format of the answer. Paths and URLs are not part of it. A deliberate second attempt, such as a
/// judge's, has the next seed, and so its own address.
///
/// A run's ledger is part of its database, so that the scheduler finds an answer from a preview or
/// another run, and ends a job in the transaction that stores its result. Commands
/// without a run keep the same tables in a file of their own, which processes may share.
public struct Ledger: Sendable {
  /// What a role's endpoint has been sent in all.
  public struct Total: Hashable, Sendable {
    /// The requests that have led to a result; `usage` also has retries and failures.
    public var answers = 0
    public var usage = TokenUsage()

    public init() {}
  }

  /// Throws unless an endpoint may be sent a request. The totals include that request.
  public typealias Limit = @Sendable ([ModelRole: Total]) throws -> Void

  /// The wish to send one request. Whichever write contains it decides on it, and leaves the reason
  /// here if the request must not be sent: it exceeds the limit, or could not be counted.
  final class Reservation: Sendable {
    private let reason = Mutex<(any Error)?>(nil)

    var refusal: (any Error)? { reason.withLock { $0 } }

    func refuse(because error: any Error) { reason.withLock { $0 = error } }
  }

  enum Entry: Sendable {
    /// A request is about to be sent.
    case reserve(Reservation)
    /// A reserved request has ended.
    case settle(Digest, TokenUsage)
    case result(Digest, GenerationResult, isBilled: Bool)
  }

  /// `charges` has a row for each request to an endpoint that has ended, so that a user can check a
  /// bill. `totals` has their sums, and the requests that are in flight, or were when a process was
  /// killed. `refusals` has the parameters that an endpoint does not take.
  static let tables = """
    CREATE TABLE results (
      id INTEGER PRIMARY KEY, address BLOB NOT NULL UNIQUE, job INTEGER, attempt INTEGER,
      worker INTEGER, at INTEGER NOT NULL, stop INTEGER NOT NULL, prompt_tokens INTEGER NOT NULL,
      text TEXT NOT NULL, tokens BLOB NOT NULL, probabilities BLOB);

    CREATE TABLE charges (
      address BLOB NOT NULL, role TEXT NOT NULL, at INTEGER NOT NULL, requests INTEGER NOT NULL,
      prompt_tokens INTEGER NOT NULL, reply_tokens INTEGER NOT NULL, uncounted INTEGER NOT NULL);

    CREATE TABLE totals (
      role TEXT PRIMARY KEY, answers INTEGER NOT NULL, requests INTEGER NOT NULL,
      prompt_tokens INTEGER NOT NULL, reply_tokens INTEGER NOT NULL, uncounted INTEGER NOT NULL,
      max_prompt_tokens INTEGER NOT NULL, max_reply_tokens INTEGER NOT NULL) WITHOUT ROWID;

    CREATE TABLE refusals (
      endpoint BLOB NOT NULL, parameter TEXT NOT NULL, PRIMARY KEY (endpoint, parameter));
    """

  /// A run's database has this table among its own.
  private static let factsTable = "CREATE TABLE facts (key TEXT PRIMARY KEY, value TEXT NOT NULL);"

  /// SQLite's `application_id` ("cmdl") of a ledger's own file.
  private static let applicationID = 0x636d_646c

  private enum Storage {
    case run(RunStore)
    case file(Connection)
  }

  private final class Connection: Sendable {
    let db: Mutex<Database>
    init(_ db: Database) { self.db = Mutex(db) }
  }

  public let path: String
  private let storage: Storage

  fileprivate init(_ store: RunStore) {
    path = store.path
    storage = .run(store)
  }

  /// Opens, migrates or creates a ledger of no run. Only its owner can read a new one.
  ///
  /// - Throws: also if the file has other content, which is left as it is.
  public init(file path: String) throws(StoreError) {
    let db = try naming(path) {
      try makeFolder(URL(filePath: path).deletingLastPathComponent().path)
      // Without blocking: the name may be that of a pipe.
      let descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0o600)
      guard descriptor >= 0 else {
        throw StoreError.io(path: path, reason: String(cString: strerror(errno)))
      }
      var status = stat()
      fstat(descriptor, &status)
      // Before SQLite opens it: closing any descriptor of a file releases the process's locks.
      close(descriptor)
      guard status.st_mode & S_IFMT == S_IFREG else { throw BlobError.taken(path: path) }
      // It keeps the default rollback journal, which also works on network file systems.
      let db = try Database(path)
      try db.transaction {
        if try db.count("SELECT count(*) FROM sqlite_master") == 0 {
          try db.execute(
            Self.tables + Self.factsTable + "PRAGMA application_id = \(Self.applicationID);"
              + "PRAGMA user_version = \(DatabaseFormat.ledger.version)")
        }
        guard try db.count("PRAGMA application_id") == Self.applicationID else {
          throw BlobError.taken(path: path)
        }
      }
      try DatabaseFormat.ledger.migrate(db, named: path)
      return db
    }
    self.path = path
    storage = .file(Connection(db))
  }

  /// The results with these addresses; unknown ones are omitted.
  public func results(for addresses: [Digest]) throws(StoreError) -> [Digest: GenerationResult] {
    try read { db in
      let sql = "SELECT \(resultColumns) FROM results WHERE address = ?"
      var found: [Digest: GenerationResult] = [:]
      for address in addresses {
        found[address] = try db.rows(sql, [address]) { try $0.result(from: 0) }.first
      }
      return found
    }
  }

  /// Those of these addresses that have a result.
  public func known(_ addresses: [Digest]) throws(StoreError) -> Set<Digest> {
    try read { db in
      try Set(
        addresses.filter { try db.count("SELECT 1 FROM results WHERE address = ?", [$0]) > 0 })
    }
  }

  /// Stores results that a recipe has computed from other results. They replace imported ones,
  /// whose inputs may have come from a faulty worker.
  public func keep(derived results: [(address: Digest, result: GenerationResult)])
    throws(StoreError)
  {
    let sql = """
      INSERT INTO results (address, at, \(resultColumns)) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
      ON CONFLICT (address) DO UPDATE SET (\(resultColumns)) = (?3, ?4, ?5, ?6, ?7)
      WHERE worker IS NULL AND (\(resultColumns)) IS NOT (?3, ?4, ?5, ?6, ?7)
      """
    let now = Date.now.milliseconds
    try write { db in
      for (address, result) in results { try db.run(sql, [address, now] + result.columns) }
    }
  }

  /// Stores an answer that has cost nothing. An address keeps its first result.
  public func keep(_ result: GenerationResult, at address: Digest) throws(StoreError) {
    try record([.result(address, result, isBilled: false)], as: .teacher) { _ in }
  }

  /// A role is absent until its endpoint has been sent a request.
  public func totals() throws(StoreError) -> [ModelRole: Total] { try read { try $0.totals() } }

  /// The parameters that an endpoint has refused, in its client's words.
  public func refusals(of endpoint: Digest) throws(StoreError) -> Set<String> {
    let sql = "SELECT parameter FROM refusals WHERE endpoint = ? LIMIT 100"
    return try read { db in try Set(db.rows(sql, [endpoint]) { try $0.text(0) }) }
  }

  public func keep(refusal parameter: String, of endpoint: Digest) throws(StoreError) {
    try write {
      _ = try $0.run("INSERT OR IGNORE INTO refusals VALUES (?, ?)", [endpoint, parameter])
    }
  }

  /// The start of the facts that say which model the replies of each endpoint have named.
  public static let reportedModelPrefix = "reported_model_"

  /// A text that commands keep with the answers. In a run, these are the run's facts.
  public func fact(_ key: String) throws(StoreError) -> String? { try read { try $0.fact(key) } }

  public func setFact(_ key: String, _ value: String) throws(StoreError) {
    try write { try $0.setFact(key, value) }
  }

  /// Writes one transaction, which is durable on return. An address keeps its first result.
  func record(_ entries: [Entry], as role: ModelRole, within limit: Limit) throws(StoreError) {
    try write { db in
      let before = try db.totals()
      let now = Date.now.milliseconds
      var total = before[role] ?? Total()
      for entry in entries {
        switch entry {
        case .reserve(let reservation):
          var more = total
          more.usage += .unreported
          do {
            try limit(before.merging([role: more]) { $1 })
            total = more
          } catch {
            reservation.refuse(because: error)
          }
        case .settle(let address, let usage):
          total.usage.release()
          total.usage += usage
          if usage == TokenUsage() { continue }
          try db.run(
            "INSERT INTO charges VALUES (?, ?, ?, ?, ?, ?, ?)",
            [address, role.rawValue, now] + usage.columns)
        case .result(let address, let result, let isBilled):
          total.answers += isBilled ? 1 : 0
          try db.run(
            """
            INSERT OR IGNORE INTO results (address, at, \(resultColumns))
            VALUES (?, ?, ?, ?, ?, ?, ?)
            """, [address, now] + result.columns)
        }
      }
      if total == before[role] ?? Total() { return }
      try db.run(
        "INSERT OR REPLACE INTO totals VALUES (?, ?, ?, ?, ?, ?, ?, ?)",
        [role.rawValue, total.answers] + total.usage.columns
          + [total.usage.promptTokensMost, total.usage.replyTokensMost])
    }
  }

  private func read<Value: Sendable>(_ body: (Database) throws -> Value) throws(StoreError) -> Value
  {
    switch storage {
    case .run(let store): try store.read(body)
    case .file(let connection): try naming(path) { try connection.db.withLock { try body($0) } }
    }
  }

  private func write(_ body: (Database) throws -> Void) throws(StoreError) {
    switch storage {
    case .run(let store): try store.write { db in try db.transaction { try body(db) } }
    case .file: try read { db in try db.transaction { try body(db) } }
    }
  }
}

extension RunStore {
  public var ledger: Ledger { Ledger(self) }

  /// Takes an answer back out of the ledger, unless it is the result of a job.
  ///
  /// - Returns: whether it was removed.
  public func removeUnusedResult(at address: Digest) throws(StoreError) -> Bool {
    let sql = """
      DELETE FROM results WHERE address = ?
      AND NOT EXISTS (SELECT 1 FROM job_states WHERE result = results.id)
      """
    return try write { try $0.run(sql, [address]) > 0 }
  }
}

extension TokenUsage {
  fileprivate var columns: SQLValues { [requests, promptTokens, replyTokens, uncounted] }
}

extension Database {
  fileprivate func totals() throws -> [ModelRole: Ledger.Total] {
    let found = try rows("SELECT * FROM totals") { fields in
      guard let role = ModelRole(rawValue: try fields.text(0)) else { throw fields.damaged(0) }
      let sums = try (1...7).map { try fields.integer($0, in: 0...1 << 60) }
      var total = Ledger.Total()
      total.answers = sums[0]
      total.usage = TokenUsage(
        requests: sums[1], promptTokens: sums[2], replyTokens: sums[3], uncounted: sums[4],
        most: (sums[5], sums[6]))
      return (role, total)
    }
    return Dictionary(found, uniquingKeysWith: { first, _ in first })
  }
}
