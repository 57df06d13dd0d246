import ComdBasics
import ComdFormats
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdTaskRules
import ComdTransformer

// Active learning: heads are fitted to the answers so far, and choose the teacher's next images.
extension Probing {
  /// The shortlist has this many candidates for each image that is selected from it.
  private static let shortlistFactor = 4
  /// The features of this many candidates are in memory at a time.
  private static let chunkSize = 500

  /// See `ActiveLearner.select`.
  func select(
    from unused: [TaskSplit.Item], with encoder: Int, batchSize: (StudentUncertainty) throws -> Int
  ) async throws -> [TaskSplit.Item] {
    if unused.isEmpty { return [] }
    let images = examples.images + unused.map(\.digest) + task.validation.images
    try await computeFeatures(of: images, with: encoder)
    let candidates = unused.filter { features.isReadable($0.digest) }
    if candidates.isEmpty { return [] }

    // The depth is only chosen for the final classifier.
    let choice = try bestAtFullDepth(of: encoder)
    let noise = choice.probe.noise
    let doubts = try uncertainties(about: candidates, with: choice)

    let noiseOfAnyHead = 1 - noise.reduce(1) { $0 * (1 - $1) }
    let count = try batchSize(
      StudentUncertainty(
        errors: doubts.map(\.error), noise: noiseOfAnyHead, examples: examples.count))
    if count == 0 { return [] }
    return try pick(count, of: candidates, doubts: doubts, features.extractor(encoder))
  }

  /// Fits heads on the examples, and applies them to images whose features have been computed.
  private func uncertainties(about images: [TaskSplit.Item], with choice: EncoderChoice) throws
    -> [Uncertainty]
  {
    let extractor = try features.extractor(choice.trial.encoder)
    let linear = fitHeads(choice.probe, on: try extractor.features(of: examples))
    var all: [Uncertainty] = []
    for start in stride(from: 0, to: images.count, by: Self.chunkSize) {
      try Task.checkCancellation()
      let chunk = images[start...].prefix(Self.chunkSize).map(\.digest)
      all += try extractor.features(of: chunk).map { vector in
        let logprobs = linear.logprobs(Array(vector.values[choice.probe.columns]), on: compute)
        return Uncertainty(logprobs, noise: choice.probe.noise)
      }
    }
    return all
  }

  /// Applies the run's selection rule. The images with the smallest margins often resemble each
  /// other, so margin sampling takes a shortlist of them, and then a diverse part of that.
  ///
  /// - Parameter doubts: one for each candidate.
  private func pick(
    _ count: Int, of candidates: [TaskSplit.Item], doubts: [Uncertainty],
    _ extractor: FeatureExtractor
  ) throws -> [TaskSplit.Item] {
    let rule = task.settings.method.selection
    let seed = Seeds(run: task.settings.method.seed).selection(iteration: iteration)
    let margins = Dictionary(
      uniqueKeysWithValues: doubts.indices.map { ($0, Float(doubts[$0].margin)) })
    let shortlistSize = min(Self.shortlistFactor * count, EncoderSearch.imagesMax)
    guard rule == .margin, shortlistSize > count else {
      return rule.select(count, margins: margins, seed: seed).map { candidates[$0] }
    }

    let shortlist = rule.select(shortlistSize, margins: margins, seed: seed)
    let vectors = try extractor.features(of: shortlist.map { candidates[$0].digest })
    let diverse = diverseSample(
      count, margins: shortlist.map { doubts[$0].margin }, features: vectors.map(\.values),
      on: compute)
    let selected = diverse.map { shortlist[$0] }.sorted()
    return selected.map { candidates[$0] }
  }
}
