import Executors
import Foundation
import UnixSignals

/// Runs work that is cancelled by the first SIGINT or SIGTERM. The second one ends the process at
/// once with exit code 130. A SIGTERM in the first two seconds is no second one: some supervisors
/// signal a whole process group, and a shell in it passes the signal on.
///
/// - Parameter leaving: what to do after the first signal before the work is cancelled.
/// - Returns: the result of the work, even if it ends after a cancellation.
package func untilStopped<Result: Sendable>(
  leaving: @escaping @Sendable () async -> Void = {},
  _ work: @escaping @Sendable () async throws -> Result
) async throws -> Result {
  let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
  let first = Signal()
  return try await withThrowingTaskGroup(of: Void.self) { group in
    group.addTask(executorPreference: watcher) { await heed(signals, first) }
    defer { group.cancelAll() }
    return try await run(work, until: first, leaving)
  }
}

/// Lets an abort in a library, or SIGABRT from a supervisor, end the process at once.
///
/// Swift's own handler first stops all threads to print their backtraces. The threads of libzmq
/// cannot be stopped, so the process would hang without a message, and nobody would restart it.
func endAtOnceWhenAborted() { _ = signal(SIGABRT, SIG_DFL) }

/// Keeps keys out of what a crash leaves behind: a core file, and the memory at the registers'
/// addresses in Swift's report. The report's settings are read before `main`, so this program
/// starts itself once more, in the same process.
func leaveNoMemoryBehind() {
  var limit = rlimit()
  getrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit)
  // With 0, the kernel would still give the memory to a program that collects crashes.
  limit.rlim_cur = min(1, limit.rlim_max)
  setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit)
  if getenv("SWIFT_BACKTRACE") == nil, let path = Bundle.main.executablePath {
    setenv("SWIFT_BACKTRACE", "registers=none", 1)
    execv(path, CommandLine.unsafeArgv)
  }
}

/// Outside the shared thread pool, so that signals are handled even when work fills all its
/// threads.
private let watcher = ThreadExecutor(label: "signals")

private func heed(_ signals: UnixSignalsSequence, _ first: Signal) async {
  var start: ContinuousClock.Instant?
  for await signal in signals {
    guard let start else {
      start = .now
      first.raise()
      continue
    }
    let isRepeated = signal == .sigterm && .now - start < .seconds(2)
    if !isRepeated { _exit(ExitStatus.stopped.rawValue) }
  }
}

private func run<Result: Sendable>(
  _ work: @escaping @Sendable () async throws -> Result, until stop: Signal,
  _ leaving: @escaping @Sendable () async -> Void
) async throws -> Result {
  try await withThrowingTaskGroup(of: Result?.self) { group in
    group.addTask { try await work() }
    group.addTask {
      await stop.wait()
      // The work has ended by itself.
      if Task.isCancelled { return nil }
      log("comd: finishing what is under way; the same signal again stops at once")
      await leaving()
      return nil
    }
    defer { group.cancelAll() }
    while let end = try await group.next() {
      if let end { return end }
      group.cancelAll()
    }
    throw CancellationError()
  }
}
