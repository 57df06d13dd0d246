import ComdBlobStore
import ComdMessages
import Foundation

/// One step from an older format of a database to the next.
///
/// A step describes two fixed formats, so it spells out their names instead of using today's.
package struct Migration: Sendable {
  let from: Int
  let to: Int
  /// The changes without which the database cannot be read. A command that only reads makes them in
  /// a temporary copy, so they must not rely on any step's `forWriters`.
  var forReaders: (@Sendable (Database) throws -> Void)?
  /// The remaining changes. They may read the files in the database's folder, and add blobs.
  var forWriters: (@Sendable (Database, _ folder: String) throws -> Void)?

  package init(
    from: Int, to: Int, forReaders: (@Sendable (Database) throws -> Void)? = nil,
    forWriters: (@Sendable (Database, _ folder: String) throws -> Void)? = nil
  ) {
    self.from = from
    self.to = to
    self.forReaders = forReaders
    self.forWriters = forWriters
  }
}

/// The formats that a kind of database has had. Its version is SQLite's `user_version`.
package struct DatabaseFormat: Sendable {
  let version: Int
  /// Ordered, and without a gap up to `version`.
  let migrations: [Migration]
  /// SQL that creates the tables which a run has besides the coordinator's.
  let recipeTables: String

  package init(version: Int, recipeTables: String = "", migrations: [Migration]) {
    self.version = version
    self.recipeTables = recipeTables
    self.migrations = migrations
  }

  /// The temporary database of a coordinator that only serves predictions.
  package static let withoutRecipe = DatabaseFormat(version: 1, migrations: [])

  /// A ledger that belongs to no run, such as a fallback's.
  static let ledger = DatabaseFormat(version: 3, migrations: [])

  /// The steps that a database of this version needs.
  ///
  /// - Parameter name: what the user calls the database, for errors.
  func steps(from stored: Int, of name: String) throws(StoreError) -> [Migration] {
    if stored == version { return [] }
    if stored > version { throw .newerFormat(path: name) }
    guard let first = migrations.firstIndex(where: { $0.from == stored }) else {
      throw .unknownFormat(path: name, format: stored)
    }
    return Array(migrations[first...])
  }

  /// Brings a database to the present format in one transaction, after copying it.
  ///
  /// - Returns: the path of the copy; nil if the database already had the present format.
  @discardableResult
  func migrate(_ db: Database, named name: String) throws -> String? {
    try db.transaction {
      let stored = try db.formatVersion()
      let steps = try steps(from: stored, of: name)
      if steps.isEmpty { return nil }
      let folder = URL(filePath: db.path).deletingLastPathComponent().path
      let backup = db.path + ".v\(stored).bak"
      try copy(db.path, to: backup, in: folder)
      for step in steps {
        try step.forReaders?(db)
        try step.forWriters?(db, folder)
      }
      try db.execute("PRAGMA user_version = \(version)")
      return backup
    }
  }

  /// The copy gets its name only once it is complete.
  private func copy(_ path: String, to backup: String, in folder: String) throws {
    let partial = backup + ".partial"
    for leftover in [partial, partial + "-journal"] { unlink(leftover) }
    defer { unlink(partial) }
    try naming(backup) {
      // It has the teacher's answers, which only the owner may read.
      _ = FileManager.default.createFile(
        atPath: partial, contents: nil, attributes: [.posixPermissions: 0o600])
      try Database(path, isReadOnly: true).copy(to: Database(partial))
      guard rename(partial, backup) == 0 else {
        throw StoreError.io(path: backup, reason: String(cString: strerror(errno)))
      }
      try synchronizeFolder(folder)
    }
  }
}

extension Database {
  func formatVersion() throws -> Int { try count("PRAGMA user_version") }
}
