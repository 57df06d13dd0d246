import ComdTransformer
import ComdFormats
import ComdProbing
import ComdSettings
import Foundation
import Logging

/// The encoder and the levels on which a classifier's heads are fitted.
struct EncoderChoice {
  var trial: EncoderSearch.Trial
  var probe: LinearProbe
  /// All trials that were compared, including the chosen one.
  var comparedTrials: [EncoderSearch.Trial]
  /// The number of examples at the time of the choice.
  var exampleCount: Int
}

// `EncoderSearch` decides which encoder is tried on how many examples, and which trial wins. This
// extension performs the trials.
extension Probing {
  private struct Candidate {
    var trial: EncoderSearch.Trial
    var probe: LinearProbe
  }

  /// Compares all encoders at all depths. The workers compute only the features that this needs.
  func searchEncoders() async throws -> EncoderChoice {
    let families = try features.encoders.map { try ClassifierConfig($0).encoder.family.name }
    var search = EncoderSearch(families: families, images: examples.count)
    var latestCandidates: [Int: [Candidate]] = [:]
    while true {
      try Task.checkCancellation()
      switch search.next {
      case .evaluate(let encoder, let count):
        let countBefore = examples.count
        try await computeFeatures(of: examples.prefix(count).images, with: encoder)
        guard examples.count == countBefore else {
          // Trials are compared image by image, so they begin again without the unreadable images.
          search = EncoderSearch(families: families, images: examples.count)
          continue
        }
        let candidates = try crossValidate(encoder, on: examples.prefix(count))
        latestCandidates[encoder] = candidates
        search.record(candidates.map(\.trial))
      case .choose(let trial):
        let candidates = latestCandidates[trial.encoder, default: []]
        return choice(of: trial, among: candidates, comparedWith: search.trials)
      }
    }
  }

  /// Compares the depths of one encoder.
  ///
  /// - Precondition: its features of the examples have been computed.
  func searchDepths(of encoder: Int) throws -> EncoderChoice {
    let candidates = try crossValidate(encoder, on: examples.prefix(EncoderSearch.imagesMax))
    let trials = candidates.map(\.trial)
    return choice(of: EncoderSearch.choice(among: trials), among: candidates, comparedWith: trials)
  }

  /// - Parameter candidates: those of the trial's encoder.
  private func choice(
    of trial: EncoderSearch.Trial, among candidates: [Candidate],
    comparedWith trials: [EncoderSearch.Trial]
  ) -> EncoderChoice {
    guard let chosen = candidates.first(where: { $0.trial.levels == trial.levels }) else {
      preconditionFailure("the chosen trial has been evaluated")
    }
    return EncoderChoice(
      trial: trial, probe: chosen.probe, comparedTrials: trials, exampleCount: examples.count)
  }

  /// Evaluates a probe for each range of levels that heads on this encoder may read.
  private func crossValidate(_ encoder: Int, on sample: ProbeExamples) throws -> [Candidate] {
    let extractor = try features.extractor(encoder)
    let config = extractor.config
    let sampleFeatures = try extractor.features(of: sample)
    let targets = sample.targets
    let candidates = config.levelRanges(depth: features.encoders[encoder].layers).map { levels in
      let probe = LinearProbe(
        sampleFeatures, columns: config.columns(of: levels), targets, on: compute)
      let trial = EncoderSearch.Trial(
        encoder: encoder, levels: levels, operations: config.keeping(levels).forwardOperations,
        credits: probe.credits, reducibleError: probe.reducibleError)
      return Candidate(trial: trial, probe: probe)
    }

    let scores = candidates.map(\.trial).bestOfEachDepth.map { trial in
      let depth = config.featureLayers[trial.levels.upperBound]
      return String(format: "%.1f %% with ", 100 * trial.agreement) + "\(depth)"
    }
    log.notice(
      """
      \(extractor.name(with: config)): on \(sample.count) images, cross-validated agreement is \
      \(scores.joined(separator: ", ")) layers
      """)
    return candidates
  }
}

extension ClassifierConfig {
  /// The ranges of levels that are worth a trial. At each depth, the heads read either the last
  /// level alone, or all levels up to it.
  ///
  /// - Parameter depth: the number of layers, if the user has fixed it.
  fileprivate func levelRanges(depth: Int?) -> [ClosedRange<Int>] {
    let lastLevels = featureLayers.indices.filter { depth == nil || featureLayers[$0] == depth }
    return lastLevels.flatMap { last in
      let lastAlone = last...last
      let allUpToLast = 0...last
      return lastAlone == allUpToLast ? [lastAlone] : [lastAlone, allUpToLast]
    }
  }

  /// The part of an image's features that these levels contribute.
  fileprivate func columns(of levels: ClosedRange<Int>) -> Range<Int> {
    featureRanges[levels.lowerBound].lowerBound..<featureRanges[levels.upperBound].upperBound
  }
}

extension [EncoderSearch.Trial] {
  /// For each encoder and depth, in that order, the trial with the highest agreement.
  var bestOfEachDepth: [EncoderSearch.Trial] {
    Dictionary(grouping: self) { [$0.encoder, $0.levels.upperBound] }
      .sorted { $0.key.lexicographicallyPrecedes($1.key) }
      .compactMap { _, trials in trials.max { $0.agreement < $1.agreement } }
  }
}
