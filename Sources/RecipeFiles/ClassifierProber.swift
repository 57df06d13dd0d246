import BlobStore
import CoordinatorRuntime
import Distillation
import Domain
import Executors
import Formats
import Foundation
import Inference
import Kernels
import Logging
import Probing
import Schemas
import Settings
import Store
import Tasks
import Transformer

/// What an iteration's probing leaves for the verdict and the student's card.
struct ProbingOutcome: Codable {
  var report: ClassifierReport
  /// The classifier before any fine-tuning.
  var model: Digest
  var features: StoredFeatures
  var peakBytes: Int?
  /// The measured cost of each feature extractor, by its digest in hex.
  var costs: [String: WorkCost]
  /// Nil unless cross-validation has found one.
  var gap: AgreementGap?

  static func fact(iteration: Int) -> String { "probing_\(iteration)" }
  /// `costs` of the run that this one follows, which has computed the features that it reuses.
  static let earlierCostsFact = "earlier_feature_costs"
  /// The weights of the feature extractors, which only an unfinished run needs.
  static let weightsFact = "feature_extractors"
}

/// Performs an `EncoderSearch`: it makes the feature extractors, reads their features from the
/// ledger, asks for those that are missing, and stores the classifier.
struct ClassifierProber: Prober {
  struct Extractor {
    let source: String
    let config: ClassifierConfig
    let jobs: FeatureJobs
  }

  private struct MissingFeatures: Error { let jobs: FeatureJobs }

  /// Of the targets for fine-tuning, against wrong answers.
  private static let labelSmoothing: Float = 0.1
  /// The index of the encoder that the latest search has chosen.
  private static let encoderFact = "chosen_encoder"

  let io: TaskIO
  let preparation: Preparation
  private let encoders: [ClassifierSettings.Encoder]
  let heads: ClassHeads
  private let recipe: TaskRecipe
  let iteration: Int
  /// Shuffled, so that the first ones are a random sample.
  var examples: [(image: Digest, classes: [Int], probabilities: [Float])]
  /// The other images that the student will be asked about.
  let asked: [Digest]
  /// Nil unless it may select the next training images.
  let requestPlan: RequestPlan?
  let compute: Compute
  private var search: EncoderSearch?
  private var extractors: [Int: Extractor] = [:]
  /// The latest of each encoder, by its feature layers.
  private var probes: [Int: [ClosedRange<Int>: LinearProbe]] = [:]

  var store: RunStore { preparation.store }

  /// Nil unless the student is a classifier.
  init?(
    _ io: TaskIO, _ preparation: Preparation, of input: RunInput, iteration: Int,
    _ examples: [ClassifierExample]
  ) throws {
    guard let classifier = io.settings.classifier, let heads = io.task.definition.heads else {
      return nil
    }
    (self.io, self.preparation, self.iteration) = (io, preparation, iteration)
    (encoders, self.heads) = (classifier.encoders, heads)
    recipe = try io.recipe(io.plan(in: preparation.store))
    let method = io.settings.method
    var random = SeededRandom(seed: method.seed, "probing")
    self.examples = random.shuffled(examples.sorted { $0.image < $1.image }).compactMap { example in
      heads.classes(of: example.answer).map { (example.image, $0, example.probabilities) }
    }
    let inexpressible = examples.filter { example in
      guard let classes = heads.classes(of: example.answer) else { return true }
      let certain = zip(heads.sizes, classes).map { size, own in
        (0..<size).map { Float($0 == own ? 0 : -9) }
      }
      return !io.task.definition.agree(heads.answer(certain).text, example.answer)
    }
    if let first = inexpressible.first {
      preparation.log.warning(
        """
        a classifier cannot give \(inexpressible.count) of the training answers, such as \
        \(first.answer.prefix(100)); if arrays may repeat a value, name a VLM as --student
        """)
    }
    requestPlan = recipe.selectsInProbing && iteration < method.iterations ? input.requestPlan : nil
    asked = recipe.validationImages
    compute = try Compute(threads: defaultThreads())
  }

