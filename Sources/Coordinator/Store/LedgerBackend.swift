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
  private let keeps: @Sendable (GenerationResult) -> Bool
  private let onFailure: (@Sendable (StoreError) -> Void)?
  private var hasFailed = false

  /// - Parameters:
  ///   - role: to whose total the costs are added.
  ///   - keeps: whether a result is worth reusing. Of another, only the cost is stored.
  ///   - onFailure: if given, it gets the ledger's first error, and requests go on without a
  ///     ledger.
  public init(
    _ backend: any Backend, as role: ModelRole, ledger: Ledger,
    keeps: @escaping @Sendable (GenerationResult) -> Bool = { _ in true },
    onFailure: (@Sendable (StoreError) -> Void)? = nil
  ) {
    (self.backend, self.role, self.ledger) = (backend, role, ledger)
    (self.keeps, self.onFailure) = (keeps, onFailure)
  }

  public var capacity: Int { get async { await backend.capacity } }

  /// - Throws: also `StoreError`, unless there is `onFailure`.
  public nonisolated func answer(_ request: GenerationRequest, images: [InputImage]) async throws
    -> Reply
  {
    let address = Digest(of: request)
    if let result = try await lookUp(address) { return Reply(.success(result)) }
    let reply = try await backend.answer(request, images: images)
    var kept = reply
    if case .success(let result) = reply.outcome, !keeps(result) {
      kept.outcome = .failure(.requestRefused("not a valid answer"))
    }
    unwritten.withLock { $0.append((address, role, kept)) }
    try await write()
    return reply
  }

  private func lookUp(_ address: Digest) throws -> GenerationResult? {
    let result = try use { try ledger.results(for: [address]) }?[address]
    if result == nil { misses += 1 } else { hits += 1 }
    return result
  }

  private func write() throws {
    let entries = unwritten.withLock { $0 }
    if entries.isEmpty { return }
    try use { try ledger.record(entries) }
    // Only now: after a failure, the other requests of this group have to fail too.
    unwritten.withLock { $0.removeFirst(entries.count) }
  }

  /// Returns nil if the ledger has been given up.
  private func use<Value>(_ access: () throws -> Value) throws -> Value? {
    if hasFailed { return nil }
    do { return try access() } catch let error as StoreError {
      guard let onFailure else { throw error }
      hasFailed = true
      onFailure(error)
      return nil
    }
  }
}
