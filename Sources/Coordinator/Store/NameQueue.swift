/// A sorted set of names in a temporary database, so that millions of them take no memory.
public final class NameQueue: Sendable {
  private let db: Database

  /// - Parameter path: of the database, which the caller deletes; it must not exist.
  public init(path: String) throws(StoreError) {
    db = try naming(path) {
      let db = try Database(path)
      // One transaction that is never committed: SQLite writes out the pages that exceed its cache.
      try db.execute(
        """
        PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF; PRAGMA cache_size = -2048;
        CREATE TABLE names (name BLOB PRIMARY KEY) WITHOUT ROWID; BEGIN
        """)
      return db
    }
  }

  public func insert(_ name: String) throws(StoreError) {
    _ = try naming(db.path) {
      try db.run("INSERT OR IGNORE INTO names VALUES (?)", [Array(name.utf8)])
    }
  }

  /// - Returns: whether it was there.
  public func remove(_ name: String) throws(StoreError) -> Bool {
    try naming(db.path) { try db.run("DELETE FROM names WHERE name = ?", [Array(name.utf8)]) > 0 }
  }

  public func sample(_ count: Int) throws(StoreError) -> [String] {
    try naming(db.path) {
      try db.rows("SELECT name FROM names ORDER BY random() LIMIT ?", [count]) {
        String(decoding: try $0.data(0), as: UTF8.self)
      }
    }
  }

  /// The next names in byte order; the first ones come after "".
  public func names(after last: String, count: Int) throws(StoreError) -> [String] {
    let sql = "SELECT name FROM names WHERE name > ? ORDER BY name LIMIT ?"
    return try naming(db.path) {
      try db.rows(sql, [Array(last.utf8), count]) {
        String(decoding: try $0.data(0), as: UTF8.self)
      }
    }
  }
}