  mutating func advance(without failed: Set<Digest>) throws -> ProbeStep {
    // Trials are compared image by image, so they begin again without one that has failed.
    if examples.contains(where: { failed.contains($0.image) }) { search = nil }
    examples.removeAll { failed.contains($0.image) }
    guard examples.count > 1 else {
      throw PreparationError.model(
        path: io.settings.data.images, what: "too few images have a valid answer to learn from")
    }
    let families = try encoders.map { try ClassifierConfig($0).encoder.family.name }
    var search = search ?? EncoderSearch(families: families, images: examples.count)
    defer { self.search = search }
    let asked = asked.filter { !failed.contains($0) }
    do {
      // Another encoder would need the features of all candidates again.
      if iteration > 1, recipe.selectsInProbing,
        let encoder: Int = try store.value(Self.encoderFact),
        encoders.indices.contains(encoder)
      {
        if let step = try select(with: extractor(encoder), without: failed) { return step }
        let trials = try evaluate(encoder, on: min(examples.count, EncoderSearch.imagesMax))
        return try fit(search.choice(among: trials), among: trials, for: asked)
      }
      while true {
        try Task.checkCancellation()
        switch search.next {
        case .evaluate(let encoder, let images): search.record(try evaluate(encoder, on: images))
        case .choose(let trial):
          try store.setValue(Self.encoderFact, trial.encoder)
          return try select(with: extractor(trial.encoder), without: failed)
            ?? fit(trial, among: search.trials, for: asked)
        }
      }
    } catch let missing as MissingFeatures {
      return .needs(missing.jobs)
    }
  }

  // MARK: Features

  private var earlierCosts: [String: WorkCost] {
    get throws { try store.value(ProbingOutcome.earlierCostsFact) ?? [:] }
  }

  /// If an earlier run has the features of all layers, those of the first ones are among them.
  private mutating func extractor(_ index: Int) throws -> Extractor {
    if let known = extractors[index] { return known }
    let (encoder, earlier) = (encoders[index], try earlierCosts)
    var extractor = try makeExtractor(index, layers: encoder.layers)
    if let layers = encoder.layers, !earlier.isEmpty, earlier[extractor.jobs.model.hex] == nil,
      case let whole = try makeExtractor(index, layers: nil),
      whole.config.featureLayers.contains(layers), earlier[whole.jobs.model.hex] != nil
    {
      extractor = whole
    }
    extractors[index] = extractor
    return extractor
  }

  /// Stores an encoder at its resolution, in f16 and without anything else of its model.
  private func makeExtractor(_ index: Int, layers: Int?) throws -> Extractor {
    let encoder = encoders[index]
    let source = try io.fetchWeights(encoder)
    let config = try ClassifierConfig(encoderAt: source, side: encoder.pixels, layers: layers)
    let pin = layers == encoder.layers ? ("encoder \(index + 1)", encoder.model) : nil
    let fact = "extractor_\(index)_\(layers ?? 0)"
    let model: Digest =
      try (iteration > 1 ? store.value(fact) : nil)
      ?? preparation.publish(pinned: pin) {
        try Model.classifier(config, from: source, heads: nil, pixelMapping: io.task.pixelMapping)
          .save(folder: $0, precision: .f16)
      }
    try store.setValue(fact, model)
    let weights = try ModelManifest(parsing: store.blobs.read(model)).files
      .filter { $0.path.hasSuffix(".safetensors") }.map(\.sha256)
    let earlier: [Digest] = try store.value(ProbingOutcome.weightsFact) ?? []
    try store.setValue(ProbingOutcome.weightsFact, Set(earlier + weights).sorted())
    let jobs = FeatureJobs(
      encoder: index, model: model, precision: recipe.studentPrecision, count: config.featureCount)
    return Extractor(source: source, config: config, jobs: jobs)
  }

  /// - Throws: `MissingFeatures`.
  func requireFeatures(of images: [Digest], from extractor: Extractor) throws {
    var jobs = extractor.jobs
    let addresses = images.map { Digest(of: jobs.request(about: $0)) }
    let known = try store.ledger.known(addresses)
    jobs.images = Set(zip(images, addresses).filter { !known.contains($1) }.map(\.0)).sorted()
    if jobs.images.isEmpty { return }
    let name = name(jobs.encoder, extractor.config)
    preparation.log.notice("\(name): computing the features of \(jobs.images.count) images")
    throw MissingFeatures(jobs: jobs)
  }

