public import ComdMessages

/// The state machine that makes the cluster's decisions: which workers take part, which worker gets
/// which job, and when a training step is committed.
///
/// It is pure and deterministic: no clock, no sockets, no randomness of its own. The same events at
/// the same moments give the same effects. After a crash, it is restored from the store.
///
/// It knows no method. A recipe gives it requests and training plans, which it passes to a
/// `Scheduler` (workers, jobs and leases) and a `TrainingMachine` (one training run).
public struct RunMachine: Sendable {
  let settings: MachineSettings
  let address: @Sendable (JobRequest) -> Digest

  public private(set) var phase: RunPhase
  var scheduler: Scheduler
  var outlook = JobOutlook.unknown
  var rates = RateMeter()
  /// The training run that workers are computing.
  var training: TrainingMachine?
  /// Every training run that has been planned, as it was at the start or when it finished.
  var trainings: [TrainingID: RestoredTraining] = [:]
  /// Each worker's record from earlier training runs, by name.
  var memberRecords: [String: MemberRecord] = [:]
  /// Why the run cannot continue. Once this is set, events have no effects. The state machine of a
  /// tainted run has it from the start.
  public internal(set) var failure: RunFailure?
  /// The number of the last job whose result this state machine has marked as used.
  private var lastUsedJob: Int64 = 0
  /// The workers' warnings that the user has seen. Any beyond `warningsMax` are only in their logs.
  private var shownWarnings: Set<String> = []
  private static let warningsMax = 30
  /// A new state machine has taken over, so events have no effects.
  private var isReplaced = false
  /// The state from the store, until the recipe has entered its first phase.
  private(set) var restored: RestoredRun?

  /// - Parameters:
  ///   - restored: `RestoredRun()` for a new run, otherwise the state from the store.
  ///   - revoked: names of workers that may not take part.
  ///   - address: SHA-256 of a request's canonical bytes.
  public init(
    settings: MachineSettings, restored: RestoredRun, revoked: Set<String> = [],
    address: @escaping @Sendable (JobRequest) -> Digest, at now: Moment
  ) {
    self.settings = settings
    self.address = address
    self.restored = restored
    phase = restored.phase
    if !restored.taintedBy.isEmpty { failure = .tainted(by: restored.taintedBy) }
    for training in restored.trainings { trainings[training.plan.training] = training }
    let registry = WorkerRegistry(
      revoked: revoked, kernelSet: settings.kernelSet, protocolVersion: settings.protocolVersion,
      engine: settings.engine, dependsOnKernels: settings.dependsOnKernels)
    var board = JobBoard(
      created: max(restored.jobsCreated, restored.jobs.last?.job.id.number ?? 0),
      limits: settings.limits, timing: settings.timing)
    board.hasExternalEngine = settings.engine != .native
    board.verification = settings.verification
    board.open.keepsHomes = settings.isDurable
    board.servers.expect(settings.servedModels + [ExternalFineTuning.model])
    for model in restored.workingModels {
      board.trials[model, default: ModelTrials()].hasWorked = true
    }
    scheduler = Scheduler(
      name: settings.run, registry: registry, board: board,
      absent: Set(restored.present).subtracting(revoked), at: now)
  }

  /// Handles an event. Returns its effects; see `Effect` for the order in which to perform them.
  public mutating func handle(_ event: Event, at moment: Moment) -> [Effect] {
    if failure != nil || isReplaced { return [] }
    var effects = Effects()
    let now = scheduler.advance(to: moment, &effects)
    switch event {
    case .phaseBegan(let phase, let keepsJobs):
      enter(phase, keepsJobs: keepsJobs, at: now, &effects)
    case .submitted(let requests, let outlook):
      add(requests, outlook, &effects)
      if outlook.usesResults { markResultsUsed(&effects) }
    case .trainingRequested(let plan): train(plan, at: now, &effects)
    case .received(let message, let worker): received(message, from: worker, at: now, &effects)
    case .disconnected(let worker): scheduler.disconnected(worker, at: now, &effects)
    case .tick:
      scheduler.tick(hasBacklog: outlook.unsubmitted > 0, at: now, &effects)
      rates.sample(
        settled: scheduler.board.counts.settled, computed: scheduler.board.counts.accepted,
        arrays: outlook.activeArrays, at: now)
    case .command(let command): perform(command, &effects)
    case .declined(let jobs, let limit):
      for job in jobs { scheduler.board.decline(job, at: limit, &effects) }
      scheduler.offerJobsToAll()
    case .lookedUp(let asked, let found): scheduler.board.lookedUp(asked, found: found, &effects)
    case .recalled(let report, let worker, let accepted):
      // Endpoints may return different answers to the same request.
      if !settings.engine.hasDeterministicAnswers { break }
      scheduler.board.recalled(report, from: worker, accepted, &effects)
    case .manifestWritten(let id, let checkpoint):
      if training?.plan.training == id { training?.saved(checkpoint, &effects) }
    }
    tellTrainingOfDepartures(&effects)
    if effects.wrong.isEmpty { advance(at: now, &effects) }
    if !effects.wrong.isEmpty { excludeFaultyWorkers(&effects) }
    return settings.isDurable ? effects.list : effects.list.filter(\.isNeededWithoutStore)
  }

