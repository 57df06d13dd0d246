import ComdMessages

/// Decides which workers take part and which of them gets which job.
///
/// It connects a `WorkerRegistry` with a `JobBoard`, and knows nothing of phases or training. Like
/// `RunMachine`, which contains one, it is pure.
struct Scheduler: Sendable {
  /// The name that workers are told.
  private let name: String
  var clock: StallCompensatedClock
  var registry: WorkerRegistry
  var board: JobBoard
  /// False until the jobs from before a restart are on the board. Meanwhile, workers keep their
  /// jobs and results, and offer them again.
  var knowsAllJobs = false
  var isPaused = false
  /// Draining members that have not been told to leave yet, because training may still need them.
  private(set) var leaving: Set<WorkerID> = []
  /// Names of workers that were lost, or have not reconnected since the coordinator restarted. They
  /// may return with all the state that they had.
  var absentWorkers: Set<String>
  /// Why workers have left, by name.
  var departures: [String: Departure] = [:]
  /// The last refusal of each name, until a worker of that name joins.
  private var refusals: [String: Refusal] = [:]
  /// Names of the workers to which the next dispatch offers jobs.
  private var workersWantingJobs: Set<String> = []
  /// Names of the members that may take jobs, sorted; nil if they have to be determined again.
  private var eligibleWorkers: [String]?
  /// When a worker that may return was last lost, or when the coordinator started.
  private var lastLossAt: Moment

  init(name: String, registry: WorkerRegistry, board: JobBoard, absent: Set<String>, at now: Moment)
  {
    self.name = name
    self.registry = registry
    self.board = board
    clock = StallCompensatedClock(tickEvery: board.timing.tickEvery, at: now)
    absentWorkers = absent
    lastLossAt = now
  }

  /// Sets the clock, and returns its time.
  mutating func advance(to moment: Moment, _ effects: inout Effects) -> Moment {
    if let stall = clock.advance(to: moment) { effects.note(.observerStalled(stall)) }
    return clock.now
  }

  // MARK: - Workers

  /// - Returns: false if the message was refused or is out of date.
  mutating func receive(
    _ message: WorkerMessage, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) -> Bool {
    if case .hello(let hello) = message { return greet(hello, from: worker, at: now, &effects) }
    if registry.revoked.contains(worker.name) {
      effects.send(worker, .refused(.revoked))
      return false
    }
    guard let wasSuspect = registry[worker]?.isSuspect else {
      effects.send(worker, registry.isFenced(worker) ? .refused(.nameInUse(at: "")) : .helloWanted)
      return false
    }
    registry.update(worker) { $0.heard(at: now) }
    if wasSuspect {
      eligibleWorkers = nil
      effects.note(.recovered(worker))
    }
    switch message {
    case .heartbeat(let heartbeat): return beat(heartbeat, from: worker, at: now, &effects)
    case .reports(let reports): take(reports, from: worker, at: now, &effects)
    case .leaving: perform(.drain(worker: worker.name), &effects)
    case .goodbye: leave(worker, .goodbye, &effects)
    case .hello, .trainingStatus, .vote, .shardSaved, .exported, .unreachable, .warning: break
    }
    return true
  }

  /// A disconnected worker gets no new jobs. If it does not reconnect soon, its jobs go to others.
  mutating func disconnected(_ worker: WorkerID, at now: Moment, _ effects: inout Effects) {
    guard registry[worker] != nil else { return }
    registry.update(worker) { $0.disconnected(at: now) }
    eligibleWorkers = nil
    effects.note(.disconnected(worker))
    board.open.clearAffinity(worker.name)
  }

  private mutating func greet(
    _ hello: WorkerHello, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) -> Bool {
    eligibleWorkers = nil
    var hello = hello
    hello.worker = worker
    switch registry.hello(hello, at: now) {
    case .refused(let refusal):
      // A second process with the same name keeps retrying.
      if refusals.updateValue(refusal, forKey: worker.name) != refusal {
        effects.note(.refused(worker, refusal))
      }
      effects.send(worker, .refused(refusal))
      return false
    case .again: break
    case .joined(let replaced):
      absentWorkers.remove(worker.name)
      refusals[worker.name] = nil
      if let replaced {
        forget(replaced, isLoss: true, &effects)
        let departure = Departure.replaced(incarnation: worker.incarnation)
        effects.note(.left(replaced, departure))
        effects.persist(.workerLeft(replaced, reason: departure.description))
      }
      board.releaseOtherIncarnations(of: worker, at: now, &effects)
      board.servers.joined(worker.name, served: hello.served)
      if hello.models.contains(ExternalFineTuning.model) {
        board.servers.joined(trainer: worker.name)
      }
      effects.persist(.workerJoined(worker, kernelSet: hello.kernelSet))
      effects.note(.joined(worker))
      for joined in registry.outvoted {
        let ours = registry.kernelSet ?? ""
        effects.send(
          joined.id, .refused(.kernelSet(ours: ours, yours: joined.hello.kernelSet)))
        leave(joined.id, .kernelSet, &effects)
      }
    }
    effects.send(
      worker,
      .welcome(
        Welcome(
          run: name, heartbeatEvery: board.timing.heartbeatEvery,
          heldJobsMax: board.limits.heldJobsMax)))
    let assignments = board.assignments(of: worker)
    if !assignments.isEmpty { effects.send(worker, .assign(assignments)) }
    return true
  }

