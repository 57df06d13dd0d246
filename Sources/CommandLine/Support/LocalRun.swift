import Executors
import CoordinatorCore
import CoordinatorRuntime
import Foundation
import Logging
import Settings
import Transport

/// A whole run on this machine: a coordinator in this process, and worker processes.
struct LocalRun: Sendable {
  var settings: ClusterSettings
  /// The contents of the config file, for the run's manifest.
  var configText: String
  var folder: String
  var workers: Int
  /// Threads per worker.
  var threads: Int
  /// The folder of another run, whose results are reused.
  var resultsFrom: String?

  /// Runs in a folder created by `makeRunFolder` until either the coordinator or the workers exit,
  /// then stops the other side.
  func run(
    log: Logger, onProgress: @escaping @Sendable (StatusReport) -> Void
  ) async throws -> RunEnd {
    let local = LocalCluster(folder: folder, workers: workers, threads: threads)
    let keysFolder = local.keysFolder
    if let control = KeyRing.knownControl(folder: keysFolder), !control.contains("//127.0.0.1:") {
      throw CommandError.usage(
        "\(keysFolder) has the keys of a cluster whose coordinator is at \(control), and "
          + "`comd run` would change them: use another --dir")
    }
    var settings = settings
    await useLocalPorts(&settings)
    try local.makeKeys(
      control: settings.coordinator.control.zeroMQ, bulk: settings.coordinator.bulk.zeroMQ)
    let service = CoordinatorService(
      CoordinatorOptions(
        settings: settings, configText: configText, runFolder: folder, keysFolder: keysFolder,
        resultsFrom: resultsFrom),
      log: log)
    let engine = try settings.engine.map { ["--engine", try write($0)] } ?? []
    let environment = childEnvironment(
      running: [settings.engine?.serve, settings.engine?.train].compactMap(\.self),
      keys: settings.keyVariables)
    return try await local.run(options: engine, environment: environment) {
      try await service.run(onListening: $0, onProgress: onProgress)
    }
  }

  /// Writes the external engine's commands into the workers' folder.
  private func write(_ engine: EngineSettings) throws -> String {
    let path = folder + "/workers/engine.yaml"
    let commands = ["serve": engine.serve, "train": engine.train].compactMapValues(\.self)
    // JSON is valid YAML.
    try CommandLineTool.write(try JSONEncoder().encode(["engine": commands]), toFile: path)
    return path
  }
}

/// Worker processes on this machine, for a coordinator in this process.
struct LocalCluster: Sendable {
  typealias Listener = @Sendable (_ control: String, _ bulk: String) -> Void

  var folder: String
  var workers: Int
  /// Threads per worker.
  var threads: Int

  var keysFolder: String { folder + "/keys" }

  /// Runs until either the coordinator or the workers exit, then stops the other side.
  ///
  /// - Parameters:
  ///   - options: further options of `comd worker`.
  ///   - coordinator: calls the listener with its endpoints, which starts the workers.
  func run<End: Sendable>(
    options: [String] = [], environment: [String: String] = childEnvironment(running: [], keys: []),
    _ coordinator: @escaping @Sendable (Listener) async throws -> End
  ) async throws -> End {
    let crew = LocalWorkers(
      runFolder: folder, options: ["--threads", "\(threads)"] + options, environment: environment)
    let (listening, heard) = AsyncStream.makeStream(of: (control: String, bulk: String).self)
    do {
      let end = try await running {
        try await coordinator { heard.yield(($0, $1)) }
      } until: {
        for await endpoints in listening {
          try makeKeys(control: endpoints.control, bulk: endpoints.bulk)
          try await crew.run(workerNames(workers))
        }
      }
      await crew.end()
      return end
    } catch {
      await crew.end()
      throw error
    }
  }

  /// Creates keys and access files with these endpoints for the workers, plus one spare.
  func makeKeys(control: String, bulk: String) throws {
    _ = try KeyRing.make(
      folder: keysFolder, workers: workerNames(workers + 1), control: control, bulk: bulk)
  }
}

/// Binds the coordinator to the loopback address, replacing a port in use with a free one.
private func useLocalPorts(_ settings: inout ClusterSettings) async {
  func local(_ port: Int) async -> Endpoint {
    let endpoint = Endpoint(host: "127.0.0.1", port: port)
    if port == 0 { return endpoint }
    guard
      let probe = try? MessageServer(endpoint: endpoint.zeroMQ, security: .plainForBenchmarks)
    else {
      log("comd: port \(port) is in use, using another")
      return Endpoint(host: "127.0.0.1", port: 0)
    }
    await probe.close()
    return endpoint
  }
  settings.coordinator.control = await local(settings.coordinator.control.port)
  settings.coordinator.bulk = await local(settings.coordinator.bulk.port)
}
