import CoordinatorCore
import Datasets
import Distillation
import Domain
import Evaluation
import BlobStore
import Logging
import WireFormat
import Store

/// Performs the state machine's long-running requests: datasets, checkpoint manifests and scores.
struct RequestHandler: Sendable {
  let samples: SampleBuilder
  let store: RunStore
  let evaluationSets: [Datasets.EvaluationSet]
  let input: RunInput
  let log: Logger

  /// Stores the manifest of a checkpoint whose shards are stored.
  func manifest(_ training: TrainingID, step: Int, _ shards: [SavedShard]) throws -> Event {
    guard let plan = try store.trainings().first(where: { $0.plan.training == training })?.plan
    else { preconditionFailure("\(training) was planned before it was begun") }
    let manifest = CheckpointManifest(plan, step: step, shards)
    let checkpoint = TrainingCheckpoint(step: step, state: try store.blobs.put(manifest.bytes))
    log.info("\(training): checkpoint after step \(step)")
    return .manifestWritten(training, checkpoint)
  }

  /// Keeps the outcome of probing for `dataset`.
  func probed(_ step: ProbeStep, iteration: Int) throws -> Event {
    switch step {
    case .needs(let jobs): return .probed(iteration: iteration, needs: jobs)
    case .selected(let candidates): return .selected(iteration: iteration, candidates: candidates)
    case .fitted(let model, let samples):
      let dataset = try store.blobs.put(encode(samples))
      try store.setFact(Fact.model("student"), model.hex)
      try store.setValue(
        Fact.classifier(iteration: iteration),
        FittedClassifier(model: model, dataset: dataset, samples: samples.count))
      return .probed(iteration: iteration, needs: nil)
    }
  }

  private struct FittedClassifier: Codable {
    var model: Digest
    var dataset: Digest
    var samples: Int
  }

  /// Builds the samples of a training run and stores them as a blob.
  func dataset(_ training: TrainingID) throws -> Event {
    if let fitted: FittedClassifier = try store.value(
      Fact.classifier(iteration: training.iteration))
    {
      return .datasetBuilt(
        training, dataset: fitted.dataset, samples: fitted.samples, classifier: fitted.model)
    }
    let samples = try self.samples.samples(of: training, input)
    log.info("\(training): \(samples.count) samples")
    if training == .pretraining { try store.setFact(Fact.pairs, "\(samples.count)") }
    if training.iteration == 1 { warnIfFewSteps(samples: samples.count) }
    let blob = try store.blobs.put(
      encode(samples + self.samples.validationSamples(for: training, input)))
    return .datasetBuilt(training, dataset: blob, samples: samples.count)
  }

  /// Scores one subject's answers to one evaluation set.
  func score(_ subject: EvaluationSubject, set: Int, iteration: Int) throws -> Event {
    if set == input.validation {
      return .evaluationScored(try validate(subject, set: set, iteration: iteration))
    }
    let items = evaluationSets[set].items
    let known = try store.results(of: subject, set: set, iteration: iteration)
    let answers = items.indices.map { known[$0]?.text }
    let truncated = known.values.count(where: \.stop.isTruncated)
    if subject != .studentBlind, truncated > 0 {
      log.warning(
        """
        \(input.evaluationSets[set].name): \(truncated) of the \(subject.rawValue)'s \
        \(items.count) replies were truncated, which may lower its score: see \
        `max_new_tokens.answer`
        """)
    }
    return .evaluationScored(
      Evaluation.score(answers, to: items, subject: subject, set: set, iteration: iteration))
  }

  /// A subject's agreement with the teacher, as the recipe scores it.
  private func validate(_ subject: EvaluationSubject, set: Int, iteration: Int) throws
    -> EvaluationScore
  {
    let scored = try input.recipe.score(
      store.results(of: subject, set: set, iteration: iteration), of: subject, iteration: iteration,
      teacher: store.results(of: .teacher, set: set, iteration: 0))
    if let note = scored.note { log.notice("\(note)") }
    if let warning = scored.warning { log.warning("\(warning)") }
    let questions = input.evaluationSets[set]
    // In the order of the items: early stopping pairs them.
    let credits = questions.items.indices.compactMap { scored.credits[$0] }
    var score = EvaluationScore(
      subject: subject.rawValue, set: set, iteration: iteration, items: credits.count,
      correct: Int(credits.reduce(0, +).rounded()), categories: [])
    if subject == .student { score.credits = credits.map { UInt8((100 * $0).rounded()) } }
    return score
  }

  private func warnIfFewSteps(samples count: Int) {
    let run = samples.run
    let steps = run.finetune.extended(to: run.minFinetuneSteps, samples: count).steps(
      samples: count)
    guard steps < 5 else { return }
    log.warning(
      """
      fine-tuning has only \(steps) \(steps == 1 ? "step" : "steps"), too few to learn from: \
      lower finetune.batch_size, or set finetune.min_steps
      """)
  }
}