  /// - Returns: (images, features).
  /// - Throws: `MissingFeatures`.
  func features(of images: [Digest], from extractor: Extractor) throws -> [[Float]] {
    try requireFeatures(of: images, from: extractor)
    let addresses = images.map { Digest(of: extractor.jobs.request(about: $0)) }
    let known = try store.ledger.results(for: addresses)
    let features = addresses.map { known[$0]?.features ?? [] }
    guard features.allSatisfy({ $0.count == extractor.jobs.count }) else {
      throw StoreError.corrupt(path: store.ledger.path, reason: "features have a wrong length")
    }
    return features
  }

  private func name(_ encoder: Int, _ config: ClassifierConfig) -> String {
    "\(encoders[encoder].model):\(config.encoder.imageSize):\(config.encoder.layerCount)"
  }

  // MARK: Probes

  func targets(of count: Int) -> ProbeTargets {
    ProbeTargets(
      sizes: heads.sizes, classes: examples.prefix(count).map(\.classes),
      probabilities: examples.prefix(count).map(\.probabilities))
  }

  /// At each depth, the heads read the last feature layer alone, or all feature layers up to it.
  private mutating func evaluate(_ encoder: Int, on count: Int) throws -> [EncoderSearch.Trial] {
    let extractor = try extractor(encoder)
    let features = try features(of: examples.prefix(count).map(\.image), from: extractor)
    let (ranges, targets) = (extractor.config.featureRanges, targets(of: count))
    let depths = ranges.indices.filter {
      [nil, extractor.config.featureLayers[$0]].contains(encoders[encoder].layers)
    }
    let trials = depths.flatMap { $0 == 0 ? [0...0] : [$0...$0, 0...$0] }.map { levels in
      let columns = ranges[levels.lowerBound].lowerBound..<ranges[levels.upperBound].upperBound
      let probe = LinearProbe(features, columns: columns, targets, on: compute)
      probes[encoder, default: [:]][levels] = probe
      return EncoderSearch.Trial(
        encoder: encoder, levels: levels,
        operations: extractor.config.keeping(levels).forwardOperations, credits: probe.credits,
        reducibleError: probe.reducibleError)
    }
    let scores = bestOfEachDepth(trials).map {
      String(format: "%.1f %% with ", 100 * $0.agreement)
        + "\(extractor.config.featureLayers[$0.levels.upperBound])"
    }
    preparation.log.notice(
      """
      \(name(encoder, extractor.config)): on \(count) images, cross-validated agreement is \
      \(scores.joined(separator: ", ")) layers
      """)
    return trials
  }

  private func bestOfEachDepth(_ trials: [EncoderSearch.Trial]) -> [EncoderSearch.Trial] {
    Dictionary(grouping: trials) { [$0.encoder, $0.levels.upperBound] }
      .sorted { $0.key.lexicographicallyPrecedes($1.key) }
      .compactMap { $0.value.max { $0.agreement < $1.agreement } }
  }

  // MARK: The classifier

