import ComdBackends
import ComdBasics
import ComdBlobStore
import ComdCoordinatorCore
import ComdCoordinatorRuntime
import ComdFormats
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import ComdTransformer
import Logging

/// Fits a classifier on one iteration's examples: linear heads on the features of a frozen encoder.
///
/// An encoder has a few **feature layers**, whose pooled outputs are concatenated into an image's
/// features. A **level** is an index into these layers. The heads read a range of levels, and the
/// encoder is cut off after the last of them, which gives its **depth**. A **probe** has the heads'
/// hyperparameters for one such range, and a **trial** is a probe's cross-validated agreement.
///
/// `Probing+Search.swift` compares encoders and depths, `Probing+Selection.swift` selects the
/// teacher's next images, and `Probing+Exits.swift` lets easy images skip layers.
/// `Probing+SecondOpinion.swift` decides which answers to trust.
final class Probing {
  let iteration: Int
  let heads: ClassHeads
  let task: PlannedTask
  let features: FeatureStore
  let classNames: ClassNameEmbedder
  let compute: Compute
  /// Unreadable images are removed, and the names may overrule answers.
  var examples: ProbeExamples
  /// Selecting images and fitting the classifier may both need the search, which is slow.
  private var latestSearch: EncoderChoice?
  /// The fraction of the examples that earlier heads have selected for their small margins.
  private let selectedShare: Double

  var log: Logger { task.inputs.log }

  /// - Throws: `PreparationError.model` if there are too few examples.
  init(
    _ answered: [TaskExample], iteration: Int, heads: ClassHeads, classNames: ClassNameEmbedder,
    encoders: [ClassifierSettings.Encoder], _ task: PlannedTask, _ run: RunContext
  ) throws {
    self.iteration = iteration
    self.heads = heads
    self.task = task
    self.classNames = classNames
    features = FeatureStore(encoders, reusesStoredExtractors: iteration > 1, task, run)
    compute = try Compute(threads: defaultThreads())
    examples = ProbeExamples(answered, heads: heads, seed: task.settings.method.seed)
    let selectsByMargin = task.settings.method.selection == .margin
    let selected = answered.count { selectsByMargin && $0.image.iteration > 1 }
    selectedShare = Double(selected) / Double(max(1, answered.count))
    warnOfInexpressibleAnswers(in: answered)
    try requireEnoughExamples()
  }

  /// Fits the heads on all examples, and stores the classifier.
  ///
  /// - Parameter encoder: the index of an encoder that is already chosen; nil searches for one.
  /// - Returns: the digest of its manifest.
  func fitClassifier(keeping encoder: Int?) async throws -> Digest {
    var opinion = try decidedOpinion()
    let choice =
      if let following = try await followNames(&opinion) {
        following
      } else {
        try await chooseEncoderAndDepth(keeping: encoder)
      }
    let extractor = try features.extractor(choice.trial.encoder)
    let exampleFeatures = try extractor.features(of: examples)
    var student = ProbedStudent(
      config: extractor.config.keeping(choice.trial.levels),
      heads: fitHeads(choice.probe, on: exampleFeatures), columns: choice.probe.columns)

    // Among related images, cross-validation would also overrate the exits.
    let gap = findGap(of: choice.probe, on: exampleFeatures)
    let hasRelatedImages = gap != nil || task.options.grouping == .folder
    if !hasRelatedImages { student = try await addingEarlyExits(to: student, choice) }

    let model = try publish(student, from: extractor)
    try answerValidationSet(as: model, with: student, from: extractor)
    var outcome = try ProbingOutcome(of: choice, student, gap: gap, features)
    let found = opinion == nil ? try findDisputes() : nil
    outcome.secondOpinion = opinion ?? found?.opinion
    outcome.disputes = found?.disputes
    try task.store.setValue(ProbingOutcome.fact(iteration: iteration), outcome)
    logStudent(outcome.report)
    return model
  }

  private func logStudent(_ report: ClassifierReport) {
    let usesNames = report.usesClassNames == true
    let namesText = usesNames ? "; it also uses text embeddings of the class names" : ""
    log.notice("the student is \(report.chosen.student) (model:pixels:layers)\(namesText)")
    if !usesNames, !task.options.descriptions.isEmpty {
      log.warning(
        """
        the descriptions of the classes are not used: they need all layers of a SigLIP 2 encoder, \
        and have to help in cross-validation
        """)
    }
  }

  // MARK: Choosing the encoder

  /// The result of `searchEncoders` for the present examples.
  func bestEncoder() async throws -> EncoderChoice {
    if let latestSearch, isCurrent(latestSearch) { return latestSearch }
    let choice = try await searchEncoders()
    latestSearch = choice
    return choice
  }

