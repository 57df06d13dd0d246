/// Bugs that can be planted in the simulated processes, disks and workers, to test that the
/// checkers find them. The state machines of `CoordinatorCore` are not changed.
public enum PlantedBug: String, Hashable, Sendable, CaseIterable {
  /// The coordinator sends before the turn's changes are synced.
  case sendBeforeSync
  /// The coordinator treats every report as one for the latest attempt.
  case ignoreAttempts
  /// A second result for a job is stored as if it had been accepted.
  case acceptTwins
  /// Requests are distinguished only by model, image and token limit.
  case coarseAddress
  /// The store forgets on a restart which worker has leased which job.
  case forgetLeases
  /// The store forgets on a restart which step attempt numbers were used.
  case forgetStepAttempt
  /// The store forgets on a restart how often jobs were handed out.
  case forgetAttempts
  /// The store records every third step as the following one.
  case miscountSteps
  /// A model's answer depends on the attempt.
  case moodyModels
  /// The store forgets on a restart which instructions belong to which iteration.
  case forgetIterations
  /// The store saves a new instruction with the text of its source instruction.
  case repeatWords
  /// The store loses the text of judgments in which the student's answer came first.
  case loseWords
  /// If several turns are synced together, the store writes the newest first.
  case syncBackwards
  /// A look-up finds results that were never stored.
  case inventResults
  /// Requests to score an evaluation are forgotten.
  case forgetScoring
  /// A worker applies a step as soon as it has the sum, before the commit.
  case applyBeforeCommit
  /// A checkpoint holds the initial weights of the training run, whatever its step.
  case staleCheckpoint
  /// Partial sums are added in the order in which they arrive.
  case sumInArrivalOrder
  /// A worker sends results without writing them to its spool.
  case skipSpool
  /// A worker applies an acknowledgment to all attempts at the job.
  case acknowledgeWholeJobs
  /// The coordinator treats every training failure as temporary and as the worker's first, so it
  /// retries forever.
  case forgetFailures
  /// The process finds no samples for the second fine-tuning.
  case loseSamples
  /// The store saves every assessment as unjudged.
  case loseVerdicts
  /// The coordinator process drops the reports about broken links.
  case dropLinkReports
  /// Workers report their speed instead of their compute time.
  case reportSpeedAsTime
  /// The decoder accepts every number, and the coordinator adds 1 to the step that a worker
  /// reports.
  case trustNumbers
  /// The coordinator process misreads the loss in the votes of one worker.
  case misreadVotes
}
