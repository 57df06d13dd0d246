public import Domain

/// A worker that could not do its part, and why.
public struct WorkerFailure: Hashable, Sendable {
  public var worker: WorkerID
  public var failure: JobFailure
  public init(worker: WorkerID, failure: JobFailure) {
    self.worker = worker
    self.failure = failure
  }
}

/// A job that was given up.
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
  /// No worker can answer with this model.
  case model(Digest, RunPhase, [WorkerFailure])
  /// More jobs of a phase were given up than the settings allow; `first`: some of them.
  case badRecords(RunPhase, count: Int, of: Int, allowed: Int, first: [QuarantinedJob])
  /// No job of a phase gave a usable result; `first`: some that were given up.
  case noUsableResults(RunPhase, jobs: Int, quarantined: Int, first: [QuarantinedJob])
  /// A training has nothing to learn from.
  case noSamples(TrainingID)

  public var description: String {
    switch self {
    case .training(let training, let step, let failures):
      "\(training) cannot be computed: step \(step) fails on \(text(of: failures)). Mend what is "
        + "named and start again: the run goes on where it stood"
    case .notFinite(let training, let step, let loss):
      "\(training) step \(step): the loss (\(loss)) or the gradient is no finite number. The "
        + "student keeps the weights from before this step. Lower the learning rate, or look for "
        + "broken weights and samples"
    case .model(let model, let phase, let failures):
      "\(phase.name) cannot go on: model \(model) fails on \(text(of: failures)). Mend what "
        + "is named and start again: the run goes on where it stood"
    case .badRecords(let phase, let count, let all, let allowed, let first):
      "\(phase.name): \(count) of \(all) jobs were given up, \(allowed) are allowed. "
        + list(first, of: count)
    case .noUsableResults(let phase, let jobs, let quarantined, let first):
      // Only in an assessment can jobs succeed and still be of no use.
      "\(phase.name) brought nothing: of \(jobs) jobs \(quarantined) were given up. "
        + (quarantined == jobs
          ? ""
          : "No reply of the judge has scores: begin a new run with a larger `models.judge`, or "
            + "with `method.scores: agreement`, which needs none. `comd judge check` tries one. ")
        + list(first, of: quarantined)
    case .noSamples(let training):
      "\(training) has no samples to learn from: all of its records were left out, as the log tells"
    }
  }
}

/// A failure in spite of which the run continues.
public enum Trouble: Hashable, Sendable, CustomStringConvertible {
  case training(TrainingID, [WorkerFailure])
  case model(Digest, [WorkerFailure])
  /// Jobs of the present phase that were given up; the first one's reason.
  case jobs(quarantined: Int, QuarantineReason)

  public var description: String {
    switch self {
    case .training(let training, let failures):
      "\(workers(failures.count)) cannot compute \(training): \(text(of: failures))"
    case .model(let model, let failures):
      "\(workers(failures.count)) cannot use model \(model): \(text(of: failures))"
    case .jobs(let count, let reason):
      "\(count) job\(count == 1 ? " was" : "s were") given up; the first: \(reason)"
    }
  }
}

private func workers(_ count: Int) -> String { count == 1 ? "1 worker" : "\(count) workers" }

private func list(_ jobs: [QuarantinedJob], of count: Int) -> String {
  if jobs.isEmpty { return "" }
  let rest = count > jobs.count ? "\n  and \(count - jobs.count) more" : ""
  return "The first of them:" + jobs.map { "\n  \($0)" }.joined() + rest
}
