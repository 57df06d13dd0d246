import BlobStore
public import Domain
import Executors
import Locks

/// A backend that is asked only for the answers that a ledger does not have. Each new reply is on
/// disk, with its cost, before it is returned.
public actor LedgerBackend: Backend {
  private let executor = ThreadExecutor(label: "ledger")
  public nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  public nonisolated let ledger: Ledger
  private let backend: any Backend
  private let role: ModelRole
  /// Replies that arrive during a write share the next one (group commit).
  private let unwritten = Mutex<[Ledger.Entry]>([])
  /// The number of requests that were answered from the ledger, and by the backend.
  public private(set) var (hits, misses) = (0, 0)

  /// - Parameter role: to whose total the costs are added.
  public init(_ backend: any Backend, as role: ModelRole, ledger: Ledger) {
    (self.backend, self.role, self.ledger) = (backend, role, ledger)
  }

  public var capacity: Int { get async { await backend.capacity } }

  /// - Throws: also `StoreError`.
  public nonisolated func answer(_ request: GenerationRequest, images: [InputImage]) async throws
    -> Reply
  {
    let address = Digest(of: request)
    if let result = try await lookUp(address) { return Reply(.success(result)) }
    let reply = try await backend.answer(request, images: images)
    unwritten.withLock { $0.append((address, role, reply)) }
    try await write()
    return reply
  }

  private func lookUp(_ address: Digest) throws -> GenerationResult? {
    let result = try ledger.results(for: [address])[address]
    if result == nil { misses += 1 } else { hits += 1 }
    return result
  }

  private func write() throws {
    let entries = unwritten.withLock { $0 }
    if entries.isEmpty { return }
    try ledger.record(entries)
    // Only now: after a failure, the other requests of this group have to fail too.
    unwritten.withLock { $0.removeFirst(entries.count) }
  }
}
