import ComdMessages

// The decisions of a training run: opening, checking and committing steps.

extension TrainingMachine {
  /// Makes all decisions that are possible at this moment.
  /// - Returns: the finished student, once, when the workers agree on it.
  mutating func advance(
    at now: Moment, isPaused: Bool, _ effects: inout Effects
  ) -> TrainingExport? {
    self.isPaused = isPaused
    abortIfFailuresAreFatal(at: now)
    tellPeers(at: now, &effects)
    while fatalFailure == nil, effects.wrong.isEmpty {
      switch mode {
      case .between:
        guard decideNext(at: now, &effects) else { return nil }
      case .stepping(let round):
        guard tryToConclude(round, at: now, &effects) else { return nil }
      case .exporting(let export):
        guard let result = tryToConclude(export, at: now, &effects) else {
          if case .exporting = mode { return nil }
          continue
        }
        mode = .finished
        return result
      case .finished: return nil
      }
    }
    return nil
  }

  private mutating func abortIfFailuresAreFatal(at now: Moment) {
    if failures.records.isEmpty { return }
    let areFatal = failures.areFatal(
      for: participants.filter {
        $1.progress != nil || record(of: $0).isAwaited || failures.hasFailed($0)
          || $1.trainingStatus == .preparing && record(of: $0).waits < 4
      }.map(\.key),
      isAnyoneAway: isAnyoneAway, patience: timing.statePatience,
      at: now)
    if areFatal { fatalFailure = .training(plan.training, step: position, failures.all) }
  }

  /// - Returns: whether the mode changed.
  mutating func decideNext(at now: Moment, _ effects: inout Effects) -> Bool {
    // The broken links may have been those of a worker that has left meanwhile.
    guard brokenLinks.isEmpty || now >= linksKnownAt else {
      waiting = .testingLinks
      return false
    }
    let quorum = quorum(at: now)
    // Only a commit begins a checkpoint, so a pause takes one more step if none is under way. The
    // last step has no checkpoint, so its export is not paused.
    let mayRest = position < stepsTotal && (isSaving || !hasUnsavedSteps)
    let decision = decide(quorum, at: now, isPaused: isPaused && mayRest)
    let lastWait = waiting
    let since = stateMissingSince
    waiting = nil
    stateMissingSince = nil
    switch decision {
    case .wait(let reason):
      waiting = reason
      if case .stateMissing = reason { stateMissingSince = since ?? now }
      return false
    case .rollBack: rollBack(at: now, &effects)
    case .go(let all):
      if case .gathering(let missing) = lastWait {
        for worker in missing where quorum.preparing.contains(worker) {
          records[worker.name, default: MemberRecord()].recordDelay()
        }
      }
      if position == stepsTotal {
        mode = .exporting(Export(exporter: nil, deadline: now))
      } else {
        open(withoutDrained(all), at: now, &effects)
      }
    }
    return true
  }

  // MARK: A step

  /// Opens the step at `position` with these members, under a new attempt number.
  mutating func open(_ members: [WorkerID], at now: Moment, _ effects: inout Effects) {
    let there = members.compactMap { participants[$0] }
    let owners = ranks(there, at: now)
    var (replicas, base) = placement(there)
    // A shard's owner computes its sum, so each attempt uses a different owner.
    if let check { replicas = replicas.map { $0.rotated(by: check.attemptCount) } }
    let shares = there.indices.map { member in owners.count { $0 == member } }
    let ranksMax = shares.max() ?? 1
    // Times of earlier steps are too short if faster members computed them.
    let longest = zip(there, shares).map { ($0.pace ?? 0) * Double($1) }.max() ?? 0
    let batches =
      plan.isValidation(step: position)
      ? max(1, TrainingPlan.validationSamplesMax / plan.arguments.batch) : 1
    let limit = patience.limit(ranksMax: ranksMax, timeouts: timeouts) * batches
    var stepPlan = newPlan(members, ranks: owners, shards: replicas, base: base, &effects)
    stepPlan.isComputedAnew = check != nil || disagreements > 0 || nonFiniteAttempts > 0
    isRunning = true
    for worker in members { tell(worker, .openStep(stepPlan), at: now, &effects) }
    let keeping = Set(replicas.flatMap(\.replicas))
    // Wait for members that are receiving a shard. On a busy machine or a slow connection, they
    // would otherwise be late in every step and never keep one.
    let voters = keeping.union(replicas.compactMap(\.joining)).sorted().map { members[$0] }
    mode = .stepping(
      Round(
        plan: stepPlan, openedAt: now,
        deadline: now + limit * min(64, max(1, 2 * longest / limit.inSeconds)),
        ranksMax: ranksMax, voters: voters,
        needed: Set(keeping.union(owners).map { members[$0] })))
  }

