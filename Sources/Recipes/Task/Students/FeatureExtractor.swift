import ComdBlobStore
import ComdCoordinatorCore
import ComdCoordinatorRuntime
package import ComdFormats
import ComdMessages
package import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTransformer

/// What a frozen vision encoder computes for one image: the pooled outputs of its feature layers.
struct FeatureVector: Hashable, Sendable {
  var values: [Float]
}

/// One of the encoders of `models.student`, as a model that workers run. It has the encoder's
/// resolution, weights in f16, and nothing else of the model that it comes from.
struct FeatureExtractor {
  /// The fact with the digests of all extractors' weights, which only an unfinished run needs.
  static let weightsFact = "feature_extractors"
  /// As in any phase, this many requests may fail, or else this fraction of them.
  private static let toleratedFailures = 10
  private static let toleratedFailureFraction = 0.01

  /// The encoder's name in the settings, and the folder with its weights.
  let modelName: String
  let source: String
  let config: ClassifierConfig
  /// The digest of the extractor's manifest.
  let model: Digest
  private let task: PlannedTask

  /// Stores an extractor for workers to fetch.
  ///
  /// - Parameters:
  ///   - index: the encoder's index in the settings.
  ///   - layers: how many of its layers to keep; nil for all.
  ///   - reusesStored: whether an extractor that the run has stored is used without reading the
  ///     encoder again, and so without checking that it has not changed.
  init(
    _ encoder: ClassifierSettings.Encoder, index: Int, layers: Int?, reusesStored: Bool = false,
    for task: PlannedTask
  ) throws {
    let store = task.store
    let source = try task.inputs.fetchEncoder(encoder)
    let config = try ClassifierConfig(encoderAt: source, side: encoder.pixels, layers: layers)
    let fact = Self.fact(ofEncoder: index, layers: layers)
    if reusesStored, let stored: Digest = try store.value(fact) {
      model = stored
    } else {
      // Only the extractor that the settings describe has to be the same when the run resumes.
      let pin = layers == encoder.layers ? ("encoder \(index + 1)", encoder.model) : nil
      model = try task.inputs.preparation.publish(pinned: pin) { folder in
        let headless = try Model.classifier(
          config, from: source, heads: nil, pixelMapping: task.options.pixelMapping)
        try headless.save(folder: folder, precision: .f16)
      }
      try store.setValue(fact, model)
    }
    try Self.noteWeights(of: model, in: store)
    modelName = encoder.model
    self.source = source
    self.config = config
    self.task = task
  }

  /// The fact with the digest of an extractor that the run has stored.
  static func fact(ofEncoder index: Int, layers: Int?) -> String {
    "extractor_\(index)_\(layers ?? 0)"
  }

  var array: JobArray { .features(of: model) }

  /// The name that `--student` takes for this encoder with the layers of `config`.
  func name(with config: ClassifierConfig) -> String {
    "\(modelName):\(config.encoder.imageSize):\(config.encoder.layerCount)"
  }

  /// Stores a student that consists of this encoder and further files, by name.
  ///
  /// - Returns: the digest of the student's manifest.
  func student(adding files: [String: [UInt8]]) throws -> Digest {
    let store = task.store
    return try store.blobs.put(store.adding(files, to: store.manifest(of: model)).canonicalBytes)
  }

  /// Adds an extractor's weights to those that `removeWeights` removes.
  private static func noteWeights(of model: Digest, in store: RunStore) throws {
    let weights = try store.manifest(of: model).files
      .filter { $0.path.hasSuffix(".safetensors") }.map(\.sha256)
    let earlier: [Digest] = try store.value(weightsFact) ?? []
    try store.setValue(weightsFact, Set(earlier + weights).sorted())
  }

  /// Removes the extractors' weights from a finished run, unless a student has the same weights.
  static func removeWeights(from store: RunStore) throws {
    let students = try store.students().map(\.model)
    let needed = Set(try students.flatMap { try store.manifest(of: $0).files.map(\.sha256) })
    let weights: [Digest] = try store.value(weightsFact) ?? []
    try store.removeUnlessCopying(Set(weights).subtracting(needed))
  }

  /// Has the workers compute the features that the ledger lacks.
  ///
  /// - Returns: the images whose features no worker could compute.
  func computeFeatures(
    of images: [Digest], as stage: Stage = .extractingFeatures, _ run: RunContext
  ) async throws -> Set<Digest> {
    let missing = try withoutFeatures(images)
    if missing.isEmpty { return [] }
    let requests = Requests(
      array, for: missing, index: \.jobIndex, record: { "\($0)" }, request: request)
    try await run.ask(
      requests, as: stage, toleratesFailures: Self.canSpare(missing.count, of: Set(images).count))
    return try Set(withoutFeatures(missing))
  }

  /// Whether all of the missing features may fail. A phase counts only its own jobs, but the
  /// features that the ledger lacks may be exactly those that have failed in an earlier run.
  private static func canSpare(_ missing: Int, of images: Int) -> Bool {
    let tolerated = max(toleratedFailures, Int(toleratedFailureFraction * Double(images)))
    return missing < images && missing <= tolerated
  }

  /// Reads features from the ledger, in the order of `images`.
  ///
  /// - Precondition: `computeFeatures` has succeeded for these images.
  func features(of images: [Digest]) throws -> [FeatureVector] {
    let addresses = images.map { Digest(of: request(about: $0)) }
    let known = try task.store.ledger.results(for: addresses)
    return try addresses.map { address in
      guard let values = known[address]?.features, values.count == config.featureCount else {
        throw StoreError.corrupt(
          path: task.store.ledger.path, reason: "features have a wrong length")
      }
      return FeatureVector(values: values)
    }
  }

  /// - Returns: distinct images, sorted.
  func withoutFeatures(_ images: [Digest]) throws -> [Digest] {
    let addresses = images.map { Digest(of: request(about: $0)) }
    let known = try task.store.ledger.known(addresses)
    let missing = zip(images, addresses).filter { _, address in !known.contains(address) }
    return Set(missing.map(\.0)).sorted()
  }

  private func request(about image: Digest) -> GenerationRequest {
    let served = ServedModel(model, task.studentPrecision)
    return GenerationRequest(served, image: image, form: .features(count: config.featureCount))
  }
}

extension ClassifierConfig {
  /// - Precondition: the encoder is resolved, or local.
  package init(_ encoder: ClassifierSettings.Encoder) throws(FormatError) {
    try self.init(
      encoderAt: encoder.folder ?? encoder.model, side: encoder.pixels, layers: encoder.layers)
  }
}

extension Stage {
  static let extractingFeatures = Stage("Extracting features", unit: "images")
}
