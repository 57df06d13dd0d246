import Executors
import Foundation
import Locks

/// Starts, supervises and stops the worker processes of `comd run`.
final class WorkerProcesses: Sendable {
  /// The content of `pids.json`, for scripts that stop or kill one of the processes.
  private struct ProcessIDs: Encodable {
    var coordinator: Int32
    var workers: [String: Int32]
  }

  /// The maximum number of times that a worker is restarted after all workers have exited.
  private static let restartsMax = 5
  private static let restartAfter = Duration.seconds(2)

  private let runFolder: String
  private let options: [String]
  private let environment: [String: String]
  private let reporter: Reporter
  private let running = Mutex<[String: ChildProcess]>([:])
  private let exits = AsyncStream<(name: String, exit: ChildProcess.Exit)>.makeStream()

  /// - Parameter options: the `comd worker` options that all workers share.
  init(runFolder: String, options: [String], environment: [String: String], _ reporter: Reporter) {
    self.reporter = reporter
    (self.runFolder, self.options, self.environment) = (runFolder, options, environment)
  }

  /// Starts the workers and supervises them until canceled.
  ///
  /// - Throws: if all workers have exited too many times.
  func run(_ names: [String]) async throws {
    for name in names { try start(name) }
    var restarts = 0
    for await (name, exit) in exits.stream {
      let left = running.withLock { running in
        running[name] = nil
        return running.count
      }
      // A clean exit: the worker was drained, or the run is over.
      if exit.status == 0 { continue }
      let how = exit.isSignal ? "was ended by" : "ended with"
      reporter.warning("worker \(name) \(how) \(exit); its jobs go to others, \(left) left")
      if left > 0 { continue }
      if restarts == Self.restartsMax {
        throw ComdError.failed(
          "all workers have exited \(restarts + 1) times; see \(folder(name))/log.txt, fix the"
            + " cause and rerun the same command to resume")
      }
      try await Task.sleep(for: Self.restartAfter)
      reporter.info("restarting \(name)")
      try start(name)
      restarts += 1
    }
  }

  /// Stops all workers; call it after `run` has returned.
  func end() async {
    let workers = running.withLock { $0.values }
    for worker in workers { worker.end() }
    for worker in workers { await worker.wait() }
  }

  private func folder(_ name: String) -> String { "\(runFolder)/workers/\(name)" }

  private func start(_ name: String) throws {
    let own = ["--access", "\(runFolder)/keys/workers/\(name).access", "--dir", folder(name)]
    do {
      let worker = try ChildProcess(
        ["worker"] + own + options + ["--exit-with", "\(getpid())"], environment: environment,
        errors: openToAppend(folder(name) + "/log.txt"))
      running.withLock { $0[name] = worker }
      worker.onExit { self.exits.continuation.yield((name, $0)) }
    } catch {
      throw ComdError.failed("worker \(name) cannot be started in \(folder(name)): \(error)")
    }
    let ids = ProcessIDs(coordinator: getpid(), workers: running.withLock { $0.mapValues(\.id) })
    try write(try JSONEncoder().encode(ids), toFile: runFolder + "/pids.json")
  }
}
