import Distillation
public import Domain

/// The state machine that makes all decisions of a run: which workers take part, which worker gets
/// which job, when a phase is over, when a training step is committed.
///
/// It is pure and deterministic: no clock, no sockets, no randomness of its own. The same events at
/// the same moments give the same effects. After a crash, it is restored from the store and resumes
/// where the run stopped.
///
/// It connects four values that make their own decisions: `WorkerRegistry` (workers), `JobBoard`
/// (jobs and leases), `RunState` (the method's phases and pools) and `TrainingMachine` (one
/// training run).
public struct RunMachine: Sendable {
  let settings: RunSettings
  let address: @Sendable (JobRequest) -> Digest
  var clock: StallCompensatedClock
  var registry: WorkerRegistry
  var board: JobBoard
  var state: RunState
  var training: TrainingMachine?
  /// Each worker's record from earlier training runs, by name.
  var memberRecords: [String: MemberRecord] = [:]
  /// Nil until the first `.prepared` event.
  public internal(set) var input: RunInput?
  var isPaused = false
  /// Whether the process submits the jobs; see `init(predictingWith:)`.
  public internal(set) var isOpenEnded = false
  /// Draining members that have not been told to leave yet, because training may still need them.
  var leaving: Set<WorkerID> = []
  /// Names of workers that were lost, or have not reconnected since the coordinator restarted. They
  /// may return with all the state that they had.
  var absentWorkers: Set<String>
  /// Why workers have left, by name.
  var departures: [String: Departure] = [:]
  /// The last refusal of each name, until a worker of that name joins.
  var refusals: [String: Refusal] = [:]
  /// Jobs of the current phase that are not created yet.
  var backlog = Backlog()
  /// Names of the workers to which the next dispatch offers jobs.
  var workersWantingJobs: Set<String> = []
  /// Names of the members that may take jobs, sorted; nil if they have to be determined again.
  var eligibleWorkers: [String]?
  var rates = RateMeter()
  /// Why the run cannot continue. Once this is set, events have no effects.
  var failure: RunFailure?
  /// The store was rolled back and a new state machine has taken over: events have no effects.
  var isReplaced = false
  /// When a worker that may return was last lost, or when the coordinator started.
  var lastLossAt: Moment
  /// The state from the store, until `prepared` uses it.
  private var restored: RestoredRun?

  /// - Parameters:
  ///   - restored: `RestoredRun()` for a new run, otherwise the state from the store.
  ///   - revoked: names of workers that may not take part.
  ///   - address: SHA-256 of a request's canonical bytes.
  public init(
    settings: RunSettings, restored: RestoredRun, revoked: Set<String> = [],
    address: @escaping @Sendable (JobRequest) -> Digest, at now: Moment
  ) {
    self.settings = settings
    self.address = address
    self.restored = restored
    clock = StallCompensatedClock(tickEvery: settings.timing.tickEvery, at: now)
    registry = WorkerRegistry(
      revoked: revoked, kernelSet: settings.kernelSet, protocolVersion: settings.protocolVersion,
      hasExternalEngine: settings.hasExternalEngine,
      dependsOnKernels: settings.dependsOnKernels)
    board = JobBoard(
      created: max(restored.jobsCreated, restored.jobs.last?.job.id.number ?? 0),
      limits: settings.limits, timing: settings.timing)
    board.hasExternalEngine = settings.hasExternalEngine
    board.verification = settings.verification
    lastLossAt = now
    state = RunState(settings: settings, restored: restored)
    absentWorkers = Set(restored.present).subtracting(revoked)
  }

  /// Handles an event. Returns its effects; see `Effect` for the order in which to perform them.
  public mutating func handle(_ event: Event, at moment: Moment) -> [Effect] {
    if failure != nil || isReplaced { return [] }
    var effects = Effects()
    if let stall = clock.advance(to: moment) { effects.note(.observerStalled(stall)) }
    let now = clock.now
    switch event {
    case .prepared(let input, let pool): prepared(input, pool, at: now, &effects)
    case .received(let message, let worker): received(message, from: worker, at: now, &effects)
    case .disconnected(let worker): disconnected(worker, at: now, &effects)
    case .tick: tick(at: now, &effects)
    case .lookedUp(let asked, let found): board.lookedUp(asked, found: found, &effects)
    case .recalled(let report, let worker, let accepted):
      // Endpoints may return different answers to the same request.
      if settings.hasExternalEngine { break }
      board.recalled(report, from: worker, accepted, &effects)
    case .datasetBuilt(let training, let dataset, let samples):
      datasetBuilt(training, dataset, samples: samples, at: now, &effects)
    case .manifestWritten(let id, let checkpoint):
      if training?.plan.training == id { training?.saved(checkpoint, &effects) }
    case .evaluationScored(let score): evaluationScored(score, &effects)
    case .submitted(let request, let number): submit(request, number: number, &effects)
    case .command(let command): perform(command, at: now, &effects)
    }
    if effects.wrong.isEmpty { advance(at: now, &effects) }
    if !effects.wrong.isEmpty {
      excludeFaultyWorkers(&effects)
      return effects.list
    }
    // All jobs from before a restart have been processed now.
    if !state.asked.isEmpty { state.asked = [] }
    return effects.list
  }

  /// Makes all decisions that the event has enabled.
  private mutating func advance(at now: Moment, _ effects: inout Effects) {
    guard input != nil else { return }
    var moved = true
    while moved {
      while !effects.settled.isEmpty { takeIn(&effects) }
      advanceTraining(at: now, &effects)
      if !effects.wrong.isEmpty { return }
      abortIfJobsFail(at: now, &effects)
      if failure != nil { return }
      moved = createMoreJobs(&effects) || endPhase(at: now, &effects)
    }
    if !leaving.isEmpty { releaseDrainedWorkers(&effects) }
    dispatch(at: now, &effects)
  }

