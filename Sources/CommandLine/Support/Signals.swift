import Dispatch
import Executors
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
    // The work has ended by itself.
    if Task.isCancelled { return }
    log("comd: finishing work in progress; send the signal again to stop immediately")
    await leaving()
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
