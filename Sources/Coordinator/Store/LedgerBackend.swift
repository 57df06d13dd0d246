import BlobStore
public import Domain
import Executors
import Locks

/// A backend that is asked only for the answers that a ledger does not have.
///
/// An endpoint's request is counted on disk before it is sent, and its answer is there before it is
/// returned. Equal requests that overlap in time share one answer.
public actor LedgerBackend: Backend {
  private let executor = ThreadExecutor(label: "ledger")
  public nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  /// How long a cancelled request may still take: its answer is paid for anyway.
  private static let grace = Duration.seconds(10)

  public nonisolated let ledger: Ledger
  private let backend: any Backend
  private let role: ModelRole
  private let limit: Ledger.Limit
  /// Entries that arrive during a write share the next one (group commit).
  private let unwritten = Mutex<[Ledger.Entry]>([])
  private var open: [Digest: (call: Call, task: Task<Reply, any Error>)] = [:]
  /// The number of requests that were answered from the ledger, and by the backend.
  public private(set) var (hits, misses) = (0, 0)

  /// - Parameter role: to whose total the costs are added.
  public init(
    _ backend: any Backend, as role: ModelRole, ledger: Ledger,
    limit: @escaping Ledger.Limit = { _ in }
  ) {
    (self.backend, self.role, self.ledger, self.limit) = (backend, role, ledger, limit)
  }

  public var capacity: Int { get async { await backend.capacity } }

  /// - Throws: also `StoreError`, or the error of the limit.
  public func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    let address = Digest(of: request)
    while let (call, task) = open[address], !call.join() { _ = await task.result }
    if open[address] == nil {
      if let result = try ledger.results(for: [address])[address] {
        hits += 1
        return Reply(.success(result))
      }
      try Task.checkCancellation()
      misses += 1
    }
    let (call, task) = open[address] ?? start(request, images, at: address)
    return try await withTaskCancellationHandler {
      try await task.value
    } onCancel: {
      guard let isInFlight = call.leave() else { return }
      if !isInFlight { return task.cancel() }
      Task {
        try? await Task.sleep(for: Self.grace)
        task.cancel()
      }
    }
  }

  /// Counts the requests that `probe` sends outside of any answer.
  public func counting<Value: Sendable>(_ probe: @Sendable () async throws -> Value) async throws
    -> Value
  {
    defer { try? write() }
    return try await $requestMeter.withValue(Call(self, Digest(hashing: [])), operation: probe)
  }

  private func start(_ request: GenerationRequest, _ images: [InputImage], at address: Digest) -> (
    call: Call, task: Task<Reply, any Error>
  ) {
    let call = Call(self, address)
    let task = Task.detached { [self] in
      let reply: Result<Reply, any Error>
      do {
        reply = .success(
          try await $requestMeter.withValue(call) {
            try await backend.answer(request, images: images)
          })
      } catch {
        reply = .failure(error)
      }
      if case .success(let result)? = try? reply.get().outcome {
        enqueue(.result(address, result, isBilled: call.state.withLock { $0.isBilled }))
      }
      try await close(address)
      return try reply.get()
    }
    open[address] = (call, task)
    return (call, task)
  }

  private func close(_ address: Digest) throws {
    open[address] = nil
    try write()
  }

  private nonisolated func enqueue(_ entry: Ledger.Entry) {
    unwritten.withLock { $0.append(entry) }
  }

  private func write() throws {
    // A copy, because ThreadSanitizer cannot track the release of shared storage.
    let entries = unwritten.withLock { $0.map { $0 } }
    if entries.isEmpty { return }
    do {
      try ledger.record(entries, as: role, within: limit)
    } catch {
      // These requests will not be sent, so a later write must not charge them. What has been paid
      // for waits for that write.
      var paid: [Ledger.Entry] = []
      for entry in entries {
        if case .reserve(let onRefusal) = entry { onRefusal(error) } else { paid.append(entry) }
      }
      unwritten.withLock { $0.replaceSubrange(..<entries.count, with: paid) }
      throw error
    }
    unwritten.withLock { $0.removeFirst(entries.count) }
  }

  /// The requests for one answer, and the callers that wait for it.
  private final class Call: RequestMeter {
    let state = Mutex((callers: 1, inFlight: 0, isBilled: false))
    private let owner: LedgerBackend
    private let address: Digest

    init(_ owner: LedgerBackend, _ address: Digest) {
      (self.owner, self.address) = (owner, address)
    }

    /// Fails once all callers have left.
    func join() -> Bool {
      state.withLock {
        $0.callers += $0.callers.signum()
        return $0.callers > 0
      }
    }

    /// - Returns: for the last caller, whether a request is in flight.
    func leave() -> Bool? {
      state.withLock {
        $0.callers -= 1
        return $0.callers == 0 ? $0.inFlight > 0 : nil
      }
    }

    func reserve() async throws {
      try state.withLock {
        if $0.callers == 0 { throw CancellationError() }
        $0.inFlight += 1
      }
      let refusal = Mutex<(any Error)?>(nil)
      owner.enqueue(.reserve { error in refusal.withLock { $0 = error } })
      // A write that had this entry and failed has refused it. Any other failure is not about it.
      try? await owner.write()
      if let error = refusal.withLock({ $0 }) {
        state.withLock { $0.inFlight -= 1 }
        throw error
      }
      if Task.isCancelled {
        settle(TokenUsage())
        throw CancellationError()
      }
    }

    func settle(_ usage: TokenUsage) {
      state.withLock { ($0.inFlight, $0.isBilled) = ($0.inFlight - 1, true) }
      owner.enqueue(.settle(address, usage))
    }
  }
}
