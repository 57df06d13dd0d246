import ComdBlobStore
import ComdMessages
import ComdPlatform
import Foundation

/// Starts, supervises and stops the worker processes of `comd run`.
struct WorkerProcesses {
  /// The content of `pids.json`, for scripts that stop or kill one of the processes.
  private struct ProcessIDs: Encodable {
    var coordinator: Int32
    var workers: [String: Int32]
  }

  /// The maximum number of times that a worker is restarted after all workers have exited.
  private static let restartsMax = 5
  private static let restartAfter = Duration.seconds(2)

  let runFolder: String
  /// The `comd worker` options that all workers share.
  let options: [String]
  /// By worker.
  let devices: [String: Device]
  let environment: [String: String]
  let reporter: Reporter
  var running: [String: ChildProcess] = [:]
  private let exits = AsyncStream<(name: String, exit: ChildProcess.Exit)>.makeStream()

  /// Starts the workers and supervises them until canceled.
  ///
  /// - Throws: if all workers have exited too many times.
  mutating func run(_ names: [String]) async throws {
    for name in names { try start(name) }
    let logs = names.map { folder($0) + "/log.txt" }
    let rotation = Task {
      while true {
        for log in logs { rotateLog(log) }
        try await Task.sleep(for: .seconds(5))
      }
    }
    defer { rotation.cancel() }
    var restarts = 0
    for await (name, exit) in exits.stream {
      running[name] = nil
      let left = running.count
      // A clean exit: the worker was drained, or the run is over.
      if exit.status == 0 { continue }
      let how = exit.isSignal ? "was ended by" : "ended with"
      reporter.warning(
        "worker \(name) \(how) \(exit); its jobs go to the other workers (\(left) left)")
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
    for worker in running.values { worker.end() }
    for worker in running.values { await worker.wait() }
  }

  private func folder(_ name: String) -> String { "\(runFolder)/workers/\(name)" }

  private mutating func start(_ name: String) throws {
    var own = ["--access", "\(runFolder)/keys/workers/\(name).access", "--dir", folder(name)]
    if let device = devices[name], device.usesTorch { own += ["--device", device.description] }
    do {
      let worker = try ChildProcess(
        ["worker"] + own + options + ["--exit-with", "\(getpid())"], environment: environment,
        errors: openToAppend(folder(name) + "/log.txt"))
      running[name] = worker
      worker.onExit { [exits = exits.continuation] in exits.yield((name, $0)) }
    } catch {
      throw ComdError.failed("worker \(name) cannot be started in \(folder(name)): \(error)")
    }
    let ids = ProcessIDs(coordinator: getpid(), workers: running.mapValues(\.id))
    try write(try JSONEncoder().encode(ids), toFile: runFolder + "/pids.json")
  }
}

/// Moves the end of a log that has reached `bytesMax` to `PATH.1`, and empties the log.
///
/// It cannot be renamed, because it is a running worker's standard error. A line that is written
/// meanwhile is lost, and errors are ignored: a log must not end a run.
func rotateLog(_ path: String, bytesMax: Int = 64 << 20) {
  guard let size = fileSize(path), size >= bytesMax else { return }
  if let end = try? readFile(path, offset: size - Int64(bytesMax), length: bytesMax) {
    try? write(Data(end), toFile: path + ".1")
  }
  truncate(path, 0)
}
