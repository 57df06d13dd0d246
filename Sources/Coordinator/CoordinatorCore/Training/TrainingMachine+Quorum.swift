import ComdMessages

// Which workers take part in a step, which shards they keep, and which ranks they compute.

extension TrainingMachine {
  /// The workers that could take part, and whether they have the whole state between them.
  func quorum(at now: Moment) -> Quorum {
    func quorum(_ isIn: (WorkerID) -> Bool) -> Quorum {
      var quorum = Quorum()
      let disconnected = disconnected(
        among: participants.keys.sorted().filter { worker in
          isIn(worker) && hasCommonLayout(participants[worker]?.progress)
        })
      for worker in participants.keys.sorted() where !disconnected.contains(worker) {
        guard let participant = participants[worker], isIn(worker) else { continue }
        quorum.there.append(worker)
        guard let progress = participant.progress else {
          if participant.failure == nil, record(of: worker).isAwaited {
            quorum.preparing.append(worker)
          }
          continue
        }
        guard hasCommonLayout(progress) else { continue }
        quorum.members.append(worker)
        if hasWeights(participant) { quorum.whole.append(worker) }
      }
      // Moments can be loaded from the stored state. Members that were being sent weights may still
      // lack some, so at least one member must have them all.
      if position == plan.baseStep,
        quorum.whole.contains(where: { participants[$0]?.weightsAt == position })
      {
        quorum.isCovered = true
        return quorum
      }
      let kept = quorum.members.compactMap { participants[$0] }
      quorum.isCovered =
        shards.map { shards in
          (0..<shards).allSatisfy { shard in
            kept.contains { $0.keeps(shard, at: position) }
          }
        } ?? false
      return quorum
    }
    let quick = quorum { isAvailable($0, at: now) }
    // Using a worker that was suspended is better than going back to an older state.
    return quick.isCovered ? quick : quorum { record(of: $0).isTrusted }
  }

  /// Whether a worker has all weights of the state, or is being sent the missing ones. With f32,
  /// each commit sends all weights to all members. With bf16 it sends only updates, so the member
  /// must have had the weights before.
  func hasWeights(_ participant: Participant) -> Bool {
    if participant.weightsAt == position { return true }
    guard let since = participant.memberSince else { return false }
    return plan.arguments.gradientFormat == .f32
      || participant.weightsAt.map { since <= $0 && $0 < position } ?? false
  }

  func decide(_ quorum: Quorum, at now: Moment, isPaused: Bool) -> QuorumDecision {
    let isOver = stateMissingSince.map { now - $0 >= timing.statePatience } ?? false
    return decideQuorum(
      quorum, position: position, best: plan.baseStep, isPaused: isPaused,
      isReconnecting: now < reconnectUntil && !haveAllReported,
      mayWaitForOthers: now < gatherUntil && !self.isPaused,
      mayStepBack: isOver || (!quorum.isCovered && position > plan.baseStep && haveAllReported))
  }

  /// Whether all workers that could keep a shard are connected and have reported their shards.
  var haveAllReported: Bool {
    !isAnyoneAway
      && participants.allSatisfy { $1.trainingStatus != nil || !record(of: $0).isAwaited }
  }

  var isAnyoneAway: Bool { absent.contains { records[$0]?.isAwaited ?? true } }

  /// A wait for the newest state is over.
  private mutating func noteAbsence() {
    let silent = participants.filter { $0.value.trainingStatus == nil }.map(\.key.name)
    for name in absent.union(silent) { records[name, default: MemberRecord()].recordDelay() }
  }

  /// Excludes draining workers that keep no shard, if the others can do the step without them.
  func withoutDrained(_ members: [WorkerID]) -> [WorkerID] {
    let staying = members.filter { worker in
      guard let participant = participants[worker], participant.draining else { return true }
      return participant.kept.map { $0.step == position && $0.shards.count > 0 } ?? false
    }
    let isEnough = staying.contains { participants[$0].map(hasWeights) == true }
    return isEnough ? staying : members
  }