  /// Makes all decisions that the event has enabled.
  private mutating func advance(at now: Moment, _ effects: inout Effects) {
    guard restored == nil else { return }
    advanceTraining(at: now, &effects)
    if !effects.wrong.isEmpty { return }
    abortIfJobsFail(at: now, &effects)
    if failure != nil { return }
    deliverEndedJobs(&effects)
    if failure != nil { return }
    if !scheduler.leaving.isEmpty {
      scheduler.releaseDrainedWorkers(isRunOver: phase == .finished, &effects) { [training] in
        training?.needs($0) == true
      }
    }
    scheduler.dispatch(at: now, &effects)
  }

  // MARK: - Phases and jobs

  /// The number of unfinished jobs that keeps all workers busy. A recipe submits no more.
  public var window: Int {
    let limits = settings.limits
    let queued = max(limits.askedAheadMax, 2 * limits.heldJobsMax * scheduler.registry.names.count)
    return queued + scheduler.board.counts.leased
  }

  /// Whether the run is under way, but has no job waiting for this model.
  public func leavesIdle(_ model: Digest) -> Bool {
    failure == nil && phase != .finished && !scheduler.isPaused
      && scheduler.board.open.count(for: model) == 0
  }

  /// The role of the model that runs an open job.
  public func role(of job: JobID) -> ModelRole? {
    scheduler.board.entries[job]?.job.label.array.role
  }

  private mutating func enter(
    _ next: RunPhase, keepsJobs: Bool, at now: Moment, _ effects: inout Effects
  ) {
    let stored = restored
    if stored == nil, next == phase, keepsJobs { return }
    restored = nil
    scheduler.knowsAllJobs = true
    if let stored, stored.phase == next, keepsJobs {
      resume(stored, at: now, &effects)
    } else {
      for job in stored?.jobs ?? [] where job.state != .quarantined {
        effects.persist(.discarded(job.job.id))
      }
      scheduler.board.discardUnfinished(&effects)
      scheduler.board.retire()
      for worker in scheduler.registry.ids { scheduler.persistBusy(worker, &effects) }
      effects.persist(.phase(next, firstJob: JobID(scheduler.board.created + 1)))
    }
    phase = next
    outlook = .unknown
    rates = RateMeter()
    effects.note(.phase(next))
    if next == .finished {
      for worker in scheduler.registry.ids { effects.send(worker, .drain(isRunOver: true)) }
    }
    scheduler.offerJobsToAll()
  }

  /// Puts the stored jobs back on the board.
  private mutating func resume(_ stored: RestoredRun, at now: Moment, _ effects: inout Effects) {
    let hasExternalTraining = stored.jobs.contains { $0.job.request.isFineTuning }
    scheduler.board.restore(
      stored.jobs, ended: stored.jobsDone, lookUp: settings.reuse && !hasExternalTraining, at: now,
      &effects)
    // Workers that have joined in the meantime report their state of these jobs.
    for worker in scheduler.registry.ids {
      let assignments = scheduler.board.assignments(of: worker)
      if !assignments.isEmpty { effects.send(worker, .assign(assignments)) }
    }
  }

  private mutating func add(
    _ requests: [LabeledRequest], _ outlook: JobOutlook, _ effects: inout Effects
  ) {
    precondition(restored == nil, "a recipe enters a phase before it submits requests")
    self.outlook = outlook
    guard !requests.isEmpty else { return }
    let jobs = requests.map { submitted in
      Job(
        id: scheduler.board.nextID(), label: submitted.label, address: submitted.address,
        request: .generation(submitted.request))
    }
    scheduler.board.add(jobs, lookUp: settings.reuse, &effects)
    scheduler.offerJobsToAll()
  }

  private mutating func markResultsUsed(_ effects: inout Effects) {
    guard lastUsedJob < scheduler.board.created else { return }
    lastUsedJob = scheduler.board.created
    effects.persist(.resultsUsed(throughJob: JobID(lastUsedJob)))
  }

