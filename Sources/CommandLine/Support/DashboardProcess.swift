import Comd
import ComdMessages
import ComdPlatform
import ComdSettings
import Foundation
import Logging

/// Like `untilStopped`, while a separate process serves the run's dashboard, so that no request,
/// however large or malicious, can disturb the run. The run continues if that cannot start.
/// Only a run with a human teacher, which cannot do without its page, serves it by itself.
///
/// - Parameter allowsOtherPort: whether a port that is in use is replaced by a free one.
func withDashboard<Result: Sendable>(
  of run: Run, allowsOtherPort: Bool, _ work: @escaping @Sendable () async throws -> Result
) async throws -> Result {
  try await untilStopped {
    if let teacher = run.humanTeacher {
      return try await withPage(of: teacher, in: run, allowsOtherPort: allowsOtherPort, work)
    }
    guard let endpoint = run.settings.coordinator.dashboard else { return try await work() }
    let options =
      ["--dir", run.folder, "--listen", endpoint.authority, "--exit-with", "\(getpid())"]
      + (allowsOtherPort ? ["--allow-other-port"] : [])
    // The group waits for the process to exit. Otherwise it could remain as a zombie, which
    // `comd dashboard` would take for a running server.
    return try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask { try await keepDashboard(options) }
      defer { group.cancelAll() }
      return try await work()
    }
  }
}

/// Runs `comd dashboard` until canceled, and restarts it whenever it exits.
private func keepDashboard(_ options: [String]) async throws {
  // The dashboard prints the same lines after every restart.
  let told = Mutex<Set<String>>([])
  @Sendable func isNew(_ line: String) -> Bool {
    told.withLock { $0.count < 1000 && $0.insert(line).inserted }
  }
  var pauses = RestartPauses()
  while true {
    // This process relays the output, which would otherwise garble its progress display.
    let messages = Pipe()
    // Not a readability handler: libdispatch can crash if one is removed while its pipe hangs up.
    Thread.detachNewThread {
      while case let bytes = messages.fileHandleForReading.availableData, !bytes.isEmpty {
        let text = String(decoding: bytes, as: UTF8.self)
        for line in text.split(separator: "\n") where isNew(String(line)) {
          liveLine.write(String(line))
        }
      }
    }
    let start = ContinuousClock.now
    let page: ChildProcess
    do {
      page = try ChildProcess(
        ["dashboard"] + options, environment: childEnvironment(), errors: messages)
    } catch {
      return log("comd: the dashboard is unavailable: \(error)", .warning)
    }
    let exit = await withTaskCancellationHandler(operation: page.wait) { page.end() }
    // Ctrl-C terminates the dashboard together with the run.
    let wasStopped = exit.isSignal && [SIGINT, SIGTERM].contains(exit.status)
    if Task.isCancelled || wasStopped { return }
    let line = "comd: the dashboard ended with \(exit); it restarts automatically"
    if isNew(line) { log(line, .warning) }
    try await Task.sleep(for: pauses.next(afterRunning: .now - start))
  }
}

/// Exponential backoff for restarts: the delay doubles each time the process exits early.
struct RestartPauses {
  private var next = Self.first
  private static let first = Duration.seconds(1)
  private static let last = Duration.seconds(300)

  mutating func next(afterRunning time: Duration) -> Duration {
    if time > Self.last { next = Self.first }
    defer { next = min(next * 2, Self.last) }
    return next
  }
}