  /// The state at `position` is lost: all workers start again from the newest stored one.
  mutating func rollBack(at now: Moment, _ effects: inout Effects) {
    effects.note(.steppedBack(plan.training, from: position, to: plan.baseStep))
    attempt += 1
    effects.persist(.rolledBack(plan.training, attempt: attempt, toBeginning: false))
    plan.rollbackGeneration = attempt
    noteAbsence()
    isRunning = false
    position = plan.baseStep
    lastTotals = nil
    saving = nil
    activeAttempt = nil
    timeouts = 0
    disagreements = 0
    nonFiniteAttempts = 0
    check = nil
    unconfirmed = unconfirmed.filter { $0.value < plan.baseStep }
    gatherUntil = now + timing.gatherPatience
    for worker in participants.keys.sorted() {
      participants[worker]?.trainingStatus = nil
      participants[worker]?.loseState()
      tell(worker, .prepareTraining(planForJoiners), at: now, &effects)
    }
    mode = .between
  }

  // MARK: Placement

  func whyNot(_ worker: WorkerID) -> GoneMember.Reason {
    guard let participant = participants[worker] else { return .left }
    let record = record(of: worker)
    if record.isExcluded { return .wrongSums }
    if participant.draining { return .drained }
    if let failure = participant.failure { return .failed(failure) }
    if brokenLinks[worker] != nil || isReported(worker) { return .unreachable }
    return record.suspendedUntil == nil ? .left : .late
  }

  /// Assigns shards to members, with few changes to the current placement.
  func placement(_ members: [Participant]) -> (replicas: [ShardReplicas], base: TrainingBase?) {
    let shards = shards ?? 1
    let able = members.map { member in
      ShardPlacement.Member(isWhole: hasWeights(member), isLeaving: member.draining)
    }
    let kept = (0..<shards).map { shard in
      members.indices.filter { members[$0].keeps(shard, at: position) }
    }
    if position == plan.baseStep, kept.contains(where: \.isEmpty) {
      return (
        ShardPlacement.fresh(
          members: able, replicaCount: plan.arguments.optimizerReplicas, shards: shards), plan.base
      )
    }
    var placement = ShardPlacement(
      members: able, replicaCount: plan.arguments.optimizerReplicas, replicas: kept)
    return (placement.place(movesMax: timeouts > 0 ? 0 : movesMax), nil)
  }

  /// Assigns the virtual ranks, according to pace, to members that have the weights and are not
  /// draining. If a step is retried, members keep their ranks: with a new assignment, half of all
  /// ranks would be computed twice.
  func ranks(_ members: [Participant], at now: Moment) -> [Int] {
    let whole = members.indices.filter { hasWeights(members[$0]) }
    let staying = whole.filter { !members[$0].draining }
    let able = staying.isEmpty ? whole : staying
    let known = able.compactMap { members[$0].pace }
    let usual = known.isEmpty ? 1 : median(known)
    // Small differences are noise and should not move ranks.
    let paces = able.map { member -> Double in
      let pace = members[member].pace ?? usual
      return pace < usual * 1.25 && pace > usual / 1.25 ? usual : pace
    }
    if let check {
      // Every member gets the same number of ranks, so skip those that take several times as long.
      let quick = zip(able, paces).filter { $0.1 <= usual * 4 }.map(\.0)
      let able = quick.count > 2 ? quick : able
      return check.owners(among: able.map { members[$0].member.worker.name }).map { able[$0] }
    }
    guard let activeAttempt else {
      return rankOwners(virtualRanks: plan.arguments.virtualRanks, paces: paces).map { able[$0] }
    }
    let before = activeAttempt.ranks.map { worker in
      whole.first { members[$0].member.worker == worker }
    }
    return rankOwners(
      again: before, able: able, paces: paces,
      elapsed: known.isEmpty ? 0 : (now - activeAttempt.begun).inSeconds)
  }
}
