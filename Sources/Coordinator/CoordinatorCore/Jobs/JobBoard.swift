import ComdMessages

/// The number of jobs in each state, and of events since the coordinator started.
struct JobCounts: Hashable, Sendable {
  /// Created and not settled.
  var unsettled = 0
  var leased = 0
  /// Ended in the current phase, with a result or quarantined.
  var settled = 0
  var accepted = 0
  var reused = 0
  var failures = 0
  var quarantined = 0
  /// Leases taken back from a worker that was lost, did not hold the job or was stuck in it.
  var reassigned = 0
  /// Late jobs that were given to a second worker as well.
  var speculated = 0
  var duplicatesCompared = 0
  var duplicatesDiffering = 0
}

/// Tracks every job of the current phase that has no result yet: which workers hold it, how often
/// it was tried, and why it was quarantined.
///
/// `awaitingLookUp` → `waiting` → `leased` → removed. A lease that ends without a result puts the
/// job back to `waiting`; too many failures end in `quarantined`. The first valid result wins,
/// whichever attempt it comes from, because results depend only on the request. Jobs with a result
/// are removed, so the board's size depends only on unfinished work. If several jobs have the same
/// request, only the first is handed out, and the others end with it.
///
/// A job has one lease, or two if its worker is late at the end of a phase.
struct JobBoard: Sendable {
  enum State: Hashable, Sendable {
    case awaitingLookUp
    case waiting
    case leased
    /// Has the same request as that job and ends with it.
    case following(JobID)
    case quarantined(QuarantineReason)
  }

  /// A worker's right to a job until it expires or is renewed.
  struct Lease: Hashable, Sendable {
    let worker: WorkerID
    let attempt: Int
    let since: Moment
    var until: Moment
    /// The worker has confirmed that it holds the job.
    var listed = false

    mutating func renew(until: Moment) {
      self.until = until
      listed = true
    }
  }

  struct Entry: Sendable {
    var job: Job
    /// Names of the workers to which it was given, one for each attempt.
    var givenTo: [String] = []
    var attempts: Int { givenTo.count }
    var failedOn: [String] = []
    /// Attempts whose failure has been counted.
    var failedAttempts: Set<Int> = []
    var failures = 0
    /// The last failure; nil also if it is from before a restart.
    var failure: JobFailure?
    /// Workers on which the job was stuck, or failed through no fault of its own.
    var stuckOn: [String] = []
    /// Number of workers lost while they held the job; `lostAlone`: while they held nothing else. A
    /// worker that is lost with it again counts only if others were lost with it, too, or if there
    /// is no other one.
    var lostWith = 0
    var lostAlone = 0
    var lostNames: Set<String> = []
    /// When a job that may crash workers can be given to the next one.
    var aloneFrom = Moment.zero
    /// The worker that was given the latest attempt.
    var holder: WorkerID?
    /// Workers with a lease on the job, in the order of their attempts; empty unless it is leased.
    var holders: [WorkerID] = []
    var state: State
    var followers: [JobID] = []
    /// Results that another worker has to confirm, in order of arrival.
    var unconfirmed: [UnconfirmedResult] = []
    /// How often the workers have been asked to recompute their results, because these differ.
    var recomputations = 0
  }

  var entries: [JobID: Entry] = [:]
  var open = OpenJobs()
  var counts = JobCounts()
  private(set) var created: Int64
  /// For each address, the first job that has it.
  var byAddress: [Digest: JobID] = [:]
  /// Kept apart from `entries`, so that heartbeats can renew leases without touching the jobs.
  var held: [WorkerID: [JobID: Lease]] = [:]
  /// Jobs that may crash workers, because several workers were lost while they held them.
  var suspects: Set<JobID> = []
  var paces: [PaceKey: LatencyEstimator] = [:]
  /// When each worker, by name, last finished a job.
  var lastResults: [String: Moment] = [:]
  /// Successes and failures by model; kept from phase to phase.
  var trials: [Digest: ModelTrials] = [:]
  /// Jobs of the current phase that were quarantined.
  var quarantined = 0
  var servers = ModelServers()
  /// Nil: no result has to be confirmed.
  var verification: Verification?
  /// Since when confirmations have been the only remaining work.
  var confirmingSince: Moment?
  /// How often the wait for confirmations timed out.
  var confirmationsMissed = 0
  let limits: Limits
  let timing: Timing

  /// Job times are recorded for each model, by worker and (nil) over all workers.
  struct PaceKey: Hashable, Sendable {
    var worker: String?
    var model: Digest
  }

  /// Whether workers use an external inference engine. It may take minutes to load a model, so no
  /// job counts as late.
  var hasExternalEngine = false
  /// The worker that was lost while fine-tuning the student, and has the checkpoints. Other workers
  /// get the job after `until`, which is set when the first one asks.
  var fineTuningHome: (worker: String, until: Moment?)?
  /// Names of the workers that were lost while fine-tuning and have not finished such a job since.
  var trainersLost: Set<String> = []