  mutating func newPlan(
    _ members: [WorkerID], ranks: [Int], shards: [ShardReplicas], base: TrainingBase?,
    _ effects: inout Effects
  ) -> StepPlan {
    attempt += 1
    effects.persist(.attemptOpened(plan.training, attempt: attempt))
    if members != lastMembers {
      effects.note(
        .membersChanged(
          plan.training, step: position, members: members.count,
          excess: ranks.isEmpty
            ? 0
            : ReductionPlan(
              rankOwners: ranks, shardOwners: shards.map(\.owner), members: members.count
            ).trafficExcess,
          new: members.filter { !lastMembers.contains($0) },
          gone: lastMembers.filter { !members.contains($0) }
            .map { GoneMember(worker: $0, reason: whyNot($0)) }))
      lastMembers = members
    }
    return StepPlan(
      training: plan.training, attempt: attempt, step: position,
      members: members.compactMap { participants[$0]?.member }, rankOwners: ranks, shards: shards,
      before: lastTotals, base: base)
  }

  /// - Returns: whether the attempt is over.
  mutating func tryToConclude(_ round: Round, at now: Moment, _ effects: inout Effects) -> Bool {
    // A lost member that keeps no shard and has no ranks is not waited for.
    let missing = round.voters.filter { worker in
      round.votes[worker] == nil && (round.needed.contains(worker) || participants[worker] != nil)
    }
    if missing.isEmpty {
      settle(round, at: now, &effects)
      return true
    }
    if let lost = round.needed.sorted().first(where: { participants[$0] == nil }) {
      abort(round, .memberLost(lost), &effects)
      return true
    }
    if let failed = round.needed.sorted().first(where: { participants[$0]?.failure != nil }) {
      abort(round, .memberBehind(failed), &effects)
      return true
    }
    if now >= linksKnownAt, let link = brokenLink(among: round.needed) {
      // A member whose unconfirmed reports abort steps is excluded temporarily.
      for worker in disconnected(among: round.needed.sorted()).sorted()
      where participants.count > 2 && !isReported(worker) {
        suspend(worker, at: now)
        records[worker.name]?.recordDelay()
      }
      abort(round, .linkBroken(from: link.from, to: link.to), &effects)
      return true
    }
    guard now >= round.deadline else { return false }
    timeouts += 1
    // The next attempt moves no shards. Later steps move a few, and more after each success.
    let moved = round.plan.shards.count { $0.joining != nil }
    if moved > 0 { movesMax = moved / 4 }
    suspendForTimeout(missing, round, at: now)
    gatherUntil = now + timing.resendAfter
    abort(round, .timedOut(missing: missing), &effects)
    return true
  }

  /// Suspends members after a step's second timeout, or after its first if they have caused
  /// timeouts before.
  ///
  /// If some members have voted, the others are at fault. If none has, one of them may have sent
  /// nothing, or a link may be broken, and the missing votes do not show which. Then members are
  /// excluded in turn until the rest can finish the step.
  private mutating func suspendForTimeout(
    _ missing: [WorkerID], _ round: Round, at now: Moment
  ) {
    let candidates = missing.count < round.voters.count ? missing : round.needed.sorted()
    let known = candidates.filter { record(of: $0).waits > 0 }
    guard round.needed.count > 1, timeouts > 1 || !known.isEmpty else { return }
    if missing.count < round.voters.count {
      for worker in timeouts > 1 ? missing : known {
        suspend(worker, at: now)
        records[worker.name]?.recordDelay()
      }
      return
    }
    excludeNext(of: candidates, at: now)
  }

