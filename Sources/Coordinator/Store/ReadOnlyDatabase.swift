import ComdBlobStore
import Foundation

/// A run's database for a command that only reads, and that leaves the run's folder byte for byte
/// as it is. A coordinator may start or stop at any time.
final class ReadOnlyDatabase: Sendable {
  private let path: String
  /// A migrated temporary copy; nil if the file's own format can be read.
  private let copy: Database?

  /// - Parameter steps: the migrations that the file would need.
  init(_ path: String, needing steps: [Migration]) throws {
    self.path = path
    let changes = steps.compactMap(\.forReaders)
    guard !changes.isEmpty else {
      copy = nil
      return
    }
    let temporary = try Database.temporary()
    try Database.reading(path) { try $0.copy(to: temporary) }
    try temporary.transaction { for change in changes { try change(temporary) } }
    copy = temporary
  }

  func read<Value>(_ body: (Database) throws -> Value) throws -> Value {
    if let copy { return try body(copy) }
    return try Database.reading(path, body)
  }
}

extension Database {
  private static let readAttemptsMax = 5

  /// Reads one snapshot of a database in WAL mode, without creating or changing a file.
  ///
  /// An ordinary read-only connection would create the WAL and its index, or repair the index that
  /// a killed process has left.
  ///
  /// - Parameter body: is called again if a writer has come or gone meanwhile.
  static func reading<Value>(_ path: String, _ body: (Database) throws -> Value) throws -> Value {
    for _ in 0..<readAttemptsMax {
      let before = Files(of: path)
      let result = Result {
        let db = try Database(path, isReadOnly: true, parameter: before.parameter)
        return try db.transaction("BEGIN") { try body(db) }
      }
      // Without the WAL's index there are no locks, so a checkpoint could have torn the snapshot.
      if before.hasIndex, case .success(let value) = result { return value }
      if Files(of: path) == before { return try result.get() }
    }
    throw StoreError.locked(folder: path, holder: nil)
  }

  /// The state of a database's files.
  private struct Files: Equatable {
    /// A kill may leave only the header, on which SQLite retries for ten seconds, and then fails.
    private static let logHeaderBytes: Int64 = 32

    let hasIndex: Bool
    let hasLog: Bool
    let modified: Date?

    init(of path: String) {
      let files = FileManager.default
      hasLog = fileSize(path + "-wal") ?? 0 > Self.logHeaderBytes
      hasIndex = hasLog && files.fileExists(atPath: path + "-shm")
      modified = try? files.attributesOfItem(atPath: path)[.modificationDate] as? Date
    }

    /// A WAL that was copied without its index can only be read by making a new index.
    var parameter: String? { hasIndex ? "readonly_shm=1" : hasLog ? nil : "immutable=1" }
  }
}