  /// Jobs that a worker holds, in id order.
  func held(by worker: WorkerID) -> [JobID] { held[worker]?.keys.sorted() ?? [] }
  /// In the order of their attempts.
  func leases(of id: JobID) -> [Lease] {
    entries[id]?.holders.compactMap { held[$0]?[id] } ?? []
  }
  func heldCount(_ worker: WorkerID) -> Int { held[worker]?.count ?? 0 }
  var isSettled: Bool { counts.unsettled == 0 }

  /// The id for a job that is about to be added.
  mutating func nextID() -> JobID {
    created += 1
    return JobID(created)
  }

  /// Adds new jobs. A job with the same address as an earlier one follows it, or is quarantined if
  /// the earlier one was.
  mutating func add(_ jobs: [Job], lookUp: Bool, _ effects: inout Effects) {
    guard !jobs.isEmpty else { return }
    effects.persist(.jobsCreated(jobs))
    var queries: [AddressQuery] = []
    for job in jobs {
      precondition(entries[job.id] == nil, "\(job.id) is added once")
      counts.unsettled += 1
      entries[job.id] = Entry(job: job, state: .awaitingLookUp)
      guard !joinEarlier(job, &effects) else { continue }
      byAddress[job.address] = job.id
      if lookUp {
        queries.append(AddressQuery(job: job.id, address: job.address))
      } else {
        putBack(job.id)
      }
    }
    if !queries.isEmpty { effects.request(.lookUp(queries)) }
  }

  /// Links a job to an earlier one with the same request; false if there is none.
  mutating func joinEarlier(_ job: Job, _ effects: inout Effects) -> Bool {
    guard let earlier = byAddress[job.address], earlier != job.id,
      let state = entries[earlier]?.state
    else { return false }
    switch state {
    case .quarantined: quarantine(job.id, .sameRequest(as: earlier), &effects)
    case .awaitingLookUp, .waiting, .leased, .following:
      entries[job.id]?.state = .following(earlier)
      entries[earlier]?.followers.append(job.id)
    }
    return true
  }

  /// Handles the answer to a look-up: jobs with cached results end, and the others are queued.
  mutating func lookedUp(_ asked: [JobID], found: [KnownResult], _ effects: inout Effects) {
    let results = Dictionary(found.map { ($0.job, $0.result) }, uniquingKeysWith: { $1 })
    for job in asked.sorted() {
      guard let entry = entries[job], entry.state == .awaitingLookUp else { continue }
      if let result = results[job] {
        reuse(job, .success(result), &effects)
      } else {
        putBack(job)
      }
    }
  }

  /// Leases jobs to a worker, up to `count`.
  mutating func lease(
    to joined: JoinedWorker, count: Int, workers: [String], at now: Moment, _ effects: inout Effects
  ) -> [Assignment] {
    if isKeptForOther(than: joined.id.name, at: now) { return [] }
    var assignments: [Assignment] = []
    var lastModel = joined.lastModel
    if !suspects.isEmpty, held[joined.id]?.keys.contains(where: isSuspect) == true { return [] }
    let workersToAvoid = workersToAvoid(at: now)
    while assignments.count < count {
      let idle = heldCount(joined.id) * 2 < max(joined.capacity, 1)
      guard
        let id = open.take(
          for: joined.id.name, lastModel: lastModel, cached: joined.hello.models, servers: servers,
          workersToAvoid: workersToAvoid, workers: workers, capacity: joined.capacity,
          mayTakeOver: idle, holdsNothing: heldCount(joined.id) == 0, at: now),
        let assignment = give(id, to: joined.id, at: now, &effects)
      else { break }
      lastModel = assignment.request.model
      assignments.append(assignment)
      if isSuspect(id) { break }
    }
    return assignments
  }

  /// Whether the job may crash workers. If so, its worker is given no other job meanwhile.
  func isSuspect(_ id: JobID) -> Bool { suspects.contains(id) }

  /// Starts a new attempt at a job, in addition to a running one if there is one.
  mutating func give(
    _ id: JobID, to worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) -> Assignment? {
    entries[id]?.givenTo.append(worker.name)
    guard let entry = entries[id] else { return nil }
    let attempt = entry.attempts
    hold(id, worker, attempt: attempt, at: now)
    effects.persist(.leased(id, attempt: attempt, to: worker))
    return Assignment(
      job: id, attempt: attempt, address: entry.job.address, request: entry.job.request)
  }

  /// Records a lease.
  mutating func hold(_ id: JobID, _ worker: WorkerID, attempt: Int, at now: Moment) {
    guard var entry = entries[id] else { return }
    if entry.holders.isEmpty { counts.leased += 1 }
    entry.holders.append(worker)
    entry.holder = worker
    entry.state = .leased
    entries[id] = entry
    held[worker, default: [:]][id] = Lease(
      worker: worker, attempt: attempt, since: now, until: now + timing.leaseDuration)
  }

  /// The assignments that a worker should have, to be sent again when it reconnects.
  func assignments(of worker: WorkerID) -> [Assignment] {
    held(by: worker).compactMap { id in
      guard let entry = entries[id], let lease = held[worker]?[id] else { return nil }
      return Assignment(
        job: id, attempt: lease.attempt, address: entry.job.address,
        request: entry.job.request)
    }
  }