  /// Excludes members one at a time, until the rest can finish the step.
  mutating func excludeNext(of candidates: [WorkerID], at now: Moment) {
    let untried = candidates.filter { !excludedInTurn.contains($0.name) }
    if untried.isEmpty { excludedInTurn = [] }
    // The most suspicious member first; on a tie, the one that joined most recently.
    func rank(_ worker: WorkerID) -> (Int, Int) {
      (record(of: worker).waits, participants[worker]?.memberSince ?? .max)
    }
    let next = (untried.isEmpty ? candidates : untried).max { rank($0) < rank($1) }
    guard let next else { return }
    suspend(next, at: now)
    excludedInTurn.append(next.name)
  }

  /// The step succeeded without the member that was excluded last, so those excluded before it were
  /// not at fault.
  private mutating func clearSuspicions() {
    guard let last = excludedInTurn.popLast() else { return }
    records[last]?.recordDelay()
    for name in excludedInTurn where name != last { records[name]?.suspendedUntil = nil }
    excludedInTurn = []
  }

  mutating func abort(_ round: Round, _ reason: AbortReason, _ effects: inout Effects) {
    effects.note(
      .stepAborted(plan.training, step: round.plan.step, attempt: round.plan.attempt, reason))
    activeAttempt = Attempt(
      ranks: round.plan.rankOwners.map { round.plan.members[$0].worker },
      begun: activeAttempt?.begun ?? round.openedAt)
    mode = .between
  }

  /// All votes have arrived: commits the step if the replicas agree.
  mutating func settle(_ round: Round, at now: Moment, _ effects: inout Effects) {
    let votes = round.voters.compactMap { worker in round.votes[worker].map { (worker, $0) } }
    let costs = votes.compactMap(\.1.cost)
    if !costs.isEmpty {
      let sum = costs.reduce(into: WorkCost(), +=)
      effects.persist(.stepCost(plan.training, attempt: round.plan.attempt, sum))
    }
    var sums: [Int: (worker: WorkerID, sum: ShardSum)] = [:]
    for (place, replicas) in round.plan.shards.enumerated() {
      let owner = round.plan.members[replicas.owner].worker
      if let sum = round.votes[owner]?.sums.first(where: { $0.shard == place }) {
        sums[place] = (owner, sum)
      }
    }
    // All votes are infinite or NaN. Their bits may differ, which does not matter.
    let areNumbers = votes.contains { $0.1.isFinite }
    let disputes = areNumbers ? disputes(votes, owners: sums.mapValues(\.worker)) : []
    guard disputes.isEmpty, let first = votes.first else {
      disagree(round, disputes, at: now, &effects)
      return
    }
    let squares = treeSum(round.plan.shards.indices.map { sums[$0]?.sum.sumOfSquares ?? 0 })
    let totals = StepTotals(
      loss: first.1.loss, tokens: first.1.tokens, sumOfSquares: squares,
      attempt: round.plan.attempt)
    let all = round.plan.shards.indices.compactMap { sums[$0]?.sum }
    if mustRepeat(round, totals, all, at: now, &effects) { return }
    guard totals.isFinite else {
      fatalFailure = .notFinite(plan.training, step: round.plan.step, loss: totals.loss)
      return
    }
    commit(round, totals, at: now, &effects)
  }