  private mutating func beat(
    _ heartbeat: Heartbeat, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) -> Bool {
    // Ignore heartbeats that arrive out of order.
    guard let joined = registry[worker], heartbeat.sequence > joined.sequence else { return false }
    if knowsAllJobs {
      let unwanted = board.renew(worker, holding: heartbeat.holding, at: now)
      if !unwanted.isEmpty { effects.send(worker, .cancel(unwanted)) }
    }
    registry.update(worker) { joined in
      joined.sequence = heartbeat.sequence
      joined.capacity = heartbeat.holding.count + max(0, heartbeat.credit)
      joined.activity = heartbeat.activity
      joined.busyMilliseconds = max(joined.busyMilliseconds, heartbeat.busyMilliseconds)
      if !heartbeat.holding.isEmpty { joined.missedLeases = 0 }
      if joined.busyMilliseconds - joined.busyPersisted >= busyPersistedEvery {
        joined.busyPersisted = joined.busyMilliseconds
        effects.persist(.workerBusy(worker, milliseconds: joined.busyMilliseconds))
      }
    }
    workersWantingJobs.insert(worker.name)
    return true
  }

  private mutating func take(
    _ reports: [JobReport], from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard knowsAllJobs else { return }
    let before = board.counts.accepted
    for report in reports { board.report(report, from: worker, at: now, &effects) }
    if board.counts.accepted > before { registry.fixKernelSet() }
    if let until = registry[worker]?.heldBackUntil, until > now { eligibleWorkers = nil }
    registry.update(worker) { joined in
      joined.accepted += board.counts.accepted - before
      joined.missedLeases = 0
      joined.heldBackUntil = .zero
    }
    effects.send(worker, .acknowledge(reports.map(\.jobAttempt)))
    workersWantingJobs.insert(worker.name)
  }

  /// Tells draining workers to leave, except those that are still needed.
  mutating func releaseDrainedWorkers(
    isRunOver: Bool, _ effects: inout Effects, keeping isNeeded: (WorkerID) -> Bool
  ) {
    for worker in leaving.sorted() where !isNeeded(worker) {
      leaving.remove(worker)
      effects.send(worker, .drain(isRunOver: isRunOver))
    }
  }

  mutating func leave(_ worker: WorkerID, _ departure: Departure, _ effects: inout Effects) {
    guard registry[worker] != nil else { return }
    eligibleWorkers = nil
    switch departure {
    case .goodbye, .revoked, .kernelSet, .corruptedResults:
      forget(worker, isLoss: false, &effects)
    case .silent, .disconnected, .replaced:
      forget(worker, isLoss: true, &effects)
      absentWorkers.insert(worker.name)
      lastLossAt = clock.now
    }
    registry.remove(worker)
    departures[worker.name] = departure
    effects.note(.left(worker, departure))
    effects.persist(.workerLeft(worker, reason: departure.description))
  }

  /// Stores the latest compute time of a worker, unless the store has it.
  func persistBusy(_ worker: WorkerID, _ effects: inout Effects) {
    if let joined = registry[worker], joined.busyMilliseconds > joined.busyPersisted {
      effects.persist(.workerBusy(worker, milliseconds: joined.busyMilliseconds))
    }
  }

  /// Ends all leases of a worker and drops its state.
  private mutating func forget(_ worker: WorkerID, isLoss: Bool, _ effects: inout Effects) {
    persistBusy(worker, &effects)
    let isOnly = registry.names.allSatisfy { $0 == worker.name }
    board.release(worker, isLoss: isLoss, isOnly: isOnly, at: clock.now, &effects)
    board.open.clearAffinity(worker.name)
    offerJobsToAll()
    workersWantingJobs.remove(worker.name)
    effects.departed.append(worker)
    leaving.remove(worker)
  }

  mutating func perform(_ command: Command, _ effects: inout Effects) {
    switch command {
    case .pause: isPaused = true
    case .resume:
      isPaused = false
      offerJobsToAll()
    case .drain(let name):
      guard let joined = registry.workers[name] else { return }
      eligibleWorkers = nil
      registry.update(joined.id) { $0.draining = true }
      board.open.clearAffinity(name)
      leaving.insert(joined.id)
    case .revoke(let name):
      registry.revoked.insert(name)
      absentWorkers.remove(name)
      guard let id = registry.workers[name]?.id else { return }
      effects.send(id, .refused(.revoked))
      leave(id, .revoked, &effects)
    case .unrevoke(let name): registry.revoked.remove(name)
    }
  }

