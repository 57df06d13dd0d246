import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

// Checks of the invariants, while a history runs and at its end.

extension Simulator {
  /// No worker has applied a step that is not durably committed.
  func checkStatus(_ message: WorkerMessage, of worker: WorkerID) {
    let training: TrainingID
    let trainingStatus: TrainingStatus
    switch message {
    case .trainingStatus(let id, let its): (training, trainingStatus) = (id, its)
    case .heartbeat(let heartbeat):
      guard let id = heartbeat.training, let its = heartbeat.trainingStatus else { return }
      training = id
      trainingStatus = its
    case .hello, .reports, .vote, .shardSaved, .exported, .unreachable, .warning, .leaving,
      .goodbye:
      return
    }
    guard case .following(let progress) = trainingStatus else { return }
    let step = progress.step
    let stored = store.trainings[training]
    let committed = stored?.stepsCommitted ?? 0
    // A worker may not have been notified yet that its state is obsolete.
    let isObsolete = progress.rollbackGeneration < stored?.plan.rollbackGeneration ?? 0
    if step > committed, !isObsolete {
      violations.append(.stateAheadOfCommit(worker, step: step, committed: committed))
    }
  }

  /// Every training step has the same loss as in the run without faults.
  func checkLoss(_ change: Change) {
    guard case .stepCommitted(let id, let step, let totals) = change,
      let expected = expectedLosses?[id]
    else { return }
    if !expected.indices.contains(step) || expected[step] != totals.loss {
      violations.append(.lossDiffers(id, step: step))
    }
  }

  /// Only a worker that has computed something wrong, or that lies, is named as faulty. So a run
  /// without one never stops, and no worker can get another one blamed.
  func checkBlame(_ change: Change) {
    guard case .distrusted(let name) = change, name != hostileName else { return }
    if name != faultyName || !hasCorrupted { violations.append(.honestBlamed(name)) }
  }

  /// A worker that has all weights has bit-identical ones to the run without faults or, with
  /// noisy gradients, to all other members.
  func checkWeights(_ local: LocalTraining, of worker: WorkerID) {
    guard let member = local.member, member.isWhole, hostile == nil else { return }
    let id = local.plan.training
    let step = member.step
    let found = check(of: local.weights)
    if world.hasNoisyGradients {
      let key = [local.plan.rollbackGeneration, UInt64(step)]
      let first = noisyWeightsAfter[id]?[key] ?? found
      noisyWeightsAfter[id, default: [:]][key] = first
      if found != first { stray = stray ?? .memberDiffers(worker, id, step: step) }
    } else if expectedLosses == nil {
      if plan.faultyWorker == nil { weightsAfter[id, default: [:]][step] = found }
    } else if let right = weightsAfter[id]?[step], right != found {
      stray = stray ?? .memberDiffers(worker, id, step: step)
    }
  }

  /// Noise in the gradients is no reason to suspect a member.
  func checkSuspicion(_ note: Note) {
    guard world.hasNoisyGradients else { return }
    switch note {
    case .gradientsDiffer, .sumsDiffer, .weightsDiffer: violations.append(.honestBlamed("\(note)"))
    default: break
    }
  }

  /// The store has every result that was acknowledged.
  func checkAcknowledged() {
    for job in acknowledged.sorted() {
      switch store[job]?.state {
      case .done, .quarantined, .discarded: continue
      // The results of a worker that was found to be faulty are discarded.
      case .open, .leased:
        if store[job]?.unconfirmed.isEmpty == true,
          store.distrusted.isDisjoint(with: store[job]?.givenTo ?? [])
        {
          violations.append(.acknowledgedLost(job))
        }
      case nil: violations.append(.acknowledgedLost(job))
      }
    }
  }

  /// A machine that has resumed a phase counts the same ended jobs as the store, because the limit
  /// on quarantined jobs depends on that.
  func checkResumed(_ phase: RunPhase) {
    guard phase == store.phase, let ended = coordinator?.machine.summary.ended else { return }
    let stored = store.jobs[store.phaseStart...].count {
      !$0.isUnfinished && $0.state != .discarded
    }
    if ended != stored {
      violations.append(.countDiffersAfterRestart(machine: ended, store: stored))
    }
  }

  /// The recipe is given each job once, and only with an outcome that is durable.
  func checkDelivered(_ job: EndedJob) {
    let isStored =
      switch (job.outcome, store[job.id]?.state) {
      case (nil, .quarantined): true
      // The store keeps the first result of an address, from which a faulty worker's may differ.
      case (.success(let result), .done(let row)):
        result == store.rows[row].result || plan.faultyWorker != nil
      default: false
      }
    if !delivered.insert(job.id).inserted || !isStored { violations.append(.misdelivered(job.id)) }
  }

  /// The run is over, or should be.
  func checkEnd() {
    if failure != nil { return checkAcknowledged() }
    guard isFinished else {
      let why = coordinator?.machine.explain(.phase).description
      violations.append(
        .notFinished(
          after: now - Moment(sinceStart: plan.healAt), why: why ?? "no coordinator"))
      return
    }
    checkAcknowledged()
    checkFinishedResults()
    for id in world.workload.trainings where store.losses[id] == nil {
      violations.append(.learnedNothing(id))
    }
  }

  /// Results that were finished some time ago have reached the coordinator, because no disk is ever
  /// lost.
  private func checkFinishedResults() {
    let settling = Duration.seconds(30)
    let late = finished.filter { result, at in
      now - max(at, Moment(sinceStart: plan.healAt)) > settling && !dealtWith.contains(result)
    }
    for result in late.keys.sorted(by: { ($0.of, $0.worker) < ($1.of, $1.worker) })
    where !isOffered(result) && result.worker != hostileName {
      violations.append(.finishedLost(result.of.job, on: result.worker))
    }
  }

  /// Whether the result is still on its worker's disk, so that it is not lost.
  private func isOffered(_ result: FinishedResult) -> Bool {
    guard let number = workerNumbers[result.worker] else { return false }
    return workers[number].spool[result.of] != nil
  }
}
