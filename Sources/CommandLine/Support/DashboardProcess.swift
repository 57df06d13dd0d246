import Executors
import Foundation
import Logging
import Settings
import Locks

/// Does a run's work while another process shows it to browsers, so that no request, however large
/// or malicious, disturbs the run. If there can be no page, the run goes on without one.
func withDashboard<Result: Sendable>(
  at endpoint: Endpoint?, runFolder: String, _ work: () async throws -> Result
) async throws -> Result {
  guard let endpoint else { return try await work() }
  let page = Task { try await keepDashboard(at: endpoint, runFolder: runFolder) }
  defer { page.cancel() }
  return try await work()
}

/// Runs `comd dashboard` until it is cancelled. However that ends, it is started again.
private func keepDashboard(at endpoint: Endpoint, runFolder: String) async throws {
  // After each start it has the same to say.
  let told = Mutex<Set<String>>([])
  @Sendable func isNew(_ line: String) -> Bool {
    told.withLock { $0.count < 1000 && $0.insert(line).inserted }
  }
  var pauses = RestartPauses()
  while true {
    // Written by this process, or they would get into what it redraws on the terminal.
    let messages = Pipe()
    messages.fileHandleForReading.readabilityHandler = { handle in
      let text = String(decoding: handle.availableData, as: UTF8.self)
      if text.isEmpty { handle.readabilityHandler = nil }
      for line in text.split(separator: "\n") where isNew(String(line)) {
        liveLine.write(String(line))
      }
    }
    let start = ContinuousClock.now
    let page: ChildProcess
    do {
      page = try ChildProcess(
        [
          "dashboard", "--dir", runFolder, "--listen", endpoint.authority, "--exit-with",
          "\(getpid())",
        ],
        environment: childEnvironment(), errors: messages)
    } catch {
      return log("comd: there is no page of the run: \(error)", .warning)
    }
    let exit = await withTaskCancellationHandler(operation: page.wait) { page.end() }
    // Ctrl-C ends it with the run.
    if Task.isCancelled || exit.isSignal && [SIGINT, SIGTERM].contains(exit.status) { return }
    let line = "comd: the run's page ended with \(exit); it is started again whenever it ends"
    if isNew(line) { log(line, .warning) }
    try await Task.sleep(for: pauses.next(afterRunning: .now - start))
  }
}

/// How long to wait before a process is started again: twice as long each time that it ends soon.
struct RestartPauses {
  private var next = Self.first
  private static let (first, last) = (Duration.seconds(1), Duration.seconds(300))

  mutating func next(afterRunning time: Duration) -> Duration {
    if time > Self.last { next = Self.first }
    defer { next = min(next * 2, Self.last) }
    return next
  }
}
