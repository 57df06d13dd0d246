public import ComdMessages

/// A worker that could not do its part, and why.
public struct WorkerFailure: Hashable, Sendable {
  public var worker: WorkerID
  public var failure: JobFailure
}

/// A job that was quarantined.
public struct QuarantinedJob: Hashable, Sendable, CustomStringConvertible {
  public var job: JobID
  public var label: JobLabel
  /// The record that it is about, if that was read from a file. Only the recipe knows it.
  public var record: String?
  public var reason: QuarantineReason

  public init(job: JobID, label: JobLabel, reason: QuarantineReason) {
    self.job = job
    self.label = label
    self.reason = reason
  }

  public var description: String {
    "\(job)" + (record.map { " (record \($0))" } ?? "") + ": \(reason)"
  }
}

/// How the jobs of a phase have ended so far.
public struct PhaseSummary: Hashable, Sendable {
  public var phase: RunPhase
  /// The jobs that have got a result or were quarantined.
  public var ended: Int
  public var quarantined: Int
  /// The first ten of the quarantined jobs.
  public var firstQuarantined: [QuarantinedJob]

  public init(phase: RunPhase, ended: Int, quarantined: Int, firstQuarantined: [QuarantinedJob]) {
    self.phase = phase
    self.ended = ended
    self.quarantined = quarantined
    self.firstQuarantined = firstQuarantined
  }
}

/// Why a run cannot continue. After a restart, the run tries again where it stopped, unless it is
/// tainted.
public enum RunFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// No worker can compute this step.
  case training(TrainingID, step: Int, [WorkerFailure])
  /// The loss or the gradient is infinite or NaN.
  case notFinite(TrainingID, step: Int, loss: Double)
  /// No worker can run inference with this model.
  case model(Digest, RunPhase, [WorkerFailure])
  /// More jobs of a phase were quarantined than the settings allow.
  case tooManyQuarantined(PhaseSummary, jobs: Int, allowed: Int)
  /// No job of a phase has produced a usable result. `advice` says why, if some did succeed.
  case noUsableResults(PhaseSummary, advice: String = "")
  /// The run has used unverified results or gradients of these faulty workers.
  case tainted(by: [String])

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
    case .tooManyQuarantined(let summary, let jobs, let allowed):
      "\(summary.phase.title): \(summary.quarantined) of \(jobs) jobs were quarantined; at most "
        + "\(allowed) are allowed. \(retryAdvice)To continue without them, raise "
        + "`data.max_invalid_fraction`. " + list(summary.firstQuarantined, of: summary.quarantined)
    case .noUsableResults(let summary, let advice):
      "\(summary.phase.title) has no usable results: \(summary.quarantined) of \(summary.ended) "
        + "jobs were quarantined. \(summary.quarantined > 0 ? retryAdvice : "")\(advice)"
        + list(summary.firstQuarantined, of: summary.quarantined)
    case .tainted(let workers):
      "the run cannot continue, because it has used unverified results of a faulty worker: "
        + workers.joined(separator: ", ")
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

private let retryAdvice = "Fix the error and rerun the command to retry them. "

private func workers(_ count: Int) -> String { count == 1 ? "1 worker" : "\(count) workers" }

private func list(_ jobs: [QuarantinedJob], of count: Int) -> String {
  if jobs.isEmpty { return "" }
  let rest = count > jobs.count ? "\n  and \(count - jobs.count) more" : ""
  return "The first of them:" + jobs.map { "\n  \($0)" }.joined() + rest
}
