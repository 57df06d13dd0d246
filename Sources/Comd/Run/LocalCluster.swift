import ComdBlobStore
import ComdCoordinatorRuntime
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedSteps
import ComdWire
import ComdWorkerRuntime
import Foundation

/// Workers on this machine, for a coordinator in this process. They connect over authenticated TCP,
/// as in a cluster.
package struct LocalCluster: Sendable {
  package enum Workers: Sendable {
    /// Processes of this program, which has to be `comd`. The run survives the loss of any of them.
    case processes(Int)
    /// Tasks of this process.
    case tasks(Int)

    var count: Int {
      switch self {
      case .processes(let count), .tasks(let count): count
      }
    }
  }

  typealias Listener = @Sendable (_ control: String, _ bulk: String) -> Void

  var folder: String
  var workers: Workers
  /// The device of each worker; those beyond the list use the native engine.
  var devices: [Device] = []
  /// Per worker.
  var threads: Int
  var reporter: Reporter
  var engine: EngineSettings?
  /// Environment variables with secrets, which worker processes do not inherit.
  var keyVariables: Set<String> = []

  var keysFolder: String { folder + "/keys" }
  /// See `WorkerOptions.sharedFolder`.
  var sharedFolder: String { folder + "/workers/shared" }

  /// Creates the keys.
  ///
  /// - Returns: these addresses, on the loopback interface only.
  func prepare(_ addresses: CoordinatorSettings) throws -> CoordinatorSettings {
    if let control = KeyRing.knownControl(folder: keysFolder), !control.contains("//127.0.0.1:") {
      throw ComdError.invalidInput(
        "\(keysFolder) has the keys of a cluster whose coordinator is at \(control), and "
          + "`comd run` would change them: use another --dir")
    }
    var addresses = addresses
    addresses.control.host = "127.0.0.1"
    addresses.bulk.host = "127.0.0.1"
    try replaceReceivedKeys(in: keysFolder, ports: addresses, reporter)
    let ring = try makeKeys(control: addresses.control.zeroMQ, bulk: addresses.bulk.zeroMQ)
    // The folder of a prediction is temporary, and has no database yet.
    if fileSize(folder + "/run.sqlite") != nil { ring.recordAsOwn(.thisFolder) }
    return addresses
  }

  /// Runs until either the coordinator or the workers exit, then stops the other side.
  ///
  /// - Parameter coordinator: calls the listener with its endpoints, which starts the workers.
  func run<End: Sendable>(_ coordinator: @escaping @Sendable (Listener) async throws -> End)
    async throws -> End
  {
    let (listening, heard) = AsyncStream.makeStream(of: (control: String, bulk: String).self)
    return try await running {
      try await coordinator { heard.yield(($0, $1)) }
    } until: {
      for await endpoints in listening {
        try makeKeys(control: endpoints.control, bulk: endpoints.bulk)
        switch workers {
        case .processes(let count): try await runProcesses(workerNames(count))
        case .tasks(let count): try await runTasks(workerNames(count))
        }
      }
    }
  }

  /// Removes the workers' copies of models and images, which a finished run does not need.
  func removeCaches() {
    try? FileManager.default.removeItem(atPath: sharedFolder)
    // An earlier start may have had more workers.
    for name in workerNames(256) {
      for part in ["blobs", "models"] {
        try? FileManager.default.removeItem(atPath: "\(folder)/workers/\(name)/\(part)")
      }
    }
  }

  /// Creates keys and access files with these endpoints for the workers, plus one spare.
  @discardableResult
  private func makeKeys(control: String, bulk: String) throws -> KeyRing {
    try KeyRing.make(
      folder: keysFolder, workers: workerNames(workers.count + 1), control: control, bulk: bulk)
  }

  private func runProcesses(_ names: [String]) async throws {
    var options = ["--threads", "\(threads)", "--shared", sharedFolder]
    let commands = ["serve": engine?.serve, "train": engine?.train].compactMapValues(\.self)
    if engine != nil {
      // JSON is valid YAML.
      let path = folder + "/workers/engine.yaml"
      try write(JSONEncoder().encode(["engine": commands]), toFile: path)
      options += ["--engine", path]
    }
    let environment =
      devices.contains(where: \.usesTorch)
      ? pythonEnvironment(keys: keyVariables)
      : childEnvironment(running: Array(commands.values), keys: keyVariables)
    var processes = WorkerProcesses(
      runFolder: folder, options: options,
      devices: Dictionary(uniqueKeysWithValues: zip(names, devices)), environment: environment,
      reporter: reporter)
    do {
      try await processes.run(names)
    } catch {
      await processes.end()
      throw error
    }
    await processes.end()
  }

  private func runTasks(_ names: [String]) async throws {
    try await withThrowingDiscardingTaskGroup { group in
      for (index, name) in names.enumerated() {
        var options = WorkerOptions(
          access: try AccessFile(reading: "\(keysFolder)/workers/\(name).access"),
          folder: "\(folder)/workers/\(name)", threads: threads, engine: engine)
        options.device = devices.dropFirst(index).first ?? .cpu
        options.sharedFolder = sharedFolder
        group.addTask { [options] in
          _ = try await WorkerService(options, log: reporter.serviceLog(name)).run()
        }
      }
    }
  }
}

/// See `KeyRing.replaceIfReceived`. Call it before a coordinator uses keys that the user has not
/// named.
func replaceReceivedKeys(in folder: String, ports: CoordinatorSettings, _ reporter: Reporter) throws
{
  if let notice = try KeyRing.replaceIfReceived(folder: folder, ports: ports, format: .run) {
    reporter.info(notice)
  }
}

/// `w1`, `w2`, …
package func workerNames(_ count: Int) -> [String] { (1...count).map { "w\($0)" } }