  // MARK: - Jobs

  /// Lets the next dispatch offer jobs to every worker.
  mutating func offerJobsToAll() { workersWantingJobs.formUnion(registry.names) }

  /// - Parameter hasBacklog: whether more jobs are about to be added to the board.
  mutating func tick(hasBacklog: Bool, at now: Moment, _ effects: inout Effects) {
    eligibleWorkers = nil
    let silent = registry.checkSilence(
      at: now, timing: board.timing, patience: clock.patience)
    for (worker, silence) in silent.suspected {
      effects.note(.suspected(worker, silence: silence))
      board.open.clearAffinity(worker.name)
    }
    for (worker, departure) in silent.lost { leave(worker, departure, &effects) }
    for (worker, count) in board.expire(at: now, &effects).sorted(by: { $0.key < $1.key }) {
      holdBack(worker, missed: count, at: now)
    }
    let isEnding = !hasBacklog && !isPaused
    if isEnding { speculate(at: now, &effects) }
    decideUnconfirmed(at: now, &effects)
    if isEnding { board.endOverdueConfirmations(at: now, &effects) }
    offerJobsToAll()
  }

  /// At the end of a phase, gives late jobs to idle workers as well.
  private mutating func speculate(at now: Moment, _ effects: inout Effects) {
    let idle = registry.all.filter { joined in
      mayTakeJobs(joined.id.name, at: now) && board.heldCount(joined.id) == 0 && joined.capacity > 0
    }
    guard !idle.isEmpty else { return }
    var late = board.late(at: now)[...]
    for joined in idle {
      var assignments: [Assignment] = []
      // Each idle worker gets an equal share, the most overdue jobs first.
      let share = max(1, late.count / idle.count)
      var passed: [JobID] = []
      while assignments.count < min(share, joined.capacity), let id = late.popFirst() {
        if let twin = board.speculate(id, on: joined.id, at: now, &effects) {
          assignments.append(twin)
        } else {
          passed.append(id)
        }
      }
      late = passed + late
      if !assignments.isEmpty { effects.send(joined.id, .assign(assignments)) }
    }
  }

  /// Hands out jobs to all workers that can take some, in equal shares if there are few.
  mutating func dispatch(at now: Moment, _ effects: inout Effects) {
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
        joined.hello.served.isEmpty ? min(board.limits.heldJobsMax, share) : joined.capacity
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

  func mayTakeJobs(_ name: String, at now: Moment) -> Bool {
    guard let joined = registry.workers[name] else { return false }
    return !joined.isSuspect && !joined.draining && joined.heldBackUntil <= now
  }

  /// A worker that never confirms its jobs may not be receiving our messages, so it is given jobs
  /// at growing intervals only.
  private mutating func holdBack(_ worker: WorkerID, missed: Int, at now: Moment) {
    let timing = board.timing
    eligibleWorkers = nil
    board.open.clearAffinity(worker.name)
    registry.update(worker) { joined in
      joined.missedLeases += missed
      let doublings = min(joined.missedLeases, 5)
      joined.heldBackUntil = now + timing.heartbeatEvery * (1 << doublings)
    }
  }

  /// Ends the wait for confirmations that no worker can give. Lost workers may return for a while.
  private mutating func decideUnconfirmed(at now: Moment, _ effects: inout Effects) {
    let isWaiting = now - lastLossAt < board.timing.confirmationPatience
    let staying = registry.names.filter { registry.workers[$0]?.draining == false }
    let workers = staying + (isWaiting ? absentWorkers.sorted() : [])
    let servers = board.servers
    let trials = board.trials
    board.decideUnconfirmed(
      workers: { model in
        let failing = Set(trials[model]?.failures.records.keys.map { $0 } ?? [])
        return workers.filter { servers.mayCompute(model, $0) && !failing.contains($0) }
      }, &effects)
  }

  /// A model that no worker can use, with their failures.
  mutating func unusableModel(at now: Moment) -> (model: Digest, failures: [WorkerFailure])? {
    let failing = board.trials.filter { !$0.value.failures.records.isEmpty }
    if failing.isEmpty { return nil }
    let staying = registry.ids.filter { registry[$0]?.draining == false }
    let patience = board.timing.statePatience
    for (model, trial) in failing.sorted(by: { $0.key < $1.key }) {
      let able = staying.filter { board.servers.mayCompute(model, $0.name) }
      let areFatal = board.trials[model]?.failures.areFatal(
        for: able, isAnyoneAway: !absentWorkers.isEmpty, patience: patience, at: now)
      if areFatal == true { return (model, trial.failures.all) }
    }
    return nil
  }
}

/// A worker's compute time is stored when it has grown by this many milliseconds, and when the
/// worker leaves.
private let busyPersistedEvery: Int64 = 10_000