  private mutating func deliverEndedJobs(_ effects: inout Effects) {
    let ended = settings.isDurable ? effects.settled : effects.settled.map { forget($0) }
    effects.settled = []
    if let job = ended.first(where: { $0.label.array == .externalTraining }) {
      endExternalTraining(job, &effects)
    } else if !ended.isEmpty {
      effects.request(.deliver(ended))
    }
  }

  /// Takes a quarantined job off the board, and gives it its last failure as its outcome.
  private mutating func forget(_ job: EndedJob) -> EndedJob {
    guard let entry = scheduler.board.entries[job.id], case .quarantined(let reason) = entry.state
    else { return job }
    scheduler.board.entries[job.id] = nil
    scheduler.board.byAddress[job.address] = nil
    return EndedJob(entry.job, .failure(entry.failure ?? .machineFault("\(reason)")))
  }

  // MARK: - Workers and operators

  /// The scheduler sees every message first; training gets those of members.
  private mutating func received(
    _ message: WorkerMessage, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard scheduler.receive(message, from: worker, at: now, &effects) else { return }
    tellTrainingOfDepartures(&effects)
    switch message {
    case .reports, .goodbye: break
    case .hello(let hello):
      if hello.served.isEmpty { training?.joined(worker, hello, at: now, &effects) }
    case .heartbeat(let heartbeat):
      training?.heard(heartbeat, of: worker, at: now, &effects)
      if let id = heartbeat.training { _ = checkActive(id, for: worker, &effects) }
    case .leaving: training?.drain(worker)
    case .warning(let text):
      guard settings.engine == .torch, shownWarnings.count < Self.warningsMax else { return }
      if shownWarnings.insert(text).inserted { effects.note(.engineWarning(text, from: worker)) }
    case .trainingStatus(let id, let trainingStatus):
      guard checkActive(id, for: worker, &effects) else { return }
      training?.heard(trainingStatus, of: worker, at: now, &effects)
    case .vote(let vote):
      guard checkActive(vote.training, for: worker, &effects) else { return }
      training?.heard(vote, of: worker, &effects)
    case .shardSaved(let id, let step, let saved):
      guard checkActive(id, for: worker, &effects) else { return }
      training?.heard(saved, step: step, of: worker, &effects)
    case .exported(let export):
      guard checkActive(export.training, for: worker, &effects) else { return }
      training?.heard(export, of: worker, at: now, &effects)
    case .unreachable(let id, let peers):
      guard checkActive(id, for: worker, &effects) else { return }
      training?.heard(unreachable: peers, from: worker, at: now, &effects)
    }
  }

  /// Whether this is the active training run. If it has finished, the worker is told to end it.
  private func checkActive(_ id: TrainingID, for worker: WorkerID, _ effects: inout Effects) -> Bool
  {
    if training?.plan.training == id { return true }
    if isOver(id) { effects.send(worker, .endTraining(id)) }
    return false
  }

  private mutating func tellTrainingOfDepartures(_ effects: inout Effects) {
    for worker in effects.departed { training?.left(worker) }
    effects.departed = []
  }

  private mutating func perform(_ command: Command, _ effects: inout Effects) {
    scheduler.perform(command, &effects)
    switch command {
    case .pause, .resume, .revoke: break
    case .drain(let name):
      if let worker = scheduler.registry.workers[name]?.id { training?.drain(worker) }
    case .unrevoke(let name):
      memberRecords[name] = nil
      training?.records[name] = nil
    }
  }

  /// Excludes faulty workers. The store removes their unconfirmed results, and a new state machine
  /// resumes from what is left, unless the run is tainted.
  private mutating func excludeFaultyWorkers(_ effects: inout Effects) {
    var named: Set<String> = []
    for faulty in effects.wrong where named.insert(faulty.name).inserted {
      effects.note(.corruptsResults(faulty))
      effects.persist(.distrusted(worker: faulty.name))
      guard let worker = scheduler.registry.workers[faulty.name]?.id else { continue }
      effects.send(worker, .refused(.revoked))
      scheduler.leave(worker, .corruptedResults, &effects)
    }
    effects.request(.startAgain)
    isReplaced = true
  }
}

extension Effect {
  /// Without a store, there is only one phase, and the caller learns of a job's failure from its
  /// outcome.
  fileprivate var isNeededWithoutStore: Bool {
    switch self {
    case .persist, .note(.failed), .note(.quarantined), .note(.phase): false
    case .send, .request, .note: true
    }
  }
}
