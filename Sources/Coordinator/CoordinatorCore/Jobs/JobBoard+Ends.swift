import ComdMessages

// How jobs end.

extension JobBoard {
  /// Handles a job report. The worker may delete it afterwards.
  mutating func report(
    _ report: JobReport, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard let entry = entries[report.job] else {
      if report.job.number > created || report.job.number < 1 {
        effects.note(.invalidMessage(worker, .unknownJob(report.job)))
      } else if report.isSuccess {
        effects.request(.recall(report, from: worker))
      }
      return
    }
    guard report.address == entry.job.address else {
      effects.note(.invalidMessage(worker, .addressMismatch(report.job)))
      return
    }
    guard wasGiven(report, to: worker, entry.givenTo, &effects) else { return }
    guard entry.job.request.admits(report.outcome) else {
      effects.note(.invalidMessage(worker, .otherResultType(report.job)))
      return
    }
    if case .quarantined = entry.state { return }
    switch report.outcome {
    case .success, .fineTuned: succeeded(entry, report, from: worker, at: now, &effects)
    case .failure(let failure): failed(entry, failure, report, from: worker, at: now, &effects)
    }
  }

  private mutating func succeeded(
    _ entry: Entry, _ report: JobReport, from worker: WorkerID, at now: Moment,
    _ effects: inout Effects
  ) {
    let model = entry.job.request.model
    if trials[model]?.hasWorked != true { effects.persist(.modelWorked(model)) }
    trials[model, default: ModelTrials()].worked(on: worker)
    for lease in leases(of: report.job)
    where lease.worker == worker && lease.attempt == report.attempt {
      took(now - lease.since, entry.job, on: worker)
      lastResults[worker.name] = now
    }
    if entry.job.request.isFineTuning { trainersLost.remove(worker.name) }
    if mustBeConfirmed(entry), case .success(let result) = report.outcome,
      !confirm(result, report, from: worker, &effects)
    {
      return
    }
    accept(report, from: worker, &effects)
  }

  /// Ends a job and all that have the same request.
  mutating func accept(_ report: JobReport, from worker: WorkerID, _ effects: inout Effects) {
    guard let entry = entries[report.job] else { return }
    effects.persist(.accepted(report, from: worker))
    counts.accepted += 1
    for lease in leases(of: report.job) where lease.worker != worker {
      effects.send(lease.worker, .cancel([report.job]))
    }
    finish(report.job)
    effects.settled.append(EndedJob(entry.job, report.outcome))
    for follower in entry.followers { reuse(follower, report.outcome, &effects) }
  }

  /// Compares a result that was reported after the job had ended with the stored one. If it is from
  /// another attempt, this is a free check; otherwise it is only a resent report.
  mutating func recalled(
    _ report: JobReport, from worker: WorkerID, _ accepted: AcceptedResult, _ effects: inout Effects
  ) {
    guard report.address == accepted.address else {
      effects.note(.invalidMessage(worker, .addressMismatch(report.job)))
      return
    }
    guard wasGiven(report, to: worker, accepted.givenTo, &effects) else { return }
    guard case .success(let result) = report.outcome, report.attempt != accepted.attempt else {
      return
    }
    let equal = accepted.result.agrees(with: result)
    counts.duplicatesCompared += 1
    effects.persist(.duplicate(report, from: worker, equal: equal))
    if !equal {
      counts.duplicatesDiffering += 1
      effects.note(.duplicateResultMismatch(report.job, from: worker))
    }
  }

  /// Whether this worker was given the reported attempt. An earlier incarnation counts, too: after
  /// a restart, a worker reports the results in its spool.
  private func wasGiven(
    _ report: JobReport, to worker: WorkerID, _ givenTo: [String], _ effects: inout Effects
  ) -> Bool {
    guard (1...max(1, givenTo.count)).contains(report.attempt), !givenTo.isEmpty else {
      effects.note(.invalidMessage(worker, .attemptNeverMade(report.job, attempt: report.attempt)))
      return false
    }
    guard givenTo[report.attempt - 1] == worker.name else {
      effects.note(.invalidMessage(worker, .notGiven(report.job, attempt: report.attempt)))
      return false
    }
    return true
  }

