import ComdMessages

// When a run aborts, with a reason, instead of retrying forever.

extension RunMachine {
  /// Ends the run: the process reports the reason and stops.
  mutating func abortRun(_ failure: RunFailure, _ effects: inout Effects) {
    guard self.failure == nil else { return }
    self.failure = failure
    effects.note(.aborted(failure))
    effects.request(.fail(failure))
  }

  /// Aborts the run if too many jobs were quarantined, or if no worker can use a model.
  mutating func abortIfJobsFail(at now: Moment, _ effects: inout Effects) {
    let quarantined = scheduler.board.quarantined
    if quarantined > MachineSettings.alwaysToleratedFailures, !outlook.toleratesFailures {
      let counts = scheduler.board.counts
      let jobs = counts.settled + counts.unsettled + outlook.toCome - outlook.optional
      let byShare = Int(Double(jobs) * settings.toleratedFailureShare)
      let allowed = max(MachineSettings.alwaysToleratedFailures, byShare)
      if quarantined > allowed {
        abortRun(.tooManyQuarantined(summary, jobs: jobs, allowed: allowed), &effects)
      }
    }
    if let (model, failures) = scheduler.unusableModel(at: now) {
      abortRun(.model(model, phase, failures), &effects)
    }
  }

  /// How the jobs of the current phase have ended so far.
  public var summary: PhaseSummary {
    let first = scheduler.board.firstQuarantined(10).map { job, reason in
      QuarantinedJob(job: job.id, label: job.label, reason: reason)
    }
    return PhaseSummary(
      phase: phase, ended: scheduler.board.counts.settled, quarantined: scheduler.board.quarantined,
      firstQuarantined: first)
  }

  /// Current failures, for status and explanations.
  var troubles: [Trouble] {
    var troubles: [Trouble] = []
    if let training, !training.failures.records.isEmpty {
      troubles.append(.training(training.plan.training, training.failures.all))
    }
    for (model, trials) in scheduler.board.trials.sorted(by: { $0.key < $1.key })
    where !trials.failures.records.isEmpty {
      troubles.append(.model(model, trials.failures.all))
    }
    if let first = scheduler.board.firstQuarantined(1).first {
      troubles.append(.jobs(quarantined: scheduler.board.quarantined, first.reason))
    }
    return troubles
  }
}
