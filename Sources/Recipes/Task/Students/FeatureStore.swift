import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// The features of images under each of the encoders in the settings. An encoder is named by its
/// index there, and is only read when it is first needed. The features themselves are in the
/// ledger.
final class FeatureStore {
  let encoders: [ClassifierSettings.Encoder]
  /// The images whose features no worker could compute, with any of the encoders.
  private(set) var unreadable: Set<Digest> = []
  private var extractors: [Int: FeatureExtractor] = [:]

  private let reusesStoredExtractors: Bool
  private let task: PlannedTask
  private let run: RunContext

  /// - Parameter reusesStoredExtractors: see `reusesStored` in `FeatureExtractor.init`.
  init(
    _ encoders: [ClassifierSettings.Encoder], reusesStoredExtractors: Bool, _ task: PlannedTask,
    _ run: RunContext
  ) {
    self.encoders = encoders
    self.reusesStoredExtractors = reusesStoredExtractors
    self.task = task
    self.run = run
  }

  func isReadable(_ image: Digest) -> Bool { !unreadable.contains(image) }

  /// Has the workers compute the features that the ledger lacks, and notes the images for which
  /// that fails.
  func compute(of images: [Digest], with encoder: Int, as stage: Stage = .extractingFeatures)
    async throws
  {
    let failed = try await extractor(encoder).computeFeatures(
      of: images.filter(isReadable), as: stage, run)
    unreadable.formUnion(failed)
    run.progress.begin(Stage("Fitting the classifier", endsPhase: stage.endsPhase))
  }

  /// Whether the run has used an encoder, which then needs no download.
  func hasTried(_ encoder: Int) throws -> Bool {
    let fact = FeatureExtractor.fact(ofEncoder: encoder, layers: encoders[encoder].layers)
    return try task.store.fact(fact) != nil
  }

  func extractor(_ encoder: Int) throws -> FeatureExtractor {
    if let known = extractors[encoder] { return known }
    let configured = try makeExtractor(encoder, layers: encoders[encoder].layers)
    let extractor = try importedExtractor(covering: configured, of: encoder) ?? configured
    extractors[encoder] = extractor
    return extractor
  }

  /// What an extractor's features have cost this run. Imported ones have cost nothing.
  func cost(of extractor: FeatureExtractor) throws -> WorkCost {
    try task.store.cost(of: extractor.array)
  }

  /// If the user has fixed an encoder's depth, imported features of the whole encoder include the
  /// ones that are needed.
  ///
  /// - Returns: the extractor of the whole encoder in that case, and otherwise nil.
  private func importedExtractor(covering configured: FeatureExtractor, of encoder: Int) throws
    -> FeatureExtractor?
  {
    guard let depth = encoders[encoder].layers,
      try task.store.value(Fact.hasImportedResults) == true
    else { return nil }
    let whole = try makeExtractor(encoder, layers: nil)
    guard whole.config.featureLayers.contains(depth) else { return nil }
    let images = task.plan.split.training.map(\.digest)
    let missing = try configured.withoutFeatures(images).count
    return try whole.withoutFeatures(images).count < missing ? whole : nil
  }

  private func makeExtractor(_ encoder: Int, layers: Int?) throws -> FeatureExtractor {
    try FeatureExtractor(
      encoders[encoder], index: encoder, layers: layers, reusesStored: reusesStoredExtractors,
      for: task)
  }
}
