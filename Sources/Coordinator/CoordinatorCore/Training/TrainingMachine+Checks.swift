import ComdMessages

// Steps that are computed twice, to find faulty workers.

extension TrainingMachine {
  /// Compares a complete step with earlier attempts at it, if it is one of those that are checked,
  /// or if its loss or gradient is not a number: then one member's fault could end the run.
  ///
  /// - Returns: whether the step has to be computed again, by other members.
  mutating func mustRepeat(
    _ round: Round, _ totals: StepTotals, _ sums: [ShardSum], at now: Moment,
    _ effects: inout Effects
  ) -> Bool {
    guard isDeterministic else { return !totals.isFinite && retry(round, at: now, &effects) }
    let isDrawn = verification?.draws(plan, step: round.plan.step) ?? false
    guard isDrawn || check != nil || !totals.isFinite,
      quorum(at: now).whole.count(where: { participants[$0]?.draining == false }) > 1
    else {
      check = nil
      return !totals.isFinite && excludeAnother(of: round, at: now)
    }
    var present = check ?? StepCheck(virtualRanks: round.plan.rankOwners.count)
    present.add(
      ranks: round.plan.rankOwners.map { round.plan.members[$0].worker.name },
      shards: round.plan.shards.map { shard in
        shard.replicas.count > 1 ? round.plan.members[shard.owner].worker.name : nil
      }, totals: totals, sums: sums,
      votes: round.votes.sorted { $0.key < $1.key }.map { ($0.key.name, $0.value) })
    check = present
    let faulty = present.wrong
    if !faulty.isEmpty {
      effects.wrong += faulty.map { member in
        FaultyWorker(
          name: member.name,
          result: .gradient(plan.training, step: round.plan.step, rank: member.rank),
          confirmedBy: member.confirmedBy)
      }
      forget(faulty.map(\.name), &effects)
      mode = .between
      return true
    }
    if !totals.isFinite, present.isOver || !excludedInTurn.isEmpty {
      return excludeAnother(of: round, at: now)
    }
    if present.isOver { return false }
    if present.hasDiffered {
      effects.note(.gradientsDiffer(plan.training, step: round.plan.step))
    }
    activeAttempt = nil
    mode = .between
    let outvoted = present.membersWithOtherWeights
    if !outvoted.isEmpty {
      // They may have received the weights from others, so they are not blamed. When they return,
      // they are sent all weights.
      check = nil
      for member in round.plan.members where outvoted.contains(member.worker.name) {
        suspend(member.worker, at: now)
      }
    } else if present.isUnsettled, present.opponents.isEmpty {
      // All members report the same gradients, but one of them sums different ones.
      check = nil
      excludeNext(of: round.needed.sorted(), at: now)
    } else if present.isUnsettled {
      check = nil
      let ids = Dictionary(
        round.plan.members.map { ($0.worker.name, $0.worker) }, uniquingKeysWith: { $1 })
      excludeParties(
        to: Set(
          present.opponents.compactMap { one, other in
            guard let one = ids[one], let other = ids[other] else { return nil }
            return Dispute(worker: one, other: other)
          }), at: now)
    }
    return true
  }

  /// Without determinism, a gradient that is not finite shows no fault of a member, and the first
  /// finite one is accepted. Members are suspected only if it happens again and again.
  ///
  /// - Returns: false if nothing is left to try.
  private mutating func retry(_ round: Round, at now: Moment, _ effects: inout Effects) -> Bool {
    nonFiniteAttempts += 1
    if nonFiniteAttempts > Self.retriesWithAllMembers { return excludeAnother(of: round, at: now) }
    effects.note(.retryingNonFinite(plan.training, step: round.plan.step))
    activeAttempt = nil
    mode = .between
    return true
  }
  private static let retriesWithAllMembers = 2

  /// A single member may add a NaN to the others' gradients. So the step is retried without each
  /// member in turn, up to four: if training has diverged, no member is at fault.
  ///
  /// - Returns: false if all have been tried.
  private mutating func excludeAnother(of round: Round, at now: Moment) -> Bool {
    let untried = round.needed.filter { !excludedInTurn.contains($0.name) }.sorted()
    let others = participants.filter { !$1.draining && !record(of: $0).isExcluded }
    guard others.count > 1, excludedInTurn.count < 4, !untried.isEmpty else { return false }
    for name in excludedInTurn { records[name]?.suspendedUntil = nil }
    excludeNext(of: untried, at: now)
    activeAttempt = nil
    mode = .between
    return true
  }

  /// Records which workers' gradients entered the state without confirmation.
  mutating func noteConfirmation(_ round: Round, _ effects: inout Effects) {
    if check?.isConfirmed == true {
      effects.persist(.stepConfirmed(plan.training, step: round.plan.step))
    } else {
      for member in Set(round.plan.rankOwners) {
        let name = round.plan.members[member].worker.name
        unconfirmed[name] = min(unconfirmed[name] ?? round.plan.step, round.plan.step)
      }
    }
    check = nil
  }

  /// Rolls back the unconfirmed steps that these workers computed. Training resumes from its
  /// checkpoint if that is older, otherwise from the beginning.
  private mutating func forget(_ names: [String], _ effects: inout Effects) {
    guard let oldest = names.compactMap({ unconfirmed[$0] }).min(), oldest < position else {
      return
    }
    attempt += 1
    effects.persist(
      .rolledBack(plan.training, attempt: attempt, toBeginning: oldest < plan.baseStep))
  }
}
