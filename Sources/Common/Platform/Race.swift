/// Runs all closures concurrently and returns the result or error of the first to finish. The
/// others are cancelled and awaited.
public func race<Result: Sendable>(_ all: (@Sendable () async throws -> Result)...) async throws
  -> Result
{
  try await withThrowingTaskGroup(of: Result.self) { group in
    for one in all { group.addTask(operation: one) }
    defer { group.cancelAll() }
    guard let first = try await group.next() else { throw CancellationError() }
    return first
  }
}

/// Runs work that is cancelled when `stop` returns.
///
/// - Returns: the result of the work, even if it ends after a cancellation.
public func running<Result: Sendable>(
  _ work: @escaping @Sendable () async throws -> Result,
  until stop: @escaping @Sendable () async throws -> Void
) async throws -> Result {
  try await withThrowingTaskGroup(of: Result?.self) { group in
    group.addTask { try await work() }
    group.addTask {
      try await stop()
      return nil
    }
    for try await end in group {
      group.cancelAll()
      if let end { return end }
    }
    throw CancellationError()
  }
}

/// Runs work that a cancellation does not reach: it raises the signal instead, so that the work can
/// finish what it has begun.
public func stoppingGracefully<Result: Sendable>(
  _ work: @escaping @Sendable (_ stop: Signal) async throws -> Result
) async throws -> Result {
  let stop = Signal()
  let task = Task { try await work(stop) }
  return try await withTaskCancellationHandler {
    try await task.value
  } onCancel: {
    stop.raise()
  }
}
