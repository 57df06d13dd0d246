import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdDomain
import ComdFormats
import ComdSettings
import ComdStore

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
    let extractor = try earlierExtractor(covering: configured, of: encoder) ?? configured
    extractors[encoder] = extractor
    return extractor
  }

  /// What the features have cost, in this run and in the one whose results it reuses.
  func costs() throws -> FeatureCosts {
    var costs = try FeatureCosts.earlier(in: task.store)
    for extractor in extractors.values {
      costs[extractor.model] += try task.store.cost(of: extractor.array)
    }
    return costs
  }

  /// If the user has fixed an encoder's depth and an earlier run has used the whole encoder, that
  /// run's features include the ones that are needed.
  ///
  /// - Returns: the extractor of the whole encoder in that case, and otherwise nil.
  private func earlierExtractor(covering configured: FeatureExtractor, of encoder: Int) throws
    -> FeatureExtractor?
  {
    let earlier = try FeatureCosts.earlier(in: task.store)
    guard let depth = encoders[encoder].layers, !earlier.isEmpty,
      !earlier.contains(configured.model)
    else { return nil }
    let whole = try makeExtractor(encoder, layers: nil)
    let isCovering = whole.config.featureLayers.contains(depth) && earlier.contains(whole.model)
    return isCovering ? whole : nil
  }

  private func makeExtractor(_ encoder: Int, layers: Int?) throws -> FeatureExtractor {
    try FeatureExtractor(
      encoders[encoder], index: encoder, layers: layers, reusesStored: reusesStoredExtractors,
      for: task)
  }
}

/// The measured cost of each feature extractor that a run has used.
struct FeatureCosts: Codable {
  /// The fact with the costs of the run whose results this one reuses.
  static let earlierFact = "earlier_feature_costs"

  /// The keys are the extractors' digests in hex.
  private var costs: [String: WorkCost] = [:]

  init() {}

  /// A run's folder is untrusted, and these numbers are added to.
  init(from decoder: any Decoder) throws {
    let container = try decoder.singleValueContainer()
    costs = try container.decode([String: WorkCost].self)
    guard costs.values.allSatisfy(\.isInRange) else {
      throw DecodingError.dataCorruptedError(
        in: container, debugDescription: "a cost of features is out of range")
    }
  }

  func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(costs)
  }

  static func earlier(in store: RunStore) throws -> FeatureCosts {
    try store.value(earlierFact) ?? FeatureCosts()
  }

  var isEmpty: Bool { costs.isEmpty }

  func contains(_ extractor: Digest) -> Bool { costs[extractor.hex] != nil }

  /// An extractor that has not been used has cost nothing.
  subscript(extractor: Digest) -> WorkCost {
    get { costs[extractor.hex] ?? WorkCost() }
    set { costs[extractor.hex] = newValue }
  }
}

extension WorkCost {
  fileprivate var isInRange: Bool {
    let counts = Self.counts.map { self[keyPath: $0] } + [peakBytes ?? 0]
    let amounts = Self.amounts.map { self[keyPath: $0] }
    return counts.allSatisfy(Self.countRange.contains)
      && amounts.allSatisfy(Self.amountRange.contains)
  }
}
