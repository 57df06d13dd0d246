public import Distillation
public import Domain

/// A worker that could not do its part, and why.
public struct WorkerFailure: Hashable, Sendable {
  public var worker: WorkerID
  public var failure: JobFailure
}

/// A job that was quarantined.
public struct QuarantinedJob: Hashable, Sendable, CustomStringConvertible {
  public var job: JobID
  /// The record that it is about, if that was read from a file.
  public var record: String?
  public var reason: QuarantineReason

  public var description: String {
    "\(job)" + (record.map { " (record \($0))" } ?? "") + ": \(reason)"
  }
}

/// Why a run cannot continue. This is not part of the run's state: after a restart, the run tries
/// again where it stopped.
public enum RunFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// No worker can compute this step.
  case training(TrainingID, step: Int, [WorkerFailure])
  /// The loss or the gradient is infinite or NaN.
  case notFinite(TrainingID, step: Int, loss: Double)
  /// No worker can run inference with this model.
  case model(Digest, RunPhase, [WorkerFailure])
  /// More jobs of a phase were quarantined than the settings allow; `first`: some of them.
  case badRecords(RunPhase, count: Int, of: Int, allowed: Int, first: [QuarantinedJob])
  /// No job of a phase produced a usable result; `first`: some that were quarantined.
  case noUsableResults(RunPhase, jobs: Int, quarantined: Int, first: [QuarantinedJob])
  /// Every reply to a request for a first instruction was rejected.
  case noInstructions(replies: Int, usable: Int = 0, example: FirstDecision?)
  /// A training run has no samples.
  case noSamples(TrainingID)

  public var description: String {
    switch self {
    case .training(let training, let step, let failures):
      "\(training) cannot continue: step \(step) fails on \(text(of: failures)). Fix the error "
        + "and rerun the command to resume"
    case .notFinite(let training, let step, let loss):
      "\(training) step \(step): the loss (\(loss)) or the gradient is not finite. The student "
        + "keeps the weights from before this step. Lower the learning rate, or check for "
        + "corrupt weights or samples"
    case .model(let model, let phase, let failures):
      "\(phase.title) cannot continue: model \(model) fails on \(text(of: failures)). Fix the "
        + "error and rerun the command to resume"
    case .badRecords(let phase, let count, let all, let allowed, let first):
      "\(phase.title): \(count) of \(all) jobs were quarantined; at most \(allowed) are allowed. "
        + list(first, of: count)
    case .noUsableResults(let phase, let jobs, let quarantined, let first):
      // Only in an assessment can jobs succeed and still be unusable.
      "\(phase.title) has no usable results: \(quarantined) of \(jobs) jobs were quarantined. "
        + (quarantined == jobs
          ? ""
          : "No reply of the judge contains scores. Start a new run with a larger `models.judge`, "
            + "or with `method.scores: agreement`, which needs no judge. ")
        + list(first, of: quarantined)
    case .noInstructions(let replies, let usable, let example):
      (usable == 0
        ? "none of the teacher's \(replies) replies is a usable instruction"
        : "\(replies - usable) of the teacher's first \(replies) instructions are unusable")
        + (example.map { " (the first: \($0))" } ?? "")
        + ". Start a new run with another teacher, a larger `max_new_tokens.instruction` or your "
        + "own \(PromptRole.bootstrap.fileName) in the `prompts` folder, or write the file "
        + "`data.instructions` yourself and rerun the command to resume"
    case .noSamples(let training):
      "\(training) has no samples to train on: all of its records were skipped (see the log)"
    }
  }
}

/// A non-fatal failure: the run continues.
public enum Trouble: Hashable, Sendable, CustomStringConvertible {
  case training(TrainingID, [WorkerFailure])
  case model(Digest, [WorkerFailure])
  /// Jobs of the current phase that were quarantined, with the first one's reason.
  case jobs(quarantined: Int, QuarantineReason)

  public var description: String {
    switch self {
    case .training(let training, let failures):
      "\(workers(failures.count)) cannot compute \(training): \(text(of: failures))"
    case .model(let model, let failures):
      "\(workers(failures.count)) cannot use model \(model): \(text(of: failures))"
    case .jobs(let count, let reason):
      "\(count) job\(count == 1 ? " was" : "s were") quarantined; the first: \(reason)"
    }
  }
}

private func workers(_ count: Int) -> String { count == 1 ? "1 worker" : "\(count) workers" }

private func list(_ jobs: [QuarantinedJob], of count: Int) -> String {
  if jobs.isEmpty { return "" }
  let rest = count > jobs.count ? "\n  and \(count - jobs.count) more" : ""
  return "The first of them:" + jobs.map { "\n  \($0)" }.joined() + rest
}
