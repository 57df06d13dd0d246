import ComdMessages
import ComdPlatform

/// Collects a role's entries for a ledger, so that all that arrive during one write share the next
/// one, and its fsync (group commit).
final class LedgerQueue: Sendable {
  private let ledger: Ledger
  private let role: ModelRole
  private let limit: Ledger.Limit
  private let unwritten = Mutex<[Ledger.Entry]>([])

  init(for ledger: Ledger, role: ModelRole, limit: @escaping Ledger.Limit) {
    self.ledger = ledger
    self.role = role
    self.limit = limit
  }

  /// Does not wait for a write that is in progress.
  func append(_ entry: Ledger.Entry) {
    unwritten.withLock { $0.append(entry) }
  }

  /// Writes all entries in one transaction.
  ///
  /// If that fails, the reservations among them are refused and dropped: their requests will not be
  /// sent, so they must never be charged. What has been paid for waits for the next write.
  ///
  /// - Precondition: no other call of this method is in progress.
  func flush() throws {
    // A copy, because ThreadSanitizer cannot track the release of shared storage.
    let batch = unwritten.withLock { $0.map { $0 } }
    if batch.isEmpty { return }
    do {
      try ledger.record(batch, as: role, within: limit)
    } catch {
      var paid: [Ledger.Entry] = []
      for entry in batch {
        switch entry {
        case .reserve(let reservation): reservation.refuse(because: error)
        case .settle, .result: paid.append(entry)
        }
      }
      unwritten.withLock { $0.replaceSubrange(..<batch.count, with: paid) }
      throw error
    }
    unwritten.withLock { $0.removeFirst(batch.count) }
  }
}
