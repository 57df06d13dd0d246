import ComdBlobStore
public import ComdMessages
import ComdPlatform

/// A backend that is asked only for the answers that a ledger does not have.
///
/// A missing answer is fetched in four steps, of which a local model needs only the second and the
/// last. An endpoint repeats the first three for each retry.
///
/// 1. *Reserve.* The request is counted on disk, unless it would exceed the limit.
/// 2. *Send.* The wrapped backend answers it.
/// 3. *Settle.* What it has cost replaces the reservation.
/// 4. *Store.* The answer is written to disk, and only then returned.
///
/// Equal requests that overlap in time share one fetch, which is cancelled only when all of their
/// callers are.
public actor LedgerBackend: Backend {
  private let executor = ThreadExecutor(label: "ledger")
  public nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  /// An answer that is on its way.
  private struct Fetch {
    let meter: Meter
    let task: Task<Reply, any Error>
  }

  /// How long a cancelled request may still take: its answer is paid for anyway.
  private static let grace = Duration.seconds(10)

  public nonisolated let ledger: Ledger
  private let backend: any Backend
  /// Any thread appends to it, but only this actor flushes it.
  private nonisolated let queue: LedgerQueue
  /// By the address of their request.
  private var fetches: [Digest: Fetch] = [:]
  /// The number of requests that were answered from the ledger.
  public private(set) var hits = 0
  /// The number of requests that were passed on to the backend.
  public private(set) var misses = 0

  /// - Parameter role: to whose total the costs are added.
  public init(
    _ backend: any Backend, as role: ModelRole, ledger: Ledger,
    limit: @escaping Ledger.Limit = { _ in }
  ) {
    self.backend = backend
    self.ledger = ledger
    queue = LedgerQueue(for: ledger, role: role, limit: limit)
  }

  public var capacity: Int { get async { await backend.capacity } }

  /// - Throws: also `StoreError`, or the error of the limit.
  public func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    let address = Digest(of: request)
    while let fetch = fetches[address] {
      if fetch.meter.join() { return try await reply(of: fetch) }
      // All of its callers have left, so it is being cancelled. It may still store its answer, and
      // another caller may start the next fetch before this one continues.
      _ = await fetch.task.result
    }
    if let result = try ledger.results(for: [address])[address] {
      hits += 1
      return Reply(.success(result))
    }
    try Task.checkCancellation()
    misses += 1
    return try await reply(of: startFetch(request, images, at: address))
  }

  /// Counts the requests that `check` sends outside of any answer.
  public func counting<Value: Sendable>(_ check: @Sendable () async throws -> Value) async throws
    -> Value
  {
    defer { try? flush() }
    let meter = Meter(of: self, address: Digest(hashing: []))
    return try await $requestMeter.withValue(meter, operation: check)
  }

  /// The task is detached, because it belongs to none of its callers.
  private func startFetch(_ request: GenerationRequest, _ images: [InputImage], at address: Digest)
    -> Fetch
  {
    let meter = Meter(of: self, address: address)
    let task = Task.detached { [self] in
      let reply: Reply
      do {
        reply = try await $requestMeter.withValue(meter) {
          try await backend.answer(request, images: images)
        }
      } catch {
        try await endFetch(at: address)
        throw error
      }
      if case .success(let result) = reply.outcome {
        queue.append(.result(address, result, isBilled: meter.isBilled))
      }
      try await endFetch(at: address)
      return reply
    }
    let fetch = Fetch(meter: meter, task: task)
    fetches[address] = fetch
    return fetch
  }

  /// Waits for a fetch that the caller has started or joined.
  private func reply(of fetch: Fetch) async throws -> Reply {
    try await withTaskCancellationHandler {
      try await fetch.task.value
    } onCancel: {
      switch fetch.meter.leave() {
      case .othersWait: break
      case .nothingInFlight: fetch.task.cancel()
      case .requestInFlight:
        Task {
          try? await Task.sleep(for: Self.grace)
          fetch.task.cancel()
        }
      }
    }
  }

  /// This does not suspend, so an equal request finds either the fetch or its stored answer.
  private func endFetch(at address: Digest) throws {
    fetches[address] = nil
    try flush()
  }

  private func flush() throws { try queue.flush() }
}

extension LedgerBackend {
  /// Counts the requests of one fetch, and the callers that wait for it. One lock covers both, so
  /// that no request starts after the last caller has left.
  private final class Meter: RequestMeter {
    /// What a caller leaves behind.
    enum Departure {
      case othersWait
      case nothingInFlight
      case requestInFlight
    }

    private struct State {
      var callers = 1
      var requestsInFlight = 0
      var isBilled = false
    }

    private let state = Mutex(State())
    private let owner: LedgerBackend
    private let address: Digest

    init(of owner: LedgerBackend, address: Digest) {
      self.owner = owner
      self.address = address
    }

    /// Whether a request has been counted, which that of a local model never is.
    var isBilled: Bool { state.withLock { $0.isBilled } }

    /// Adds a caller.
    ///
    /// - Returns: false if it is too late, because all callers have left.
    func join() -> Bool {
      state.withLock { state in
        guard state.callers > 0 else { return false }
        state.callers += 1
        return true
      }
    }

    /// Removes a caller that was cancelled.
    func leave() -> Departure {
      state.withLock { state in
        state.callers -= 1
        if state.callers > 0 { return .othersWait }
        return state.requestsInFlight > 0 ? .requestInFlight : .nothingInFlight
      }
    }

    func reserve() async throws {
      try state.withLock { state in
        guard state.callers > 0 else { throw CancellationError() }
        state.requestsInFlight += 1
      }
      let reservation = Ledger.Reservation()
      owner.queue.append(.reserve(reservation))
      // This write or an earlier one decides on the reservation, and refuses it if it fails. Any
      // other failure is not about this request.
      try? await owner.flush()
      if let refusal = reservation.refusal {
        state.withLock { $0.requestsInFlight -= 1 }
        throw refusal
      }
      if Task.isCancelled {
        settle(TokenUsage())
        throw CancellationError()
      }
    }

    func settle(_ usage: TokenUsage) {
      state.withLock { state in
        state.requestsInFlight -= 1
        if usage.requests > 0 { state.isBilled = true }
      }
      owner.queue.append(.settle(address, usage))
    }
  }
}
