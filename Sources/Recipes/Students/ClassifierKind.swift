import ComdProbing
import ComdBlobStore
import ComdCoordinatorRuntime
import ComdDistillation
import ComdDomain
import ComdSchemas
import ComdSettings
import ComdStore
import ComdTasks

/// Linear heads on the features of a vision encoder, which is frozen unless `finetune` trains it.
/// The encoder and its depth are chosen by cross-validation: see `EncoderSearch`.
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
  private var isFrozen: Bool { settings.finetune.trained == .heads }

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
    let fitted = try await run.phase(.probing(iteration)) {
      // The training images that an encoder has selected are the wrong sample for another search.
      let keepsEncoder = iteration > 1 || task.parameters.keepsSelectingEncoder
      let kept: Int? = keepsEncoder ? try run.store.value(Self.selectingEncoder) : nil
      let encoder = kept.flatMap { encoders.indices.contains($0) ? $0 : nil }
      return try await probing(on: answered, run).fitClassifier(keeping: encoder)
    }
    // With a frozen encoder the plan has no steps, and its student is the fitted classifier.
    let id = TrainingID(iteration: iteration)
    return try await run.phase(.fineTuning(iteration)) {
      try await run.train(id) {
        let arguments = settings.finetune.extended(
          to: settings.minSteps.finetune, samples: fitted.samples)
        return task.inputs.plan(
          id, of: fitted.model, on: fitted.dataset, samples: fitted.samples, arguments)
      }
    }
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

  func describeStudent(of iteration: Int, examples: Int) throws -> StudentDescription {
    let fact = ProbingOutcome.fact(iteration: iteration)
    guard let outcome: ProbingOutcome = try task.store.value(fact) else {
      throw StoreError.corrupt(path: task.store.ledger.path, reason: "its classifier is missing")
    }
    // A local encoder's path is not for others to see.
    let model = outcome.encoder.hasPrefix("/") ? lastPart(of: outcome.encoder) : outcome.encoder
    var description = StudentDescription(
      origin: "A classifier on \(outcome.layers) layers of \(Markdown.code(model)), "
        + (isFrozen ? "fitted" : "fine-tuned"),
      usage: classifierUsage(side: outcome.side) + (outcome.report.earlyExits?.usage ?? ""),
      classifier: report(of: outcome, examples: examples), gap: outcome.gap)
    description.secondOpinion = outcome.secondOpinion
    if isFrozen {
      let speedWithExits = outcome.report.earlyExits?.imagesPerSecond
      description.speed = (
        speedWithExits ?? outcome.report.chosen.imagesPerSecond, outcome.peakBytes
      )
      description.features = outcome.features
    } else {
      description.baseline = try storedAnswers(of: outcome.model)
    }
    return description
  }

  /// The answers about the validation images that were stored when the classifier was fitted.
  private func storedAnswers(of model: Digest) throws -> [Digest: TaskAnswer] {
    let prompt = task.classifierPrompt
    let addresses = task.validation.images.map { Digest(of: prompt.request(about: $0, to: model)) }
    let known = try task.store.ledger.results(for: addresses)
    var replies: [Int: GenerationResult] = [:]
    for (item, address) in addresses.enumerated() { replies[item] = known[address] }
    return task.validation.answers(in: replies, isZeroShot: false)
  }

  private func report(of outcome: ProbingOutcome, examples: Int) -> ClassifierReport {
    var report = outcome.report
    report.isFineTuned = !isFrozen
    // A training step costs about three forward passes.
    let forwardPasses = Double(settings.finetune.epochs * examples)
    report.fineTuningOperations = 3e9 * report.chosen.gigaflops * forwardPasses
    report.isAutomatic = settings.classifier?.isAutomatic == true
    report.rerun = retrainingCommand(after: task.store.folder)
    return report
  }
}