  private mutating func prepared(
    _ input: RunInput, _ pool: [Instruction], at now: Moment, _ effects: inout Effects
  ) {
    if state.isAwaitingPool, input.bootstrap == nil {
      (self.input, state.isAwaitingPool) = (input, false)
      return importPool(pool, &effects)
    }
    guard self.input == nil, var restored else { return }
    self.input = input
    self.restored = nil
    board.servers.expect(input.served + [ExternalFineTuning.model])
    if !state.phase.hasPool, input.bootstrap == nil { importPool(pool, &effects) }
    if state.phase == .preparing { return }
    if state.phase == .bootstrapping {
      discardJobs(of: &restored, outside: input.bootstrap, &effects)
    }
    resume(restored, at: now, &effects)
    // Workers that have joined in the meantime report their state of these jobs.
    for worker in registry.ids {
      let assignments = board.assignments(of: worker)
      if !assignments.isEmpty { effects.send(worker, .assign(assignments)) }
    }
  }

  private mutating func importPool(_ pool: [Instruction], _ effects: inout Effects) {
    state.importPool(pool)
    effects.persist(.instructionsAdded(pool, iteration: 1))
  }

  private mutating func tick(at now: Moment, _ effects: inout Effects) {
    eligibleWorkers = nil
    let judged = registry.judgeSilence(
      at: now, timing: settings.timing, patience: clock.patience)
    for (worker, silence) in judged.suspected {
      effects.note(.suspected(worker, silence: silence))
      board.clearAffinity(worker.name)
    }
    for (worker, departure) in judged.lost { leave(worker, departure, &effects) }
    for (worker, count) in board.expire(at: now, &effects).sorted(by: { $0.key < $1.key }) {
      holdBack(worker, missed: count, at: now)
    }
    speculate(at: now, &effects)
    decideUnconfirmed(at: now, &effects)
    rates.sample(settled: board.counts.settled, computed: board.counts.accepted, at: now)
    workersWantingJobs.formUnion(registry.names)
  }

  /// At the end of a phase, gives late jobs to idle workers as well.
  private mutating func speculate(at now: Moment, _ effects: inout Effects) {
    guard !isPaused, backlog.isEmpty else { return }
    let idle = registry.ids.filter { worker in
      mayTakeJobs(worker.name, at: now) && board.heldCount(worker) == 0
        && (registry[worker]?.capacity ?? 0) > 0
    }
    guard !idle.isEmpty else { return }
    var late = board.late(at: now)[...]
    for worker in idle {
      guard let joined = registry[worker] else { continue }
      var assignments: [Assignment] = []
      // Each idle worker gets an equal share, the most overdue jobs first.
      let share = max(1, late.count / idle.count)
      var passed: [JobID] = []
      while assignments.count < min(share, joined.capacity), let id = late.popFirst() {
        if let twin = board.speculate(id, on: worker, at: now, &effects) {
          assignments.append(twin)
        } else {
          passed.append(id)
        }
      }
      late = passed + late
      if !assignments.isEmpty { effects.send(worker, .assign(assignments)) }
    }
  }

  /// Hands out jobs to all workers that can take some, in equal shares if there are few.
  private mutating func dispatch(at now: Moment, _ effects: inout Effects) {
    guard !isPaused, !board.open.isEmpty, !workersWantingJobs.isEmpty else { return }
    let eligibleWorkers = eligibleWorkers ?? registry.names.filter { mayTakeJobs($0, at: now) }
    self.eligibleWorkers = eligibleWorkers
    guard !eligibleWorkers.isEmpty else { return }
    let share = max(1, (board.open.count + board.counts.leased) / eligibleWorkers.count)
    for name in workersWantingJobs.sorted() where mayTakeJobs(name, at: now) && !board.open.isEmpty
    {
      guard let joined = registry.workers[name] else { continue }
      let holds = board.heldCount(joined.id)
      // An endpoint takes as many jobs as it can handle, and no other worker could take the rest.
      let most =
        joined.hello.served.isEmpty ? min(settings.limits.heldJobsMax, share) : joined.capacity
      let wanted = min(joined.capacity, most) - holds
      let assignments =
        wanted > 0
        ? board.lease(to: joined, count: wanted, workers: eligibleWorkers, at: now, &effects) : []
      // It is full, or no job suits it: skip it until its next message or the next tick.
      if assignments.count >= wanted || assignments.isEmpty { workersWantingJobs.remove(name) }
      guard let last = assignments.last else { continue }
      registry.update(joined.id) { $0.lastModel = last.request.model }
      effects.send(joined.id, .assign(assignments))
    }
  }

  /// The role of the model that runs an open job.
  public func role(of job: JobID) -> ModelRole? { board.entries[job]?.job.purpose.role }

  func mayTakeJobs(_ name: String, at now: Moment) -> Bool {
    guard let joined = registry.workers[name] else { return false }
    return joined.health == .alive && !joined.draining && joined.heldBackUntil <= now
  }

  /// A worker that never confirms its jobs may not be receiving our messages, so it is given jobs
  /// at growing intervals only.
  private mutating func holdBack(_ worker: WorkerID, missed: Int, at now: Moment) {
    let timing = settings.timing
    eligibleWorkers = nil
    board.clearAffinity(worker.name)
    registry.update(worker) { joined in
      joined.missedLeases += missed
      let doublings = min(joined.missedLeases, 5)
      joined.heldBackUntil = now + timing.heartbeatEvery * (1 << doublings)
    }
  }
}
