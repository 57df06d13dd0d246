import CoordinatorCore
import Distillation
import Domain
import WorkerCore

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
      (training, trainingStatus) = (id, its)
    case .hello, .reports, .vote, .shardSaved, .exported, .unreachable, .leaving,
      .goodbye:
      return
    }
    guard case .following(let progress) = trainingStatus else { return }
    let step = progress.step
    let stored = store.trainings[training]
    let committed = stored?.stepsCommitted ?? 0
    // A worker may not have been notified yet that its state is obsolete.
    let isVoid =
      stored.map { $0.isVoid || progress.rollbackGeneration < $0.plan.rollbackGeneration } ?? false
    if step > committed, !isVoid {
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

  /// A worker that has all weights has bit-identical ones to the run without faults.
  func checkWeights(_ local: LocalTraining, of worker: WorkerID) {
    guard let member = local.member, member.isWhole, hostile == nil else { return }
    let (id, step, found) = (local.plan.training, member.step, check(of: local.weights))
    if expectedLosses == nil {
      if plan.faultyWorker == nil { weightsAfter[id, default: [:]][step] = found }
    } else if let right = weightsAfter[id]?[step], right != found {
      stray = stray ?? .memberDiffers(worker, id, step: step)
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

  /// A machine that was restored from the store has the same pools as the store.
  func checkPools(after phase: RunPhase) {
    guard let status = coordinator?.machine.status(),
      let iteration = iterationOfPools(in: phase), status.phase == phase.name
    else { return }
    let machine = PoolSizes(tuningPool: status.tuningPool, cache: status.cachePool)
    let stored = PoolSizes(
      tuningPool: store.tuningIteration.count { $0 >= iteration }, cache: store.instructions.count)
    if machine != stored {
      violations.append(.poolsDifferAfterRestart(machine: machine, store: stored))
    }
  }

  /// The iteration whose tuning pool a phase works on; nil where no pool matters.
  private func iterationOfPools(in phase: RunPhase) -> Int? {
    switch phase {
    case .preparing, .bootstrapping, .finished: nil
    case .pretraining, .evaluating(iteration: 0), .checkingJudge: 1
    case .answering(let iteration), .probing(let iteration), .fineTuning(let iteration),
      .evaluating(let iteration),
      .selecting(let iteration), .assessing(let iteration), .augmenting(let iteration):
      iteration
    }
  }

  /// The run is over, or should be.
  func checkEnd() {
    if failure != nil { return checkAcknowledged() }
    guard completion != nil else {
      let why = coordinator?.machine.explain(.phase).description
      violations.append(
        .notFinished(
          after: now - Moment(sinceStart: plan.healAt), why: why ?? "no coordinator"))
      return
    }
    checkAcknowledged()
    checkAdmissions()
    checkJudgements()
    checkFinishedResults()
    checkLessons()
  }

  /// Every phase that had work has produced something.
  private func checkLessons() {
    if world.input.hasPretraining, store.losses[.pretraining] == nil {
      violations.append(.learnedNothing(.pretraining))
    }
    let fineTuned = Set(store.tuningIteration).filter { $0 <= world.settings.method.iterations }
    for iteration in fineTuned.sorted().suffix(world.selectsInProbing ? 1 : .max) {
      let id = TrainingID(iteration: iteration)
      let isFrozen = world.settings.finetune.trained == .heads
      if isFrozen ? store.trainings[id]?.export != nil : store.losses[id] != nil { continue }
      violations.append(.learnedNothing(.fineTuning(iteration: iteration)))
    }
    let assessments = Dictionary(grouping: store.assessments, by: \.iteration)
    for iteration in assessments.keys.sorted() {
      let isJudged = assessments[iteration]?.contains { assessed in
        if case .judged = assessed.assessment { true } else { false }
      }
      if isJudged != true { violations.append(.learnedNothing(.assessing(iteration: iteration))) }
    }
  }

  private func checkAdmissions() {
    for instruction in store.instructions {
      guard case .augmented = instruction.lineage else { continue }
      for earlier in store.instructions.prefix(Int(instruction.id.number) - 1)
      where earlier.images == instruction.images
        && rougeL(instruction.text, earlier.text) >= world.settings.method.rougeLMax
      {
        violations.append(.tooSimilar(instruction.id, earlier.id))
      }
    }
  }

  private func checkJudgements() {
    // Without a judge there are no orders.
    if world.settings.scores == .agreement { return }
    struct Judged: Hashable {
      var id: InstructionID
      var iteration: Int
    }
    var orders: [Judged: Set<PresentationOrder>] = [:]
    var teacherAnswers: [InstructionID: String] = [:]
    var studentAnswers: [Judged: String] = [:]
    var trial = JudgeTrial(world.settings.scores)
    for stored in store.jobs {
      if stored.state == .quarantined { trial.receive(nil, scores: nil, to: stored.job.purpose) }
      guard case .done(let result) = stored.state else { continue }
      switch stored.job.purpose {
      case .teacherAnswer(let id): teacherAnswers[id] = result.text
      case .studentAnswer(let id, let iteration):
        studentAnswers[Judged(id: id, iteration: iteration)] = result.text
      case .judgement(let id, let iteration, let order, _):
        if parseJudgement(result.text, order: order) == nil { continue }
        orders[Judged(id: id, iteration: iteration), default: []].insert(order)
      case .judgeCheck: trial.receive(result.text, scores: result.scores, to: stored.job.purpose)
      case .firstInstruction, .newInstruction, .candidate, .features, .evaluation, .prediction,
        .fineTuning:
        continue
      }
    }
    if trial.outcome?.used == .agreement { return }
    for assessed in store.assessments {
      guard case .judged = assessed.assessment else { continue }
      let key = Judged(id: assessed.instruction, iteration: assessed.iteration)
      // Equal answers need no judge.
      if let teacher = teacherAnswers[key.id], let student = studentAnswers[key],
        similarity(of: student, to: teacher) == 1
      {
        continue
      }
      if orders[key]?.count != PresentationOrder.allCases.count {
        violations.append(
          .judgedInOneOrder(assessed.instruction, iteration: assessed.iteration))
      }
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
