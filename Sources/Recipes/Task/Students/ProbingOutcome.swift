import ComdFormats
import ComdMessages
import ComdTaskRules
import ComdTransformer

/// What an iteration's probing leaves for the verdict and the student's card.
struct ProbingOutcome: Codable {
  var report: ClassifierReport
  /// The chosen encoder's name in the settings, the side of its input in pixels, and its depth.
  var encoder: String
  var side: Int
  var layers: Int
  var features: StoredFeatures
  var peakBytes: Int?
  /// Nil unless cross-validation has found one.
  var gap: AgreementGap?
  var secondOpinion: SecondOpinion?
  /// Nil unless they still need a review.
  var disputes: [NameDispute]?

  static func fact(iteration: Int) -> String { "probing_\(iteration)" }

  init(
    of choice: EncoderChoice, _ student: ProbedStudent, gap: AgreementGap?,
    _ store: FeatureStore
  ) throws {
    func describe(_ trial: EncoderSearch.Trial) throws -> ClassifierReport.Trial {
      let extractor = try store.extractor(trial.encoder)
      return try ClassifierReport.Trial(trial, of: extractor, cost: store.cost(of: extractor))
    }
    // The report has one trial for each depth. At the chosen depth, that is the chosen trial, even
    // if other levels have a slightly higher agreement.
    let chosen = try describe(choice.trial)
    let trials = try choice.comparedTrials.bestOfEachDepth.map(describe).map { trial in
      trial.student == chosen.student ? chosen : trial
    }
    report = ClassifierReport(trials: trials, chosen: chosen)

    let extractor = try store.extractor(choice.trial.encoder)
    let config = student.config
    report.usesClassNames = choice.probe.usesNames
    if let cost = student.costWithExits {
      var average = choice.trial
      average.operations *= cost
      let estimate = try describe(average)
      report.earlyExits = ClassifierReport.EarlyExits(
        layers: config.earlyExits.map { config.featureLayers[$0.level] },
        gigaflops: estimate.gigaflops, imagesPerSecond: estimate.imagesPerSecond)
    }
    encoder = extractor.modelName
    side = config.encoder.imageSize
    layers = config.encoder.layerCount
    features = StoredFeatures(
      extractor: extractor.model, count: extractor.config.featureCount,
      offset: student.columns.lowerBound)
    peakBytes = try store.cost(of: extractor).peakBytes
    self.gap = gap
  }
}

extension ClassifierReport.Trial {
  /// - Parameter cost: the extractor's, which runs at its full depth.
  fileprivate init(_ trial: EncoderSearch.Trial, of extractor: FeatureExtractor, cost: WorkCost) {
    // Decoding an image takes the same time at every depth, and the layers in proportion.
    let fractionOfLayers = trial.operations / extractor.config.forwardOperations
    let seconds = cost.imageSeconds + fractionOfLayers * (cost.towerSeconds - cost.imageSeconds)
    let isMeasured = seconds > 1e-6
    self.init(
      student: extractor.name(with: extractor.config.keeping(trial.levels)),
      agreement: trial.agreement, images: trial.credits.count, gigaflops: trial.operations / 1e9,
      imagesPerSecond: isMeasured ? Double(cost.images) / seconds : nil)
  }
}
