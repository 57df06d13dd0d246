import Executors
import CoordinatorCore
import CoordinatorRuntime
import Foundation
import Logging
import RecipeFiles
import Settings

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
    for endpoint in [\CoordinatorSettings.control, \.bulk] {
      let port = settings.coordinator[keyPath: endpoint].port
      settings.coordinator[keyPath: endpoint] = Endpoint(host: "127.0.0.1", port: port)
    }
    try local.makeKeys(
      control: settings.coordinator.control.zeroMQ, bulk: settings.coordinator.bulk.zeroMQ)
    let service = CoordinatorService(
      CoordinatorOptions(
        settings: settings, io: settings.recipeIO, configText: configText, runFolder: folder,
        keysFolder: keysFolder,
        resultsFrom: resultsFrom, allowsOtherPorts: true),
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
