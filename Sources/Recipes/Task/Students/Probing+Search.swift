import ComdCoordinatorCore
import ComdFormats
import ComdSettings
import ComdTaskRules
import ComdTransformer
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
    var search = EncoderSearch(encoders: features.encoders.count, images: examples.count)
    var latestCandidates: [Int: [Candidate]] = [:]
    while true {
      try Task.checkCancellation()
      switch search.next {
      case .evaluate(let encoder, let count):
        let countBefore = examples.count
        try await computeFeatures(
          of: examples.prefix(count).images, with: encoder,
          as: stage(ofTrying: encoder, again: latestCandidates[encoder] != nil))
        guard examples.count == countBefore else {
          // Trials are compared image by image, so they begin again without the unreadable images.
          search = EncoderSearch(encoders: features.encoders.count, images: examples.count)
          continue
        }
        let candidates = try crossValidateDepths(of: encoder, on: examples.prefix(count))
        latestCandidates[encoder] = candidates
        search.record(candidates.map(\.trial))
      case .choose(let trial):
        let candidates = latestCandidates[trial.encoder, default: []]
        return choice(of: trial, among: candidates, comparedWith: search.trials)
      }
    }
  }

  /// The search ends early if an encoder is good enough, so the later ones may never be tried.
  private func stage(ofTrying encoder: Int, again: Bool) -> Stage {
    let count = features.encoders.count
    let title =
      if count == 1 {
        Stage.extractingFeatures.title
      } else if again {
        "Trying encoder \(encoder + 1) on more images"
      } else {
        "Trying encoder \(encoder + 1) of up to \(count)"
      }
    return Stage(title, unit: "images", endsPhase: false)
  }

  /// Compares the depths of one encoder.
  ///
  /// - Precondition: its features of the examples have been computed.
  func searchDepths(of encoder: Int) throws -> EncoderChoice {
    let candidates = try crossValidateDepths(
      of: encoder, on: examples.prefix(EncoderSearch.imagesMax))
    let trials = candidates.map(\.trial)
    return choice(of: EncoderSearch.choice(among: trials), among: candidates, comparedWith: trials)
  }

  /// The most accurate heads on one encoder, whatever they cost.
  ///
  /// - Precondition: its features of the examples have been computed.
  func bestAtFullDepth(of encoder: Int) throws -> EncoderChoice {
    let sample = examples.prefix(EncoderSearch.imagesMax)
    let candidates = try crossValidate(encoder, upTo: lastLevels(of: encoder).suffix(1), on: sample)
    let best = candidates.reduce(candidates[0]) { $1.probe.loss < $0.probe.loss ? $1 : $0 }
    return choice(of: best.trial, among: candidates, comparedWith: [best.trial])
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

  /// The last level at each depth that is worth a trial, ascending: the user's depth, or else a
  /// third, two thirds and all of the layers.
  private func lastLevels(of encoder: Int) throws -> [Int] {
    let config = try features.extractor(encoder).config
    let thirds = (1...3).map { $0 * config.encoder.layerCount / 3 }
    let depths = features.encoders[encoder].layers.map { [$0] } ?? thirds
    return config.featureLayers.indices.filter { depths.contains(config.featureLayers[$0]) }
  }

  /// Evaluates probes that read one of these levels, either alone or with all levels before it.
  private func crossValidate(_ encoder: Int, upTo lastLevels: [Int], on sample: ProbeExamples)
    throws
    -> [Candidate]
  {
    let extractor = try features.extractor(encoder)
    let config = extractor.config
    let sampleFeatures = try extractor.features(of: sample)
    let names = try classNames.names(for: extractor, on: compute)
    let targets = sample.targets
    let ranges = lastLevels.flatMap { last in last == 0 ? [0...0] : [last...last, 0...last] }
    return ranges.map { levels in
      let probe = LinearProbe(
        sampleFeatures, columns: config.columns(of: levels), targets, names: names, on: compute)
      let trial = EncoderSearch.Trial(
        encoder: encoder, levels: levels, operations: config.keeping(levels).forwardOperations,
        credits: probe.credits, reducibleError: probe.reducibleError)
      return Candidate(trial: trial, probe: probe)
    }
  }

  /// Evaluates all depths of an encoder, and logs the result.
  private func crossValidateDepths(of encoder: Int, on sample: ProbeExamples) throws -> [Candidate]
  {
    let candidates = try crossValidate(encoder, upTo: lastLevels(of: encoder), on: sample)
    let extractor = try features.extractor(encoder)
    let config = extractor.config
    let best = candidates.map(\.trial.agreement).max() ?? 0
    log.notice(
      """
      \(extractor.modelName) at \(config.encoder.imageSize) pixels has a cross-validated agreement \
      of \(String(format: "%.1f %%", 100 * best)) on \(sample.count) images
      """)
    return candidates
  }
}

extension ClassifierConfig {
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
