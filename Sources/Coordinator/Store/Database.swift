import CComdSQLite
import ComdMessages
import ComdPlatform
import Foundation

/// A connection to SQLite, which is closed with the last reference to it. A transaction belongs to
/// the connection, so `RunStore` gives each to one caller at a time.
@safe package final class Database: Sendable {
  let path: String
  /// SQLite serializes the calls.
  private nonisolated(unsafe) let connection: OpaquePointer?
  /// Idle prepared statements, keyed by their SQL.
  private let idle = Mutex<[String: Statement]>([:])
  /// Bounded, because dashboard searches keep producing new SQL.
  private static let idleMax = 200

  /// - Parameters:
  ///   - path: empty for a temporary database.
  ///   - parameter: one of SQLite's URI parameters, such as `immutable=1`.
  init(_ path: String, isReadOnly: Bool = false, parameter: String? = nil) throws {
    self.path = path
    var opened: OpaquePointer?
    let access = isReadOnly ? SQLITE_OPEN_READONLY : SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE
    // A name that begins with `file:` would be read as a URI.
    var name = path.hasPrefix("/") || path.isEmpty ? path : "./" + path
    if let parameter { name = URL(filePath: path).absoluteString + "?" + parameter }
    let status = unsafe sqlite3_open_v2(
      name, &opened, access | SQLITE_OPEN_URI | SQLITE_OPEN_FULLMUTEX, nil)
    unsafe connection = opened
    try check(status)
    // Other tools may lock the database for a moment, mostly before WAL mode is on.
    unsafe sqlite3_busy_timeout(connection, 5000)
    // A 64 MiB page cache keeps the results index in memory.
    try execute("PRAGMA cache_size = -65536")
  }

  /// A database whose file has no name, so that not even a kill leaves it behind.
  static func temporary() throws -> Database { try Database("") }

  deinit {
    idle.withLock { $0 = [:] }
    unsafe sqlite3_close_v2(connection)
  }

  package var lastInsertedRowID: Int64 { unsafe sqlite3_last_insert_rowid(connection) }

  /// How many rows this connection has inserted, changed or deleted.
  var totalChanges: Int { Int(unsafe sqlite3_total_changes(connection)) }

  /// Runs any number of statements.
  package func execute(_ sql: String) throws {
    try check(unsafe sqlite3_exec(connection, sql, nil, nil, nil))
  }

  /// Runs one statement; returns how many rows it changed.
  @discardableResult
  package func run(_ sql: String, _ values: SQLValues = []) throws -> Int {
    _ = try rows(sql, values) { _ in }
    return Int(unsafe sqlite3_changes(connection))
  }

  /// Runs a query and maps each row with `read`.
  package func rows<Value>(
    _ sql: String, _ values: SQLValues = [], _ read: (Fields) throws -> Value
  ) throws -> [Value] {
    let statement = try idle.withLock { $0.removeValue(forKey: sql) } ?? prepare(sql)
    let handle = unsafe statement.handle
    defer {
      unsafe sqlite3_reset(handle)
      idle.withLock { if $0.count < Self.idleMax { $0[sql] = statement } }
    }
    precondition(unsafe sqlite3_bind_parameter_count(handle) == values.count, sql)
    for (index, value) in zip((1 as CInt)..., values) {
      try check(statement.bind(value?.stored, at: index))
    }
    var found: [Value] = []
    while try check(unsafe sqlite3_step(handle)) == SQLITE_ROW {
      found.append(try read(unsafe Fields(statement: handle)))
    }
    return found
  }

  /// The count that a query returns; 0 if it returns none.
  package func count(_ sql: String, _ values: SQLValues = []) throws -> Int {
    try rows(sql, values) { try $0.optionalInteger(0, in: .counters) ?? 0 }.first ?? 0
  }

  /// Runs `body` in one atomic transaction.
  package func transaction<Value>(
    _ begin: String = "BEGIN IMMEDIATE", _ body: () throws -> Value
  ) throws -> Value {
    try run(begin)
    // After some errors SQLite has rolled back already.
    defer { if unsafe sqlite3_get_autocommit(connection) == 0 { try? execute("ROLLBACK") } }
    let value = try body()
    try run("COMMIT")
    return value
  }

  /// Copies all pages to an empty database in one step, because SQLite restarts an incremental
  /// backup whenever a coordinator writes.
  func copy(to target: Database) throws {
    guard let backup = unsafe sqlite3_backup_init(target.connection, "main", connection, "main")
    else { throw StoreError.io(path: target.path, reason: "SQLite cannot begin a copy") }
    let status = unsafe sqlite3_backup_step(backup, -1)
    try target.check(unsafe sqlite3_backup_finish(backup))
    try check(status)
  }

  private func prepare(_ sql: String) throws -> Statement {
    var handle: OpaquePointer?
    try check(unsafe sqlite3_prepare_v2(connection, sql, -1, &handle, nil))
    guard let handle = unsafe handle else { preconditionFailure("no statement: \(sql)") }
    return unsafe Statement(handle)
  }

  @discardableResult
  private func check(_ status: CInt) throws -> CInt {
    if status == SQLITE_OK || status == SQLITE_ROW || status == SQLITE_DONE { return status }
    throw DatabaseError(status: status, reason: unsafe String(cString: sqlite3_errmsg(connection)))
  }
}

/// `naming` converts it to a `StoreError`.
struct DatabaseError: Error {
  var status: CInt
  var reason: String
}

@safe private final class Statement: Sendable {
  nonisolated(unsafe) let handle: OpaquePointer

  init(_ handle: OpaquePointer) { unsafe self.handle = handle }
  deinit { unsafe sqlite3_finalize(handle) }

  func bind(_ value: StoredValue?, at index: CInt) -> CInt {
    // `SQLITE_TRANSIENT`: SQLite copies the bytes.
    let copy = unsafe unsafeBitCast(-1, to: sqlite3_destructor_type.self)
    return switch value {
    case nil: unsafe sqlite3_bind_null(handle, index)
    case .integer(let number): unsafe sqlite3_bind_int64(handle, index, number)
    case .real(let number): unsafe sqlite3_bind_double(handle, index, number)
    case .text(let text): unsafe sqlite3_bind_text(handle, index, text, -1, copy)
    case .blob([]): unsafe sqlite3_bind_zeroblob(handle, index, 0)
    case .blob(let all): unsafe sqlite3_bind_blob64(handle, index, all, UInt64(all.count), copy)
    }
  }
}

package enum StoredValue {
  case integer(Int64)
  case real(Double)
  case text(String)
  case blob([UInt8])
}

/// A value that can be bound to a `?` in a statement.
package protocol SQLValue { var stored: StoredValue { get } }
package typealias SQLValues = [(any SQLValue)?]

extension Int: SQLValue { package var stored: StoredValue { .integer(Int64(self)) } }
extension Int64: SQLValue { package var stored: StoredValue { .integer(self) } }
extension UInt64: SQLValue { package var stored: StoredValue { .integer(Int64(bitPattern: self)) } }
extension Bool: SQLValue { package var stored: StoredValue { .integer(self ? 1 : 0) } }
extension Double: SQLValue { package var stored: StoredValue { .real(self) } }
extension [UInt8]: SQLValue { package var stored: StoredValue { .blob(self) } }
extension Digest: SQLValue { package var stored: StoredValue { .blob(bytes) } }
extension String: SQLValue {
  /// SQLite's text ends at U+0000, so text that contains it becomes a blob.
  package var stored: StoredValue { utf8.contains(0) ? .blob(Array(utf8)) : .text(self) }
}
