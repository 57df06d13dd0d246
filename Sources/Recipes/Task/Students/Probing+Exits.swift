import ComdBasics
import ComdCoordinatorCore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdTaskRules
import ComdTransformer

/// A classifier's heads, and the part of an extractor that they need.
struct ProbedStudent {
  var config: ClassifierConfig
  var heads: LinearHeads
  /// The range of the extractor's features that are the student's.
  var columns: Range<Int>
  /// See `EarlyExits.cost`; nil without exits.
  var costWithExits: Double?

  /// The student's part of an extractor's features.
  func features(in vector: FeatureVector) -> [Float] { Array(vector.values[columns]) }
}

// `EarlyExits` fits the early heads and chooses their margin. This extension decides whether a
// student may have exits, and which images they learn from.
extension Probing {
  /// Returns the student with early exits, or as it is if those are not allowed or do not pay.
  func addingEarlyExits(to student: ProbedStudent, _ choice: EncoderChoice) async throws
    -> ProbedStudent
  {
    let encoder = choice.trial.encoder
    guard let accuracyLossMax = toleratedLoss(with: encoder) else { return student }
    let extractor = try features.extractor(encoder)
    let sample = try await extractor.features(of: imagesForExits(with: encoder))
    let logprobs = sample.map { student.heads.logprobs(student.features(in: $0), on: compute) }
    // An exit would take a class that is known only by its name for one of the others.
    if choice.probe.usesNames, !coversAllClasses(logprobs) { return student }

    var config = extractor.config.keeping(0...choice.trial.levels.upperBound)
    let sites = config.featureRanges.dropLast().map { range in
      let operations = config.forwardOperations(features: range.upperBound)
      return EarlyExits.Site(
        featureCount: range.upperBound, cost: operations / config.forwardOperations)
    }
    guard
      let fitted = EarlyExits(
        at: sites, sample.map(\.values), finalLogprobs: logprobs, accuracyLossMax: accuracyLossMax,
        on: compute)
    else { return student }

    config.earlyExits = fitted.exits.map { .init(level: $0.site, margin: fitted.margin) }
    var linear = student.heads.ignoringFirst(student.columns.lowerBound)
    linear.earlyExits = fitted.exits.map { exit in
      let early = LinearHeads(sizes: heads.sizes, weight: exit.weight, bias: exit.bias)
      return LinearHeads.EarlyExit(early, margin: fitted.margin)
    }
    return ProbedStudent(
      config: config, heads: linear, columns: 0..<config.featureCount, costWithExits: fitted.cost)
  }

  /// The accuracy that exits may lose, as a fraction; nil if the student must have none.
  private func toleratedLoss(with encoder: Int) -> Double? {
    let hasFixedDepth = features.encoders[encoder].layers != nil
    if hasFixedDepth { return nil }
    let savesTime = task.plan.split.images >= task.parameters.exitImagesMin
    return savesTime ? task.parameters.exitLossMax : nil
  }

  /// A random sample of the examples and, if selection has computed their features, the candidates.
  /// It has no validation image. It has some examples of each class, because an exit would take the
  /// images of a class that it has never seen for one of the others.
  private func imagesForExits(with encoder: Int) async throws -> [Digest] {
    let candidates = task.parameters.selectsBeforeTraining ? task.plan.split.candidates ?? [] : []
    let all = Set(examples.images + candidates.map(\.digest)).sorted()
    try await features.compute(of: all, with: encoder)
    var random = SeededRandom(seed: task.settings.method.seed, "early exits")
    let shuffled = random.shuffled(all.filter(features.isReadable))
    return examples.sample(EarlyExits.imagesMax, of: shuffled, withExamplesOfEachClass: 3)
  }

  /// - Parameter logprobs: (images, heads, classes).
  private func coversAllClasses(_ logprobs: [[[Double]]]) -> Bool {
    heads.sizes.enumerated().allSatisfy { head, size in
      Set(logprobs.map { argmax($0[head]) }).count == size
    }
  }
}
