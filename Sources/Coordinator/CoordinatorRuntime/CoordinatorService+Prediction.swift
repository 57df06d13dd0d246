import ComdBlobStore
package import ComdMessages
import ComdPlatform
import ComdStore
package import Logging

extension CoordinatorService {
  /// Runs a coordinator for as long as `body` asks its workers about one model.
  ///
  /// No job and no result is stored: the caller writes the answers, and resumes from them. The
  /// workers of a cluster keep running afterwards.
  ///
  /// - Parameters:
  ///   - keysFolder: written by `KeyRing.make`.
  ///   - folder: a new folder for temporary files.
  ///   - onListening: see `run`.
  ///   - body: it is given the workers, and the digest by which a request names the model.
  /// - Throws: the error of `body`, or `RunFailure` if no worker can use the model.
  package static func predict<Value: Sendable>(
    withModel files: [String], on device: Device = .cpu, at addresses: CoordinatorSettings,
    keysFolder: String, folder: String, log: Logger,
    onListening: @Sendable (_ control: String, _ bulk: String) -> Void = { _, _ in },
    body: @escaping @Sendable (any Backend, Digest) async throws -> Value
  ) async throws -> Value {
    let value = Mutex<Value?>(nil)
    var service = CoordinatorService(
      nil, at: addresses, runFolder: folder, keysFolder: keysFolder, log: log
    ) { opened in
      let manifest = try opened.fileDigests.manifest(of: files, in: RunFolder(path: folder))
      let model = try opened.store.blobs.put(manifest.canonicalBytes)
      return PredictionProgram(opened: opened) { backend in
        let returned = try await body(backend, model)
        value.withLock { $0 = returned }
      }
    }
    service.predictionSettings.use(device)
    _ = try await service.run(onListening: onListening)
    guard let returned = value.withLock({ $0 }) else { throw CancellationError() }
    return returned
  }
}

private struct PredictionProgram: RunProgram {
  let opened: OpenedRun
  let isIncremental = false
  let body: @Sendable (any Backend) async throws -> Void

  func run(in context: RunContext, endpoints: ModelServices?) async throws {
    try await context.enter(RunPhase("predicting"))
    let backend = ClusterBackend(context.cluster, opened)
    // The caller reads and hashes images on all cores, and not on the recipe's one thread.
    try await withTaskExecutorPreference(globalConcurrentExecutor) {
      try await race({ try await body(backend) }, backend.run)
    }
  }

  func writeReport() {}
}