  /// Afterwards, the ledger has the chosen encoder's features of all examples and validation
  /// images.
  private func chooseEncoderAndDepth(keeping encoder: Int?) async throws -> EncoderChoice {
    if let encoder {
      try await computeFeatures(of: examples.images + task.validation.images, with: encoder)
      guard task.parameters.searchesDepth else { return try bestAtFullDepth(of: encoder) }
      return try searchDepths(of: encoder)
    }
    while true {
      let choice = try await bestEncoder()
      let images = examples.images + task.validation.images
      try await computeFeatures(of: images, with: choice.trial.encoder)
      if isCurrent(choice) { return choice }
    }
  }

  /// Whether no example has been removed since the choice was made.
  private func isCurrent(_ choice: EncoderChoice) -> Bool { choice.exampleCount == examples.count }

  /// Has the workers compute features, and removes the examples for which that fails.
  ///
  /// - Throws: `PreparationError.model` if too few examples are left.
  func computeFeatures(
    of images: [Digest], with encoder: Int, as stage: Stage = .extractingFeatures
  ) async throws {
    try await features.compute(of: images, with: encoder, as: stage)
    examples.remove(features.unreadable)
    try requireEnoughExamples()
  }

  // MARK: Fitting

  /// Fits the heads on all examples, with a probe's hyperparameters.
  ///
  /// - Parameter exampleFeatures: (examples, features).
  func fitHeads(_ probe: LinearProbe, on exampleFeatures: [[Float]]) -> LinearHeads {
    let sharpening = 1 + task.parameters.sharpeningGain * selectedShare
    let fitted = probe.fit(exampleFeatures, examples.targets, sharpening: sharpening, on: compute)
    return LinearHeads(sizes: heads.sizes, weight: fitted.weight, bias: fitted.bias)
  }

  /// - Returns: the digest of the classifier's manifest.
  private func publish(_ student: ProbedStudent, from extractor: FeatureExtractor) throws -> Digest
  {
    var config = student.config
    config.headSizes = heads.sizes
    config.labels = heads.labels
    return try task.inputs.preparation.publish(pinned: nil) { folder in
      let classifier = try Model.classifier(
        config, from: extractor.source, heads: student.heads,
        pixelMapping: task.options.pixelMapping)
      try classifier.save(folder: folder, precision: .f16)
    }
  }

  /// Stores the answers that a worker would give, so that none has to load the classifier for its
  /// evaluation.
  private func answerValidationSet(
    as model: Digest, with student: ProbedStudent, from extractor: FeatureExtractor
  ) throws {
    let images = task.validation.images.filter(features.isReadable)
    let form = task.classifierPrompt.form
    let replies = try extractor.features(of: images).map { vector in
      try student.heads.result(for: student.features(in: vector), in: form, on: compute)
    }
    try task.keep(replies, about: images, of: model)
  }

  // MARK: Checks

  /// Whether the heads do clearly worse on folders, or else on series of files, that they have not
  /// seen. With another grouping than `auto`, the user has already said how images are related.
  private func findGap(of probe: LinearProbe, on exampleFeatures: [[Float]]) -> AgreementGap? {
    guard task.options.grouping == .auto else { return nil }
    let sample = examples.prefix(BlockedValidation.imagesMax)
    let validation = BlockedValidation(
      probe, Array(exampleFeatures.prefix(sample.count)), sample.targets, on: compute)
    let folders = sample.names.map { folder(ofImage: $0) }
    return AgreementGap(.folder, agreements: validation.acrossFolders(folders))
      ?? AgreementGap(.series, agreements: validation.acrossSeries(sample.names))
  }

  /// Leave-one-out cross-validation needs two examples.
  private func requireEnoughExamples() throws {
    guard examples.count < 2 else { return }
    throw PreparationError.model(
      path: task.settings.data.images,
      what: "too few images have a valid answer to learn from. \(PreparationError.newRunAdvice)")
  }

  private func warnOfInexpressibleAnswers(in answered: [TaskExample]) {
    let inexpressible = answered.filter { !canExpress($0.answer) }
    guard let first = inexpressible.first else { return }
    log.warning(
      """
      a classifier cannot give \(inexpressible.count) of the training answers, such as \
      \(first.answer.prefix(100)); if arrays may repeat a value, name a VLM as --student
      """)
  }

  /// Whether heads that are sure of an answer's classes give that answer. Some documents of a
  /// schema are no combination of classes, such as an array that repeats a value.
  private func canExpress(_ answer: String) -> Bool {
    guard let expressed = heads.classes(of: answer).flatMap(heads.answer(withClasses:)) else {
      return false
    }
    return task.definition.agree(expressed, answer)
  }
}
