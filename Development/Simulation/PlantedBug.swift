/// Bugs that can be planted in the simulated processes, disks and workers, to test that the
/// checkers find them. The state machines of `CoordinatorCore` are not changed.
public enum PlantedBug: String, Hashable, Sendable, CaseIterable {
  /// The coordinator sends before the turn's changes are synced.
  case sendBeforeSync
  /// The coordinator treats every report as one for the latest attempt.
  case ignoreAttempts
  /// A second result for a job is stored as if it had been accepted.
  case acceptTwins
  /// Requests are distinguished only by model and image.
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
  /// The store forgets on a restart which jobs of the phase were quarantined.
  case forgetQuarantines
  /// The store forgets on a restart which job numbers were used.
  case forgetJobNumbers
  /// The store finds no decision, so that a restart repeats finished phases.
  case forgetDecisions
  /// The store does not record that a new phase has discarded a job.
  case forgetDiscards
  /// The store loses the text of a result that is not from the first attempt.
  case loseTexts
  /// The store does not record which results the recipe has read.
  case forgetUsedResults
  /// The store does not record whose unverified gradients a student has.
  case forgetUsedGradients
  /// The store forgets on a restart that the run is tainted.
  case forgetTaint
  /// A faulty worker's unverified results stay in the ledger.
  case keepUnverifiedResults
  /// The store does not record that a faulty worker's training steps are rolled back.
  case forgetRollbacks
  /// The coordinator process misreads the results of one worker.
  case misreadResults
  /// If several turns are synced together, the store writes the newest first.
  case syncBackwards
  /// A look-up finds results that were never stored.
  case inventResults
  /// The process does not tell the recipe of quarantined jobs.
  case dropQuarantined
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
  /// The process gives the recipe the student's jobs without their results.
  case loseResults
  /// The recipe skips its last training run.
  case skipTraining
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
