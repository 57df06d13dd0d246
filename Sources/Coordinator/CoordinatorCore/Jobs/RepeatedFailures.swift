import ComdMessages

/// Distinguishes transient failures from permanent ones. It records the failures of one task that
/// several workers try: a training run, or the jobs of a model.
///
/// The failures are fatal when
/// 1. two workers have failed for a reason that is not specific to one machine, or
/// 2. every connected worker has failed twice, the second time in a new try. Lost workers that may
///    return are waited for.
///
/// Workers are identified by name, so a restarted worker does not count as a second one.
///
/// Until then the others continue, and failed workers try again at growing intervals. A success
/// clears the failures of that worker. It also shows that the task is possible, so the earlier
/// failures of other workers count only for the second rule.
struct RepeatedFailures: Sendable {
  struct Record: Sendable {
    var worker: WorkerID
    var failure: JobFailure
    /// Failed tries since its last success.
    var tries: Int
    var at: Moment
    /// The task works on another worker, so the failure is specific to this one.
    var isOwn: Bool
  }

  private(set) var records: [String: Record] = [:]
  /// Since when the second rule applies.
  private var stuckSince: Moment?

  /// - Parameter isOwn: the task is known to work on another worker.
  mutating func failed(
    _ failure: JobFailure, on worker: WorkerID, tries: Int, isOwn: Bool = false, at now: Moment
  ) {
    var tries = tries
    // Another process of this worker has failed before.
    if let before = records[worker.name], before.worker != worker { tries += before.tries }
    records[worker.name] = Record(
      worker: worker, failure: failure, tries: tries, at: now, isOwn: isOwn)
  }

  func hasFailed(_ worker: WorkerID) -> Bool { records[worker.name] != nil }

  mutating func worked(on worker: WorkerID) {
    if records.isEmpty { return }
    records[worker.name] = nil
    for other in records.keys { records[other]?.isOwn = true }
  }

  /// Notes that a worker has left. A failure that may affect all workers is remembered.
  mutating func left(_ worker: WorkerID) {
    if let record = records[worker.name], record.isOwn || record.failure.isMachineSpecific {
      records[worker.name] = nil
    }
  }

  /// Whether no worker will succeed.
  ///
  /// - Parameters:
  ///   - workers: all connected workers that could.
  ///   - isAnyoneAway: a lost worker may return; it is given `patience` to do so.
  mutating func areFatal(
    for workers: [WorkerID], isAnyoneAway: Bool, patience: Duration, at now: Moment
  ) -> Bool {
    if records.isEmpty { return false }
    if records.values.count(where: { !$0.isOwn && !$0.failure.isMachineSpecific }) > 1 {
      return true
    }
    guard !workers.isEmpty, workers.allSatisfy({ records[$0.name].map { $0.tries > 1 } ?? false })
    else {
      stuckSince = nil
      return false
    }
    let since = stuckSince ?? now
    stuckSince = since
    return !isAnyoneAway || now - since >= patience
  }

  /// Sorted by worker.
  var all: [WorkerFailure] {
    records.values.map { WorkerFailure(worker: $0.worker, failure: $0.failure) }
      .sorted { $0.worker.name < $1.worker.name }
  }
}

/// Records how the jobs of one model end, and decides whether a failure is the fault of the job.
///
/// It is, if the worker's previous job with this model succeeded. If the worker had no success yet,
/// or fails at a second job in a row, the worker or the model is at fault: the job goes to other
/// workers, and the failure does not count against it.
struct ModelTrials: Sendable {
  /// Failures that were not the fault of a job.
  var failures = RepeatedFailures()
  /// Some worker has completed a job, so the model is usable.
  var hasWorked = false
  /// Workers whose last job succeeded (nil), or that have failed only at this job since then.
  private var trusted: [WorkerID: JobID?] = [:]

  mutating func worked(on worker: WorkerID) {
    hasWorked = true
    trusted[worker] = .some(nil)
    failures.worked(on: worker)
  }

  /// - Parameter since: when the worker was given the job; nil if unknown.
  /// - Returns: whether the job is at fault.
  mutating func failed(
    _ failure: JobFailure, _ job: Job, on worker: WorkerID, since: Moment?, at now: Moment
  ) -> Bool {
    switch failure {
    case .imageUnreadable, .promptTooLong, .requestRefused: return true
    case .blobUnavailable(let blob, _) where blob != job.request.model: return true
    case .blobUnavailable, .modelUnusable, .outOfMemory, .machineFault: break
    }
    // A failed fine-tuning command would not do better with other samples.
    if !job.request.isFineTuning, let alone = trusted[worker], alone == nil || alone == job.id {
      trusted[worker] = .some(job.id)
      return true
    }
    trusted[worker] = nil
    let before = failures.records[worker.name]
    // A job that was leased before the recorded failure is not a new try.
    let isFresh = before.map { record in since.map { $0 > record.at } ?? false } ?? true
    // The tries of earlier processes are added.
    let own = before.map { $0.worker == worker ? $0.tries : 0 } ?? 0
    failures.failed(
      failure, on: worker, tries: own + (isFresh ? 1 : 0), isOwn: hasWorked,
      at: isFresh ? now : before?.at ?? now)
    return false
  }

  mutating func left(_ worker: WorkerID) {
    trusted[worker] = nil
    failures.left(worker)
  }

  /// Whether a worker failed so recently that it is not given jobs of this model.
  func isAvoided(by worker: WorkerID, at now: Moment, pause: Duration) -> Bool {
    guard let record = failures.records[worker.name] else { return false }
    return now < record.at + pause * (1 << min(record.tries, 6))
  }
}