  /// Renews the leases of the jobs that a worker reports holding.
  ///
  /// A job whose lease has expired stays with its worker, as the same attempt, if no other worker
  /// was given it.
  /// - Returns: jobs that the worker should drop, because others have them or they have ended.
  mutating func renew(_ worker: WorkerID, holding: [JobID], at now: Moment) -> [JobID] {
    var others: [JobID] = []
    // Taken out of the dictionary, so that it is changed in place and not copied.
    var leases = held.removeValue(forKey: worker) ?? [:]
    for id in holding where leases[id]?.renew(until: now + timing.leaseDuration) == nil {
      others.append(id)
    }
    if !leases.isEmpty { held[worker] = leases }
    return others.filter { id in
      guard let entry = entries[id], entry.state == .waiting, entry.holder == worker,
        !entry.stuckOn.contains(worker.name)
      else { return true }
      open.remove(id)
      hold(id, worker, attempt: entry.attempts, at: now)
      held[worker]?[id]?.renew(until: now + timing.leaseDuration)
      return false
    }
  }

  /// Ends all leases of a worker that has left.
  ///
  /// - Parameters:
  ///   - isLoss: the worker was lost and did not leave: one of its jobs may have crashed it.
  ///   - isOnly: there is no other worker.
  mutating func release(
    _ worker: WorkerID, isLoss: Bool, isOnly: Bool = true, at now: Moment, _ effects: inout Effects
  ) {
    let jobs = held(by: worker)
    for id in jobs where isLoss {
      guard let lease = held[worker]?[id], lease.listed else { continue }
      if entries[id]?.job.request.isFineTuning == true {
        // Do not wait for a worker that is lost during fine-tuning twice without a success in
        // between.
        if trainersLost.insert(worker.name).inserted { fineTuningHome = (worker.name, nil) }
        continue
      }
      let isNew = entries[id]?.lostNames.insert(worker.name).inserted ?? true
      let isEvidence = isNew || isOnly || entries[id]?.lostNames.count ?? 0 > 1
      if isEvidence { entries[id]?.lostWith += 1 }
      // If the other workers are busy, one worker may crash repeatedly with the same jobs: split
      // them up before they all run out of attempts. An endpoint job cannot crash its worker.
      if let entry = entries[id], !servers.isServed(entry.job.request.model),
        isEvidence && entry.lostWith >= limits.lostWithMax
          || entry.attempts >= limits.attemptsMax / 2
      {
        suspects.insert(id)
      }
      guard isEvidence else { continue }
      if jobs.count == 1 { entries[id]?.lostAlone += 1 }
      if entries[id]?.lostAlone == limits.lostAloneMax - 1 {
        entries[id]?.aloneFrom = now + timing.lastAttemptPause
      }
    }
    for id in jobs { takeBack(id, from: worker, &effects) }
    held[worker] = nil
    for model in trials.keys { trials[model]?.left(worker) }
  }

  /// Ends all leases of other incarnations of this worker.
  mutating func releaseOtherIncarnations(
    of worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    let others = held.keys.filter { $0.name == worker.name && $0 != worker }.sorted()
    for other in others { release(other, isLoss: true, at: now, &effects) }
  }

  /// Ends expired leases. Also ends leases on jobs that take many times longer than is usual on
  /// their worker: the worker is alive, but stuck in the job. That time counts from the worker's
  /// last result, because a long answer gains only a token while each new job's image is encoded.
  /// - Returns: for each worker, how many expired jobs it never confirmed.
  mutating func expire(at now: Moment, _ effects: inout Effects) -> [WorkerID: Int] {
    var missed: [WorkerID: Int] = [:]
    for worker in held.keys.sorted() {
      let ending = held[worker, default: [:]].filter {
        $0.value.until <= now || now - $0.value.since >= timing.stuckAfter
      }
      for (id, lease) in ending.sorted(by: { $0.key < $1.key }) {
        let silence: Duration = now - max(lease.since, lastResults[worker.name] ?? lease.since)
        if lease.until <= now {
          if !lease.listed { missed[worker, default: 0] += 1 }
          takeBack(id, from: worker, &effects)
        } else if let entry = entries[id], !servers.isServed(entry.job.request.model),
          let usual = usual(entry.job, on: worker),
          silence >= max(timing.stuckAfter, usual * Self.stuckRatio)
        {
          effects.note(.stuck(id, on: worker, for: now - lease.since, usual: usual))
          if !entry.stuckOn.contains(worker.name) { entries[id]?.stuckOn.append(worker.name) }
          effects.send(worker, .cancel([id]))
          takeBack(id, from: worker, &effects)
        }
      }
    }
    return missed
  }

  /// A worker counts as stuck in a job after this many times the longest usual time.
  private static let stuckRatio = 8.0

  /// Clears the board after a phase, when all jobs have ended.
  mutating func retire() {
    fineTuningHome = nil
    precondition(isSettled, "a phase ends when all its jobs have ended")
    entries = [:]
    byAddress = [:]
    held = [:]
    suspects = []
    open.forgetHomes()
    counts.settled = 0
    quarantined = 0
  }
}
