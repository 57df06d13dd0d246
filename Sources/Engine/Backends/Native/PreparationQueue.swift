import ComdPlatform

/// Runs the expensive steps of preparing requests: parsing and tokenizing a large body, and
/// decoding an image.
///
/// They run on a thread of their own, so that generation continues, and one at a time, which bounds
/// their memory. A request queues its next step only after the previous one, so requests take
/// turns.
public actor PreparationQueue {
  private let executor = ThreadExecutor(label: "preparation")
  public nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  /// Steps on less input than this take milliseconds, and do not queue.
  private static let queuedBytesMin = 32 << 10

  public init() {}

  /// - Throws: `CancellationError` without running the step, if the request was cancelled.
  public func run<Value: Sendable>(_ step: @Sendable () throws -> Value) throws -> Value {
    try Task.checkCancellation()
    return try step()
  }

  /// Runs a step whose cost is proportional to `bytes`.
  public nonisolated func run<Value: Sendable>(
    bytes: Int, _ step: @Sendable () throws -> Value
  ) async throws -> Value {
    if bytes < Self.queuedBytesMin { return try step() }
    return try await run(step)
  }
}
