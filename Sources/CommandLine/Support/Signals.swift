import ComdPlatform
import Dispatch
import Foundation

/// Runs work that the first SIGINT or SIGTERM cancels. A second signal exits immediately with code
/// 130. A SIGTERM within two seconds of the first signal does not count: some supervisors signal a
/// whole process group, and a shell in it forwards the signal.
///
/// - Parameter leaving: runs after the first signal, before the work is canceled.
/// - Returns: the result of the work, even if it ends after a cancellation.
package func untilStopped<Result: Sendable>(
  leaving: @escaping @Sendable () async -> Void = {},
  _ work: @escaping @Sendable () async throws -> Result
) async throws -> Result {
  let first = Signal()
  let sources = watchSignals(raising: first)
  defer { for source in sources { source.cancel() } }
  return try await running(work) {
    await first.wait()
    // The work finished without a signal.
    if Task.isCancelled { return }
    log("comd: finishing work in progress; press Ctrl-C again to stop immediately")
    await leaving()
  }
}

/// Makes an abort in a library, or SIGABRT from a supervisor, terminate the process immediately.
///
/// Swift's own handler first suspends all threads to print their backtraces. libzmq's threads
/// cannot be suspended, so the process would hang silently and never be restarted.
func endAtOnceWhenAborted() { _ = signal(SIGABRT, SIG_DFL) }

/// Keeps secret keys out of crash artifacts: core dumps, and the memory that Swift's crash report
/// shows at the registers' addresses. The report's settings are read before `main`, so the program
/// re-executes itself in the same process.
func leaveNoMemoryBehind() {
  var limit = rlimit()
  getrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit)
  // With a limit of 0, the kernel would still pipe the core dump to a crash collector.
  limit.rlim_cur = min(1, limit.rlim_max)
  setrlimit(__rlimit_resource_t(RLIMIT_CORE.rawValue), &limit)
  if getenv("SWIFT_BACKTRACE") == nil, let path = Bundle.main.executablePath {
    setenv("SWIFT_BACKTRACE", "registers=none", 1)
    execv(path, CommandLine.unsafeArgv)
  }
}

/// Raises `first` at the first signal. The handlers do not use the shared thread pool, so they run
/// even when it is saturated.
private func watchSignals(raising first: Signal) -> [any DispatchSourceSignal] {
  let queue = DispatchQueue(label: "signals")
  var start: ContinuousClock.Instant?
  return [SIGINT, SIGTERM].map { number in
    let source = DispatchSource.makeSignalSource(signal: number, queue: queue)
    source.setEventHandler {
      if let start, number == SIGINT || .now - start >= .seconds(2) {
        _exit(ExitStatus.stopped.rawValue)
      }
      start = start ?? .now
      first.raise()
    }
    let registered = DispatchSemaphore(value: 0)
    source.setRegistrationHandler { registered.signal() }
    source.activate()
    registered.wait()
    return source
  }
}