  /// Also stores the classifier's answers about the images that it will be asked about, from their
  /// features. They are those that a worker would give, which now need not load it.
  private mutating func fit(
    _ trial: EncoderSearch.Trial, among trials: [EncoderSearch.Trial], for asked: [Digest]
  ) throws -> ProbeStep {
    let extractor = try extractor(trial.encoder)
    let features = try features(of: examples.map(\.image) + asked, from: extractor)
    guard let probe = probes[trial.encoder]?[trial.levels] else {
      preconditionFailure("the chosen trial has been evaluated")
    }
    let (weight, bias) = probe.fit(
      Array(features.prefix(examples.count)), targets(of: examples.count), on: compute)
    let linear = LinearHeads(sizes: heads.sizes, weight: weight, bias: bias)
    var config = extractor.config.keeping(trial.levels)
    (config.headSizes, config.labels) = (heads.sizes, heads.labels)
    let model = try preparation.publish(pinned: nil) {
      try Model.classifier(
        config, from: extractor.source, heads: linear, pixelMapping: io.task.pixelMapping
      )
      .save(folder: $0, precision: .f16)
    }
    let prompt = recipe.task.prompt(in: nil, recipe.studentPrecision)
    try store.ledger.keep(
      zip(asked, features.suffix(asked.count)).map { image, features in
        let result = try linear.result(
          for: Array(features[probe.columns]), in: prompt.form, on: compute)
        return (Digest(of: prompt.request(about: image, to: model)), result)
      })
    try keepOutcome(
      of: trial, among: trials, model: model, gap: findGap(probe, features),
      StoredFeatures(
        extractor: extractor.jobs.model, count: extractor.jobs.count,
        offset: probe.columns.lowerBound))
    preparation.log.notice("the student is \(name(trial.encoder, config))")
    return .fitted(model, examples.map { sample(of: $0.image, $0.classes) })
  }

  /// Whether the heads do clearly worse on folders, or else on series of files, that they have not
  /// seen. With another grouping than `auto`, the user has already said how images are related.
  ///
  /// - Parameter features: those of `examples` come first.
  private func findGap(_ probe: LinearProbe, _ features: [[Float]]) throws -> AgreementGap? {
    guard io.task.grouping == .auto else { return nil }
    let training = try store.split(of: io.plan(in: store), upTo: iteration).training
    let nameOf = Dictionary(training.map { ($0.digest, $0.name) }) { first, _ in first }
    let names = examples.prefix(BlockedValidation.imagesMax).map { nameOf[$0.image] ?? "" }
    let validation = BlockedValidation(
      probe, Array(features.prefix(names.count)), targets(of: names.count), on: compute)
    let folders = names.map { folder(ofImage: $0) }
    return AgreementGap(.folder, agreements: validation.acrossFolders(folders))
      ?? AgreementGap(.series, agreements: validation.acrossSeries(names))
  }

  private func sample(of image: Digest, _ classes: [Int]) -> TrainingSample {
    var sample = TrainingSample([SamplePart(.image(image), trained: true)])
    sample.classProbabilities = zip(heads.sizes, classes).flatMap { size, own in
      (0..<size).map {
        min(1, Self.labelSmoothing / Float(size) + ($0 == own ? 1 - Self.labelSmoothing : 0))
      }
    }
    return sample
  }

  private func keepOutcome(
    of chosen: EncoderSearch.Trial, among trials: [EncoderSearch.Trial], model: Digest,
    gap: AgreementGap?, _ features: StoredFeatures
  ) throws {
    var costs = try earlierCosts
    for (index, extractor) in extractors {
      costs[extractor.jobs.model.hex, default: WorkCost()] += try store.featureCost(of: index)
    }
    func described(_ trial: EncoderSearch.Trial) -> ClassifierReport.Trial? {
      guard let extractor = extractors[trial.encoder], let cost = costs[extractor.jobs.model.hex]
      else { return nil }
      let depth = trial.operations / extractor.config.forwardOperations
      let seconds = cost.imageSeconds + depth * (cost.towerSeconds - cost.imageSeconds)
      return ClassifierReport.Trial(
        student: name(trial.encoder, extractor.config.keeping(trial.levels)),
        agreement: trial.agreement, images: trial.credits.count, gigaflops: trial.operations / 1e9,
        imagesPerSecond: seconds > 1e-6 ? Double(cost.images) / seconds : nil)
    }
    guard let own = described(chosen) else { preconditionFailure("its extractor is known") }
    let all = bestOfEachDepth(trials).compactMap(described).map {
      $0.student == own.student ? own : $0
    }
    try store.setValue(
      ProbingOutcome.fact(iteration: iteration),
      ProbingOutcome(
        report: ClassifierReport(trials: all, chosen: own), model: model, features: features,
        peakBytes: costs[features.extractor.hex]?.peakBytes, costs: costs, gap: gap))
  }
}