  /// Counts a failure of any attempt, and ends the lease of that attempt only. Only failures that
  /// are the fault of the job count against it; see `ModelTrials`.
  private mutating func failed(
    _ entry: Entry, _ failure: JobFailure, _ report: JobReport, from worker: WorkerID,
    at now: Moment, _ effects: inout Effects
  ) {
    let lease = leases(of: report.job).first { $0.attempt == report.attempt }
    // Otherwise a worker with many expired attempts could report a failure for all of them at once.
    guard lease != nil || report.attempt == entry.attempts,
      !entry.failedAttempts.contains(report.attempt)
    else { return }
    counts.failures += 1
    effects.note(.failed(report.job, on: worker, failure))
    let isOwn = trials[entry.job.request.model, default: ModelTrials()]
      .failed(failure, entry.job, on: worker, since: lease?.since, at: now)
    var changed = entry
    changed.failedAttempts.insert(report.attempt)
    if report.attempt == entry.attempts { changed.holder = nil }
    if isOwn {
      effects.persist(.failed(report, from: worker))
      changed.failures += 1
      changed.failure = failure
      if !changed.failedOn.contains(worker.name) { changed.failedOn.append(worker.name) }
    } else {
      if !changed.stuckOn.contains(worker.name) { changed.stuckOn.append(worker.name) }
      open.clearAffinity(worker.name)
    }
    entries[report.job] = changed
    if case .requestRefused = failure, servers.isServed(entry.job.request.model) {
      // A worker that calls an endpoint has already retried.
      quarantine(report.job, .failures(changed.failures, failure), &effects)
    } else if changed.failedOn.count >= limits.failedWorkersMax {
      quarantine(
        report.job, .failedOn(workers: changed.failedOn.sorted(), changed.failure), &effects)
    } else if changed.failures >= limits.failuresMax {
      quarantine(report.job, .failures(changed.failures, changed.failure), &effects)
    } else {
      requeue(after: report)
    }
  }

  /// Ends the lease of the reported attempt, and queues the job again unless another worker has it.
  mutating func requeue(after report: JobReport) {
    if entries[report.job]?.state == .waiting {
      open.remove(report.job)
      putBack(report.job)
    } else if let lease = leases(of: report.job).first(where: { $0.attempt == report.attempt }) {
      endLease(report.job, of: lease.worker)
      if entries[report.job]?.holders.isEmpty == true { putBack(report.job) }
    }
  }

  /// For each model, the names of workers that recently failed at its jobs, through no fault of the
  /// jobs.
  func workersToAvoid(at now: Moment) -> [Digest: Set<String>] {
    var workersToAvoid: [Digest: Set<String>] = [:]
    for (model, trials) in trials where !trials.failures.records.isEmpty {
      let names = trials.failures.records.values
        .filter { trials.isAvoided(by: $0.worker, at: now, pause: timing.goneAfter) }
        .map(\.worker.name)
      if !names.isEmpty { workersToAvoid[model] = Set(names) }
    }
    return workersToAvoid
  }

  /// The first jobs that were quarantined in this phase, by number.
  func firstQuarantined(_ most: Int) -> [(job: Job, reason: QuarantineReason)] {
    var found: [(job: Job, reason: QuarantineReason)] = []
    for entry in entries.values {
      if case .quarantined(let reason) = entry.state { found.append((entry.job, reason)) }
    }
    return Array(found.sorted { $0.job.id < $1.job.id }.prefix(most))
  }

  mutating func reuse(_ id: JobID, _ outcome: JobOutcome, _ effects: inout Effects) {
    guard let entry = entries[id] else { return }
    effects.persist(.reused(id, address: entry.job.address))
    counts.reused += 1
    finish(id)
    effects.settled.append(EndedJob(entry.job, outcome))
    for follower in entry.followers { reuse(follower, outcome, &effects) }
  }

  /// A job that has a result is not quarantined merely because no other worker can confirm it.
  mutating func quarantine(_ id: JobID, _ reason: QuarantineReason, _ effects: inout Effects) {
    guard let entry = entries[id], !acceptUnconfirmed(id, &effects) else { return }
    effects.persist(.quarantined(id))
    effects.note(.quarantined(id, subject: text(of: entry.job), reason))
    counts.quarantined += 1
    quarantined += 1
    settle(id)
    entries[id]?.state = .quarantined(reason)
    entries[id]?.followers = []
    effects.settled.append(EndedJob(entry.job, nil))
    for follower in entry.followers { quarantine(follower, .sameRequest(as: id), &effects) }
  }

  /// Ends a job whose request a limit does not allow, and all that have the same request. They are
  /// discarded, so a recipe that asks again gets new jobs.
  mutating func decline(_ id: JobID, at limit: ReachedLimit, _ effects: inout Effects) {
    guard let entry = entries[id] else { return }
    if case .quarantined = entry.state { return }
    effects.persist(.discarded(id))
    finish(id)
    effects.settled.append(EndedJob(entry.job, nil, declinedAt: limit))
    for follower in entry.followers { decline(follower, at: limit, &effects) }
  }

