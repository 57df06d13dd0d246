import Domain
public import Foundation

/// A journal row: the events since the previous row. It is written in the same transaction as their
/// effects, so the journal is always consistent with the rest of the store.
public struct JournalBatch: Sendable {
  /// Whether this is the first batch since a coordinator started.
  public var isStart: Bool
  /// The records, encoded and compressed by the `Journal` module.
  public var records: [UInt8]

  public init(isStart: Bool, records: [UInt8]) { (self.isStart, self.records) = (isStart, records) }

  /// Its size in the database.
  public var bytes: Int { records.count + Self.rowBytes }
  /// Per-row overhead: the other columns and SQLite's bookkeeping.
  private static let rowBytes = 24

  func insert(into db: Database, at milliseconds: Int64) throws {
    try db.run(
      """
      INSERT INTO journal (at, is_start, records, total_bytes) VALUES (?, ?, ?, ? + (\(totalBytes)))
      """, [milliseconds, isStart, records, bytes])
  }
}

/// Each row stores the running total, so that a restart need not read gigabytes.
private let totalBytes =
  "SELECT coalesce((SELECT total_bytes FROM journal ORDER BY id DESC LIMIT 1), 0)"

extension RunStore {
  /// The sum of `JournalBatch.bytes`.
  public func journalBytes() throws(StoreError) -> Int {
    try read { db in try db.rows(totalBytes) { try $0.integer(0, in: .bytes) }[0] }
  }

  /// The last batch's number and timestamp, and the number of the last start batch; nil if the
  /// journal is empty. Batches are numbered from 1.
  public func journalEnd() throws(StoreError) -> (batch: Int, start: Int, at: Date)? {
    try read { db in
      try db.rows(
        """
        SELECT id, (SELECT max(id) FROM journal WHERE is_start), at FROM journal
        ORDER BY id DESC LIMIT 1
        """
      ) { (try $0.integer(0, in: .ordinals), try $0.integer(1, in: .ordinals), try $0.date(2)) }
      .first
    }
  }

  public func journalBatch(_ number: Int) throws(StoreError) -> JournalBatch? {
    try read { db in
      try db.rows("SELECT is_start, records FROM journal WHERE id = ?", [number]) {
        JournalBatch(isStart: try $0.flag(0), records: try $0.data(1))
      }.first
    }
  }
}
