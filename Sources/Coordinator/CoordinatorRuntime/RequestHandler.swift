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

  /// Builds the samples of a training run and stores them as a blob.
  func dataset(_ training: TrainingID) throws -> Event {
    let samples = try self.samples.samples(of: training)
    log.info("\(training): \(samples.count) samples")
    if training == .pretraining { try store.setFact(Fact.pairs, "\(samples.count)") }
    if training.iteration == 1 { warnIfFewSteps(samples: samples.count) }
    let blob = try store.blobs.put(encode(samples))
    return .datasetBuilt(training, dataset: blob, samples: samples.count)
  }

  /// Scores one subject's answers to one evaluation set.
  func score(_ subject: EvaluationSubject, set: Int, iteration: Int) throws -> Event {
    if let task = samples.task, set == task.set {
      return .evaluationScored(try task.score(subject, iteration: iteration, log))
    }
    var items = evaluationSets[set].items
    if set == input.validation {
      let teacher = try store.answers(of: .teacher, set: set, iteration: 0)
      // Questions that the teacher could not answer do not count.
      for item in items.indices {
        items[item].expected = teacher[item].map { .like($0) } ?? .reference("")
      }
    }
    let known = try store.answers(of: subject, set: set, iteration: iteration)
    let answers = items.indices.map { known[$0] }
    // The validation set compares long answers by ROUGE-L, which tolerates truncation.
    if set != input.validation, subject != .studentBlind {
      let truncated = try store.truncatedAnswers(of: subject, set: set, iteration: iteration)
      if truncated > 0 {
        log.warning(
          """
          \(input.evaluationSets[set].name): \(truncated) of the \(subject.rawValue)'s \
          \(items.count) replies were truncated, which may lower its score: see \
          `max_new_tokens.answer`
          """)
      }
    }
    var score = Evaluation.score(
      answers, to: items, subject: subject, set: set, iteration: iteration)
    if subject == .student {
      let graded = EvaluationCredits(answers, to: items)
      try graded.keep(set: input.evaluationSets[set].name, iteration: iteration, in: store)
      if set == input.validation {
        score.credits = graded.credits.compactMap { $0.map { UInt8((100 * $0).rounded()) } }
      }
    }
    return .evaluationScored(score)
  }

  private func warnIfFewSteps(samples count: Int) {
    let run = samples.run
    let steps = run.finetune.extended(to: run.minFinetuneSteps, samples: count).steps(
      samples: count)
    guard run.task == nil, steps < 5 else { return }
    log.warning(
      """
      fine-tuning has only \(steps) \(steps == 1 ? "step" : "steps"), too few to learn from: \
      lower finetune.batch_size, or set finetune.min_steps
      """)
  }
}

extension RunStore {
  /// The answer to `Request.lookUp`.
  func lookUp(_ queries: [AddressQuery]) throws -> Event {
    let known = try ledger.results(for: queries.map(\.address))
    let found = queries.compactMap { query in
      known[query.address].map { KnownResult(job: query.job, result: $0) }
    }
    return .lookedUp(asked: queries.map(\.job), found: found)
  }
}
