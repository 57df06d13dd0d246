import ComdDomain

// Results that another worker has to confirm, and faulty workers.

extension StoreModel {
  mutating func keepUnconfirmed(_ report: JobReport, from worker: WorkerID) {
    guard case .success(let result) = report.outcome else { return }
    update(report.job) { job in
      job.endedAttempts.insert(report.attempt)
      job.unconfirmed.append(
        UnconfirmedResult(worker: worker, attempt: report.attempt, result: result))
      if case .leased = job.state, report.attempt == job.attempts { job.state = .open }
    }
  }

  /// Retracts the results that only this worker has computed. If there are any, everything since
  /// the last finished training run is derived again. It follows `Retraction`.
  mutating func distrust(_ name: String) {
    distrusted.insert(name)
    trainingsAtDetection = finishedTrainings
    for place in jobs.indices {
      jobs[place].unconfirmed.removeAll { $0.worker.name == name }
      if case .leased(let holder) = jobs[place].state, holder.name == name {
        jobs[place].state = .open
      }
    }
    let retracted = results.filter { _, row in
      rows[row].worker == name && self[rows[row].job]?.confirmedBy.isSubset(of: [name]) == true
    }
    if retracted.isEmpty { return }
    for (address, row) in retracted where bug != .keepRetractedResults {
      results[address] = nil
      rows[row].isRetracted = true
    }
    forgetDerivedJobs(faultyWorker: name)
    if bug != .keepDerivedDecisions {
      let finished = finishedTrainings
      decisions = decisions.filter { $0.value.afterTraining < finished }
    }
    for (id, training) in trainings where training.export == nil {
      trainings[id]?.isVoid = true
      trainings[id]?.plan.checkpoint = nil
      trainings[id]?.stepsCommitted = 0
      trainings[id]?.position = training.position.map { _ in 0 }
      trainings[id]?.lastTotals = nil
      trainings[id]?.validationLosses = []
      losses[id] = nil
      unconfirmedSteps[id] = nil
    }
    phaseStart = jobs.count
    retractions += 1
  }

  /// Discards the jobs since the last finished training run, because their requests may contain a
  /// wrong result. A quarantine stays if another worker has given a reason for it.
  private mutating func forgetDerivedJobs(faultyWorker name: String) {
    for (place, job) in jobs.enumerated() where job.isUnfinished || place >= derivedStart {
      let isJustified = job.state == .quarantined && job.failures.values.contains { $0 != name }
      if !isJustified { jobs[place].state = .discarded }
    }
  }
}
