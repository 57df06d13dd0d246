import ComdCoordinatorCore
import ComdMessages
import ComdStore

extension Change {
  /// Describes the committed change in one line of the trace log.
  var words: String {
    switch self {
    case .phase(let phase, _): "phase \(phase.name)"
    case .jobsCreated(let jobs): "\(jobs.count) jobs from \(jobs.first?.id.number ?? 0)"
    case .leased(let job, let attempt, let worker):
      "\(JobAttempt(job, attempt: attempt)) leased to \(worker)"
    case .accepted(let report, let worker): "\(report.jobAttempt) accepted from \(worker)"
    case .unconfirmed(let report, let worker):
      "\(report.jobAttempt) from \(worker) waits for another worker's result"
    case .reused(let job, _): "\(job) answered by a result that was known"
    case .failed(let report, let worker): "\(report.jobAttempt) failed on \(worker)"
    case .duplicate(let report, let worker, let equal):
      "\(report.jobAttempt) from \(worker) \(equal ? "equals" : "differs from") the accepted one"
    case .quarantined(let job): "\(job) quarantined"
    case .discarded(let job): "\(job) discarded"
    case .resultsUsed(let job): "results up to \(job) used"
    case .modelWorked(let model): "model \(model) works"
    case .trainingPlanned(let plan): "\(plan.training) planned, \(plan.stepsTotal) steps"
    case .attemptOpened(let training, let attempt): "\(training) attempt \(attempt) opened"
    case .rolledBack(let training, let attempt, let toBeginning):
      "\(training) rolled back\(toBeginning ? " to its beginning" : ""), attempt \(attempt) opened"
    case .stepCommitted(let training, let step, let totals):
      "\(training) step \(step) committed, attempt \(totals.attempt)"
    case .stepCost(let training, _, let cost): "\(training): \(cost.tokensRead) tokens in the step"
    case .stepConfirmed(let training, let step): "\(training) step \(step) confirmed"
    case .shardSaved(let training, let step, let saved):
      "\(training) shard \(saved.shard) after step \(step) saved"
    case .checkpointed(let training, let checkpoint):
      "\(training) checkpoint at step \(checkpoint.step)"
    case .gradientsUsed(let names): "unverified gradients of \(names.joined(separator: ", ")) used"
    case .trainingFinished(let export): "\(export.training) gave model \(export.model)"
    case .workerJoined(let worker, _): "\(worker) joined"
    case .workerLeft(let worker, let reason): "\(worker) left: \(reason)"
    case .workerBusy(let worker, let milliseconds): "\(worker) busy for \(milliseconds) ms"
    case .distrusted(let worker): "\(worker) excluded as faulty"
    }
  }

  /// Whether older checkpoints may have become obsolete.
  var makesStatesOld: Bool {
    switch self {
    case .checkpointed, .trainingFinished, .rolledBack(_, _, toBeginning: true): true
    default: false
    }
  }
}

extension Effect {
  /// The history event for this effect, stored in the same transaction.
  var history: HistoryEvent? {
    switch self {
    case .persist(.phase(let phase, _)):
      HistoryEvent(kind: HistoryEvent.phase, subject: phase.name, words: "")
    case .note(.corruptsResults(let faulty)):
      HistoryEvent(kind: HistoryEvent.faultyWorker, subject: faulty.name, words: faulty.description)
    case .persist, .note, .send, .request: nil
    }
  }
}
