import ComdBackends
import ComdBlobStore
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import ComdTransformer

/// A classifier's backend that is not asked about an image whose features are in the ledger of the
/// classifier's run. The heads turn those into the same answer.
actor StoredFeatureBackend: Backend {
  private let executor = ThreadExecutor(label: "features")
  nonisolated var unownedExecutor: UnownedSerialExecutor { executor.asUnownedSerialExecutor() }

  private let backend: any Backend
  private let ledger: Ledger
  private let stored: StoredFeatures
  private let heads: LinearHeads
  private let compute: Compute
  private(set) var hits = 0
  /// Whether the first answer from features was the backend's: the student's files may have
  /// changed.
  private var check: Task<Bool, any Error>?

  /// Nil unless the student has stored features, and is in the folder of a run that can be read.
  init?(_ backend: any Backend, student: String, _ stored: StoredFeatures?) throws {
    guard let stored, let run = try? RunStore(reading: resolved(student + "/..")),
      let heads = try LinearHeads(ModelFiles(student)), stored.count >= heads.featureCount,
      (0...stored.count - heads.featureCount).contains(stored.offset)
    else { return nil }
    self.backend = backend
    ledger = run.ledger
    self.stored = stored
    self.heads = heads
    compute = try Compute()
  }

  var capacity: Int { get async { await backend.capacity } }

  /// Not isolated, so that the many images without stored features do not change threads.
  nonisolated func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply
  {
    var wanted = request
    wanted.model = stored.extractor
    wanted.form = .features(count: stored.count)
    let found = try? ledger.results(for: [Digest(of: wanted)]).values.first
    guard let features = found?.features, features.count == stored.count else {
      return try await backend.answer(request, images: images)
    }
    return try await answer(request, images, from: features)
  }

  private func answer(_ request: GenerationRequest, _ images: [InputImage], from features: [Float])
    async throws -> Reply
  {
    let own = Array(features.dropFirst(stored.offset).prefix(heads.featureCount))
    let outcome = JobOutcome.success(try heads.result(for: own, in: request.form, on: compute))
    let check =
      check ?? Task { try await backend.answer(request, images: images).outcome == outcome }
    self.check = check
    let isEquivalent = try await withTaskCancellationHandler {
      try await check.value
    } onCancel: {
      check.cancel()
    }
    guard isEquivalent else { return try await backend.answer(request, images: images) }
    hits += 1
    return Reply(outcome)
  }
}
