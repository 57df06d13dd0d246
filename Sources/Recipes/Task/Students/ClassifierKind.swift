import ComdBasics
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// Linear heads on the features of a frozen vision encoder. The encoder and its depth are
/// chosen by cross-validation: see `EncoderSearch`.
final class ClassifierKind: ActiveLearner {
  /// The fact with the index of the encoder that selects images.
  private static let selectingEncoder = "encoder"

  private let task: PlannedTask
  private let encoders: [ClassifierSettings.Encoder]
  private let heads: ClassHeads
  private let classNames: ClassNameEmbedder
  /// Selecting images and fitting the classifier share the probes of the latest iteration.
  private var latest: Probing?

  private var settings: RunSettings { task.settings }

  /// Nil unless the settings name a classifier.
  init?(_ task: PlannedTask) {
    guard let classifier = task.settings.classifier, let heads = task.definition.heads else {
      return nil
    }
    self.task = task
    self.heads = heads
    classNames = ClassNameEmbedder(heads, task)
    encoders = classifier.encoders
  }

  /// A classifier has no heads before it has seen answers.
  func initialStudent(_ run: RunContext) -> Digest? { nil }

  func prompt(isTrained: Bool) -> TaskPrompt { task.classifierPrompt }

  func train(_ previous: Digest?, on answered: TrainingSet, _ run: RunContext) async throws
    -> Digest
  {
    let iteration = answered.iteration
    let student = try await run.phase(.probing(iteration)) {
      // The training images that an encoder has selected are the wrong sample for another search.
      let keepsEncoder = iteration > 1 || task.parameters.keepsSelectingEncoder
      let kept: Int? = keepsEncoder ? try run.store.value(Self.selectingEncoder) : nil
      let encoder = kept.flatMap { encoders.indices.contains($0) ? $0 : nil }
      return try await probing(on: answered, run).fitClassifier(keeping: encoder)
    }
    try task.adopt(student, fittedOn: answered)
    return student
  }

  func select(
    from candidates: [TaskSplit.Item], given answered: TrainingSet, _ run: RunContext,
    batchSize: (StudentUncertainty) throws -> Int
  ) async throws -> [TaskSplit.Item] {
    try await run.enter(.probing(answered.iteration))
    let probing = try probing(on: answered, run)
    // The first search decides, since another encoder would need all candidates' features again.
    let encoder = try await run.once(Self.selectingEncoder) {
      try await probing.bestEncoder().trial.encoder
    }
    guard encoders.indices.contains(encoder) else {
      throw StoreError.corrupt(path: run.store.ledger.path, reason: "it names an unknown encoder")
    }
    return try await probing.select(from: candidates, with: encoder, batchSize: batchSize)
  }

  private func probing(on answered: TrainingSet, _ run: RunContext) throws -> Probing {
    if let latest, latest.iteration == answered.iteration { return latest }
    let probing = try Probing(
      answered.examples(), iteration: answered.iteration, heads: heads, classNames: classNames,
      encoders: encoders, task,
      run)
    latest = probing
    return probing
  }

  // MARK: Reporting

  func describeStudent(of iteration: Int) throws -> StudentDescription {
    let fact = ProbingOutcome.fact(iteration: iteration)
    guard let outcome: ProbingOutcome = try task.store.value(fact) else {
      throw StoreError.corrupt(path: task.store.ledger.path, reason: "its classifier is missing")
    }
    // A local encoder's path is not for others to see.
    let model = outcome.encoder.hasPrefix("/") ? lastPart(of: outcome.encoder) : outcome.encoder
    var description = StudentDescription(
      origin: "A classifier on \(outcome.layers) layers of \(Markdown.code(model)), fitted",
      usage: classifierUsage(side: outcome.side) + (outcome.report.earlyExits?.usage ?? ""),
      classifier: report(of: outcome), gap: outcome.gap)
    description.secondOpinion = outcome.secondOpinion
    let speedWithExits = outcome.report.earlyExits?.imagesPerSecond
    description.speed = (speedWithExits ?? outcome.report.chosen.imagesPerSecond, outcome.peakBytes)
    description.features = outcome.features
    return description
  }

  private func report(of outcome: ProbingOutcome) -> ClassifierReport {
    var report = outcome.report
    report.isAutomatic = settings.classifier?.isAutomatic == true
    report.rerun = retrainingCommand(after: task.store.folder)
    return report
  }
}