  /// Ends the jobs that are still unfinished, because the recipe no longer needs them.
  mutating func discardUnfinished(_ effects: inout Effects) {
    guard !isSettled else { return }
    for (id, entry) in entries.sorted(by: { $0.key < $1.key }) {
      if case .quarantined = entry.state { continue }
      effects.persist(.discarded(id))
      for worker in entry.holders { effects.send(worker, .cancel([id])) }
      finish(id)
    }
  }

  /// Removes a job that has ended.
  private mutating func finish(_ id: JobID) {
    settle(id)
    guard let entry = entries.removeValue(forKey: id) else { return }
    if byAddress[entry.job.address] == id { byAddress[entry.job.address] = nil }
  }

  private mutating func settle(_ id: JobID) {
    for worker in entries[id]?.holders ?? [] { endLease(id, of: worker) }
    open.remove(id)
    suspects.remove(id)
    counts.unsettled -= 1
    counts.settled += 1
  }

  mutating func endLease(_ id: JobID, of worker: WorkerID) {
    guard held[worker]?.removeValue(forKey: id) != nil else { return }
    if held[worker]?.isEmpty == true { held[worker] = nil }
    entries[id]?.holders.removeAll { $0 == worker }
    if entries[id]?.holders.isEmpty == true { counts.leased -= 1 }
  }

  /// Ends a lease without a result. A second worker that has the job continues.
  mutating func takeBack(_ id: JobID, from worker: WorkerID, _ effects: inout Effects) {
    endLease(id, of: worker)
    counts.reassigned += 1
    guard entries[id]?.holders.isEmpty == true else { return }
    // Confirming a result must not crash more workers.
    if isSuspect(id), acceptUnconfirmed(id, &effects) { return }
    if let lost = entries[id]?.lostAlone, lost >= limits.lostAloneMax {
      quarantine(id, .lostWorkers(lost), &effects)
    } else if let attempts = entries[id]?.attempts, attempts >= limits.attemptsMax {
      quarantine(id, .attempts(attempts), &effects)
    } else {
      putBack(id)
    }
  }

  mutating func putBack(_ id: JobID) {
    guard let entry = entries[id] else { return }
    entries[id]?.state = .waiting
    open.insert(
      entry.job, failedOn: entry.failedOn + entry.stuckOn, attempts: entry.attempts,
      aloneFrom: isSuspect(id) ? entry.aloneFrom : nil, cannotConfirm: entry.cannotConfirm)
  }
}

// After a restart.

extension JobBoard {
  /// Restores jobs from the store, in id order, before anything else happens.
  ///
  /// Leases are renewed once, so that their workers can reconnect and confirm the jobs. Look-ups
  /// without an answer are requested again.
  ///
  /// - Parameter ended: the number of further jobs, which have results.
  mutating func restore(
    _ jobs: [RestoredJob], ended: Int, lookUp: Bool, at now: Moment, _ effects: inout Effects
  ) {
    counts.settled += ended
    var queries: [AddressQuery] = []
    for restored in jobs {
      let job = restored.job
      var entry = Entry(job: job, givenTo: restored.givenTo, state: .awaitingLookUp)
      entry.failures = restored.failedOn.count
      for name in restored.failedOn where !entry.failedOn.contains(name) {
        entry.failedOn.append(name)
      }
      entry.unconfirmed = restored.unconfirmed
      entries[job.id] = entry
      counts.unsettled += 1
      switch restored.state {
      case .quarantined where !job.request.isFineTuning:
        settle(job.id)
        quarantined += 1
        entries[job.id]?.state = .quarantined(.failures(entry.failures, nil))
      case .leased(let worker)
      where !servers.isServed(job.request.model) || job.request.isFineTuning:
        hold(job.id, worker, attempt: restored.givenTo.count, at: now)
      case .open, .leased, .quarantined:
        // Endpoint workers exit with the coordinator. If only the state machine restarted, the
        // worker is still running, lists the job in its next heartbeat, and keeps it.
        if case .leased(let worker) = restored.state { entries[job.id]?.holder = worker }
        guard !joinEarlier(job, &effects) else { continue }
        if lookUp, restored.givenTo.isEmpty || servers.isServed(job.request.model) {
          queries.append(AddressQuery(job: job.id, address: job.address))
        } else {
          putBack(job.id)
        }
      }
      if byAddress[job.address] == nil { byAddress[job.address] = job.id }
    }
    if !queries.isEmpty { effects.request(.lookUp(queries)) }
  }
}