  mutating func commit(
    _ round: Round, _ totals: StepTotals, at now: Moment, _ effects: inout Effects
  ) {
    let step = round.plan.step
    effects.persist(.stepCommitted(plan.training, step: step, totals))
    position = step + 1
    let skipped = round.votes.values.reduce(0) { $0 + $1.skippedAnswers }
    if skipped > 0 { effects.note(.answersSkipped(plan.training, step: step, count: skipped)) }
    let isValidation = plan.isValidation(step: step)
    if isValidation {
      validationLosses = validationLosses.prefix(step / plan.epochSteps) + [totals.loss]
      let stops = position == stepsTotal && position < plan.stepsTotal
      effects.note(
        .validated(plan.training, epoch: validationLosses.count, loss: totals.loss, stops: stops))
    }
    // Steps that are repeated after a rollback do not show that the next one will work.
    if position > committed {
      clearFailures(of: Set(round.plan.rankOwners).sorted().map { round.plan.members[$0].worker })
    }
    committed = max(committed, position)
    let isSaved = beginSaving(round, at: now)
    for member in round.plan.members.map(\.worker) {
      tell(
        member,
        .commitStep(plan.training, step: step, totals, isSaved: isSaved), at: now, &effects)
    }
    remember(round)
    lastVoters = Set(round.votes.keys)
    reportOtherLayouts(&effects)
    if !isValidation {
      excludeSlowest(round, at: now, &effects)
      patience.took(now - round.openedAt, ranksMax: round.ranksMax)
      lastLoss = totals.loss
    }
    lastTotals = totals
    activeAttempt = nil
    timeouts = 0
    disagreements = 0
    nonFiniteAttempts = 0
    noteConfirmation(round, &effects)
    clearSuspicions()
    if movesMax < round.plan.shards.count { movesMax = max(1, movesMax * 2) }
    mode = .between
  }

  /// Clears the failures of members that have just computed a new step.
  private mutating func clearFailures(of members: [WorkerID]) {
    if failures.records.isEmpty { return }
    for worker in members {
      if let failed = participants[worker]?.tries?.failed {
        participants[worker]?.tries = (failed, failed)
      }
      failures.worked(on: worker)
    }
  }

  /// Updates what is known about participants after a commit.
  mutating func remember(_ round: Round) {
    let members = Set(round.plan.members.map(\.worker))
    let computing = Set(round.plan.rankOwners.map { round.plan.members[$0].worker })
    let shards = round.plan.shards.count
    for worker in participants.keys {
      guard members.contains(worker) else {
        participants[worker]?.memberSince = nil
        continue
      }
      if failures.records[worker.name] == nil,
        computing.contains(worker) || round.votes[worker] != nil
      {
        records[worker.name]?.tookPart()
      }
      if let pace = participants[worker]?.pace, !computing.contains(worker) {
        // It may have become faster, which cannot be measured while it has no ranks.
        participants[worker]?.pace = pace * 0.9
      }
      records[worker.name]?.suspendedUntil = nil
      if participants[worker]?.memberSince == nil {
        participants[worker]?.memberSince = round.plan.step
      }
      guard let vote = round.votes[worker] else { continue }
      var kept = ChunkSet(none: shards)
      for sum in vote.sums { kept.insert(sum.shard) }
      participants[worker]?.kept = (position, kept)
    }
  }

  // MARK: Checkpoints

  /// Begins a checkpoint every `save_steps` steps, and when the run is paused: the owners upload
  /// their shards while training continues.
  mutating func beginSaving(_ round: Round, at now: Moment) -> Bool {
    if let saving {
      guard isLost(saving) || now - saving.askedAt >= timing.uploadPatience else { return false }
      self.saving = nil
    }
    let every = isPaused ? 1 : plan.arguments.checkpointEvery
    guard every > 0, position < stepsTotal, position / every > plan.baseStep / every else {
      return false
    }
    saving = Saving(
      step: position, askedAt: now,
      shards: Array(repeating: nil, count: round.plan.shards.count),
      owners: round.plan.shards.map { round.plan.members[$0.owner].worker })
    return true
  }

  private func isLost(_ saving: Saving) -> Bool {
    zip(saving.shards, saving.owners).contains { $0 == nil && participants[$1] == nil }
  }

  private var isSaving: Bool { saving.map { !isLost($0) } ?? false }

  private var hasUnsavedSteps: Bool { position > plan.baseStep }

  /// Whether a stop would waste work: a step, a checkpoint or the student's upload that is under
  /// way, or committed steps that the workers can still save.
  var isBusy: Bool {
    switch mode {
    case .stepping: true
    case .exporting: !participants.isEmpty
    case .finished: isSaving
    case .between:
      switch waiting {
      case .gathering, .testingLinks: isSaving || hasUnsavedSteps
      case .paused, .reconnecting, .noWorkers, .nobodyReady, .stateMissing, nil: isSaving
      }
    }
  }
}

extension StepVote {
  fileprivate var isFinite: Bool { loss.isFinite && sums.allSatisfy(\.sumOfSquares.isFinite) }
}
