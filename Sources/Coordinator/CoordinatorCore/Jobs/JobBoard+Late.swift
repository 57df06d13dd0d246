import ComdMessages

// Stragglers: jobs that take longer than usual.

extension JobBoard {
  /// Records how long a job took on this worker.
  mutating func took(_ time: Duration, _ job: Job, on worker: WorkerID) {
    let tokens = job.request.maxTokens
    for name in [worker.name, nil] {
      paces[PaceKey(worker: name, model: job.request.model), default: LatencyEstimator()]
        .add(time, tokens: tokens)
    }
  }

  /// The upper bound of the usual time per token for a model's jobs on this worker.
  func usualPerToken(of model: Digest, on worker: String) -> Duration? {
    paces[PaceKey(worker: worker, model: model)]?.usualPerToken
  }

  /// The upper bound of a job's usual duration on this worker; nil if not known yet.
  func usual(_ job: Job, on worker: WorkerID) -> Duration? {
    // Each fine-tuning job has different samples.
    if hasExternalEngine || job.request.isFineTuning { return nil }
    return usualPerToken(of: job.request.model, on: worker.name)
      .map { $0 * max(job.request.maxTokens, 1) }
  }

  /// Leased jobs that a second worker may finish sooner, the most overdue first.
  ///
  /// Once no job is queued for its first result and three quarters of the phase are done, a job is
  /// late if it takes longer than usual across all workers. Before that, or without an estimate, it
  /// is late once one worker has held it for `aloneMax`: that worker may never finish it.
  func late(at now: Moment) -> [JobID] {
    let most = counts.settled * 4 >= (counts.settled + counts.unsettled) * 3
    let isEnding = open.haveResults && most && !hasExternalEngine
    var usual: [Digest: Duration] = [:]
    for (key, pace) in paces where key.worker == nil { usual[key.model] = pace.usualPerToken }
    var late: [(id: JobID, by: Duration)] = []
    for leases in held.values {
      for (id, lease) in leases where now - lease.since > timing.speculateAfter {
        guard let entry = entries[id], entry.holders.count == 1, !isSuspect(id),
          !servers.isServed(entry.job.request.model),
          // If the worker's usual time is known, `expire` ends the lease.
          isEnding || self.usual(entry.job, on: lease.worker) == nil
        else { continue }
        let time =
          isEnding
          ? usual[entry.job.request.model].map {
            $0 * max(entry.job.request.maxTokens, 1)
          } : nil
        let allowed = max(min(time ?? aloneMax, aloneMax), timing.speculateAfter)
        let elapsed: Duration = now - lease.since
        let by = elapsed - allowed
        if by > .zero { late.append((id, by)) }
      }
    }
    return late.sorted { ($1.by, $0.id) < ($0.by, $1.id) }.map(\.id)
  }

  /// How long a job stays with one worker while others are idle. Servers may have to load a model
  /// first.
  private var aloneMax: Duration {
    hasExternalEngine ? timing.fineTuningPatience : timing.stuckAfter * 2
  }

  /// Gives a late job to a second worker as well, unless that worker has it or has failed at it.
  mutating func speculate(
    _ id: JobID, on worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) -> Assignment? {
    guard let entry = entries[id], let first = leases(of: id).first, entry.holders.count == 1,
      first.worker.name != worker.name,
      // The failure may have been transient, and the other worker may never finish the job.
      now - first.since > aloneMax * 2
        || !entry.failedOn.contains(worker.name) && !entry.stuckOn.contains(worker.name),
      entry.cannotConfirm?.contains(worker.name) != true,
      servers.mayCompute(entry.job.request.model, worker.name),
      workersToAvoid(at: now)[entry.job.request.model]?.contains(worker.name) != true
    else { return nil }
    counts.speculated += 1
    effects.note(.speculated(id, on: worker, beside: first.worker, after: now - first.since))
    return give(id, to: worker, at: now, &effects)
  }

  /// Whether the open job is a fine-tuning job whose checkpoints are on a lost worker that may
  /// return.
  mutating func isKeptForOther(than worker: String, at now: Moment) -> Bool {
    guard let home = fineTuningHome, home.worker != worker else { return false }
    let until = home.until ?? now + timing.fineTuningPatience
    fineTuningHome = (home.worker, until)
    return now < until
  }
}
