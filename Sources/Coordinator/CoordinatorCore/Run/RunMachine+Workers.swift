import Domain

// Worker messages and operator commands.

extension RunMachine {
  mutating func received(
    _ message: WorkerMessage, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    if case .hello(let hello) = message {
      greet(hello, from: worker, at: now, &effects)
      return
    }
    switch registry.heard(worker, at: now) {
    case .revoked:
      effects.send(worker, .refused(.revoked))
      return
    case .fenced:
      effects.send(worker, .refused(.nameInUse(at: "")))
      return
    case .unknown:
      effects.send(worker, .helloWanted)
      return
    case .joined(let recovered):
      if recovered {
        eligibleWorkers = nil
        effects.note(.recovered(worker))
      }
    }
    switch message {
    case .hello: break
    case .heartbeat(let heartbeat): beat(heartbeat, from: worker, at: now, &effects)
    case .reports(let reports): take(reports, from: worker, at: now, &effects)
    case .trainingStatus(let id, let trainingStatus):
      trainingHears(id, from: worker, &effects) {
        $0.heard(trainingStatus, of: worker, at: now, &$1)
      }
    case .vote(let vote):
      trainingHears(vote.training, from: worker, &effects) { $0.heard(vote, of: worker, &$1) }
    case .shardSaved(let id, let step, let saved):
      trainingHears(id, from: worker, &effects) {
        $0.heard(saved, step: step, of: worker, at: now, &$1)
      }
    case .exported(let export):
      trainingHears(export.training, from: worker, &effects) {
        $0.heard(export, of: worker, at: now, &$1)
      }
    case .unreachable(let id, let peers):
      trainingHears(id, from: worker, &effects) {
        $0.heard(unreachable: peers, from: worker, at: now, &$1)
      }
    case .leaving: perform(.drain(worker: worker.name), at: now, &effects)
    case .goodbye: leave(worker, .goodbye, &effects)
    }
  }

  /// A disconnected worker gets no new jobs. If it does not reconnect soon, its jobs go to others.
  mutating func disconnected(_ worker: WorkerID, at now: Moment, _ effects: inout Effects) {
    guard registry.disconnected(worker, at: now) else { return }
    eligibleWorkers = nil
    effects.note(.disconnected(worker))
    board.clearAffinity(worker.name)
  }

  private mutating func greet(
    _ hello: WorkerHello, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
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
      return
    case .again: break
    case .joined(let replaced):
      absentWorkers.remove(worker.name)
      refusals[worker.name] = nil
      if let replaced {
        forget(replaced, isLoss: true, &effects)
        effects.note(.left(replaced, .replaced(incarnation: worker.incarnation)))
        effects.persist(
          .workerLeft(
            replaced, reason: Departure.replaced(incarnation: worker.incarnation).description))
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
          run: settings.run, heartbeatEvery: settings.timing.heartbeatEvery,
          heldJobsMax: settings.limits.heldJobsMax)))
    let assignments = board.assignments(of: worker)
    if !assignments.isEmpty { effects.send(worker, .assign(assignments)) }
    if hello.served.isEmpty { training?.joined(worker, hello, at: now, &effects) }
  }

  private mutating func beat(
    _ heartbeat: Heartbeat, from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard let joined = registry[worker] else { return }
    // Ignore heartbeats that arrive out of order.
    guard heartbeat.sequence > joined.sequence else { return }
    // Until the inputs are read, the jobs from before a restart are not known.
    if input != nil {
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
    training?.heard(heartbeat, of: worker, at: now, &effects)
    if let id = heartbeat.training, training?.plan.training != id, state.isOver(id) {
      effects.send(worker, .endTraining(id))
    }
  }

  private mutating func take(
    _ reports: [JobReport], from worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    // As above. The worker keeps its results until they are acknowledged, and offers them again.
    guard input != nil else { return }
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

  /// Tells draining workers to leave as soon as training no longer needs them.
  mutating func releaseDrainedWorkers(_ effects: inout Effects) {
    for worker in leaving.sorted() where state.trainingDone || training?.needs(worker) != true {
      leaving.remove(worker)
      effects.send(worker, .drain(isRunOver: state.phase == .finished))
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
    board.clearAffinity(worker.name)
    workersWantingJobs.formUnion(registry.names)
    workersWantingJobs.remove(worker.name)
    training?.left(worker)
    leaving.remove(worker)
  }

  mutating func perform(_ command: Command, at now: Moment, _ effects: inout Effects) {
    switch command {
    case .pause: isPaused = true
    case .resume:
      isPaused = false
      workersWantingJobs.formUnion(registry.names)
    case .drain(let name):
      guard let joined = registry.workers[name] else { return }
      eligibleWorkers = nil
      registry.update(joined.id) { $0.draining = true }
      training?.drain(joined.id)
      board.clearAffinity(name)
      leaving.insert(joined.id)
    case .revoke(let name):
      let id = registry.workers[name]?.id
      registry.revoke(name)
      absentWorkers.remove(name)
      guard let id else { return }
      effects.send(id, .refused(.revoked))
      leave(id, .revoked, &effects)
    case .unrevoke(let name):
      registry.unrevoke(name)
      memberRecords[name] = nil
      training?.records[name] = nil
    }
  }

  /// Forwards a message to the active training run. If the message is about a finished one, the
  /// worker is told to end it.
  private mutating func trainingHears(
    _ id: TrainingID, from worker: WorkerID, _ effects: inout Effects,
    _ hear: (inout TrainingMachine, inout Effects) -> Void
  ) {
    if var present = training, present.plan.training == id {
      // Set to nil meanwhile, so that its dictionaries are changed in place and not copied.
      training = nil
      hear(&present, &effects)
      training = present
    } else if state.isOver(id) {
      effects.send(worker, .endTraining(id))
    }
  }
}

/// A worker's compute time is stored when it has grown by this many milliseconds, and when the
/// worker leaves.
private let busyPersistedEvery: Int64 = 10_000
