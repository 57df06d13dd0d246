import ComdMessages

// Export of the finished student, and messages that have to be repeated.

extension TrainingMachine {
  mutating func tryToConclude(
    _ export: Export, at now: Moment, _ effects: inout Effects
  ) -> TrainingExport? {
    var export = export
    export.results = export.results.filter {
      participants[$0.key] != nil && !record(of: $0.key).isExcluded
    }
    if export.results.isEmpty {
      let isLate = now >= export.deadline
      if isLate, let exporter = export.exporter {
        records[exporter.name, default: MemberRecord()].recordDelay()
      }
      if export.plan != nil, now >= export.gatherUntil { export.hasGathered = true }
      let reliable = finishers.filter { record(of: $0).isAwaited }
      // Let the others finish before asking a worker that has caused timeouts.
      let areAll = export.hasGathered || finishers.count == participants.count
      let finishers = reliable.isEmpty && areAll ? finishers : reliable
      if finishers.isEmpty {
        gatherLast(&export, at: now, &effects)
        return nil
      }
      let isThere = export.exporter.map(finishers.contains) ?? false
      if !isThere || isLate {
        export.hasGathered = false
        let after = export.exporter.flatMap(finishers.firstIndex).map { $0 + 1 } ?? 0
        let exporter = finishers[after % finishers.count]
        export.exporter = exporter
        export.deadline = now + timing.uploadPatience
        tell(exporter, .export(plan.training, steps: stepsTotal), at: now, &effects)
      }
      mode = .exporting(export)
      return nil
    }
    mode = .exporting(export)
    if !isConfirmed(export), now < export.aloneUntil ?? now {
      // A wrong student that arrives first must not keep the others from finishing theirs.
      let isAnyoneSilent = participants.keys.contains { export.results[$0] == nil }
      if isAnyoneSilent, finishers.allSatisfy({ export.results[$0] != nil }) {
        gatherLast(&export, at: now, &effects)
      }
      return nil
    }
    let silent = witnesses.filter { export.results[$0] == nil }
    guard silent.isEmpty || now >= export.deadline else { return nil }
    return agreed(export, &effects)
  }

  /// Whether two workers have the same student, or only one can have it. A single report is not
  /// trusted while other workers may still report.
  private func isConfirmed(_ export: Export) -> Bool {
    let named = Set(export.results.map { [$0.key.name, $0.value.weights.hex] })
    let most = Dictionary(named.map { ($0[1], 1) }, uniquingKeysWith: +).values.max() ?? 0
    let reachable = absent.union(participants.keys.map(\.name))
    let knowing = lastVoters.isEmpty ? reachable : reachable.intersection(lastVoters.map(\.name))
    return most >= min(2, knowing.count)
  }

  /// The workers that can vouch for the finished student: those that report having it, and those
  /// that summed in the last step. After a coordinator restart, all workers that are waited for.
  private var witnesses: Set<WorkerID> {
    let known =
      lastVoters.isEmpty ? Set(participants.keys.filter { record(of: $0).isAwaited }) : lastVoters
    return known.filter { participants[$0] != nil && !record(of: $0).isExcluded }.union(finishers)
  }

  /// No worker has all of the final weights yet: lets members fetch missing weights from one
  /// another, and starts again if one of them is lost or time runs out.
  mutating func gatherLast(_ export: inout Export, at now: Moment, _ effects: inout Effects) {
    if let plan = export.plan, plan.members.allSatisfy({ participants[$0.worker] != nil }),
      now < export.gatherUntil
    {
      mode = .exporting(export)
      return
    }
    guard case .go(let members) = decide(quorum(at: now), at: now, isPaused: false) else {
      mode = .between
      return
    }
    var (replicas, base) = placement(members.compactMap { participants[$0] })
    // An owner may fail to send its shard, so a different replica is asked each time.
    replicas = replicas.map { $0.rotated(by: export.gatherCount) }
    export.gatherCount += 1
    let last = newPlan(members, ranks: [], shards: replicas, base: base, &effects)
    for worker in members { tell(worker, .openStep(last), at: now, &effects) }
    export.plan = last
    export.gatherUntil = now + timing.stepPatienceMin
    mode = .exporting(export)
  }

  /// The export that most workers agree on; on a tie, that of the lowest worker id.
  func agreed(_ export: Export, _ effects: inout Effects) -> TrainingExport? {
    let workers = export.results.keys.sorted()
    let counts = Dictionary(export.results.values.map { ($0, 1) }, uniquingKeysWith: +)
    let best = workers.compactMap { export.results[$0] }
      .max { counts[$0, default: 0] < counts[$1, default: 0] }
    guard let best else { return nil }
    for worker in workers {
      guard let other = export.results[worker], other.weights != best.weights else { continue }
      effects.note(
        .weightsDiffer(
          plan.training, exported: best.weights, other: other.weights, on: worker))
    }
    return best
  }

  // MARK: Messages that were lost

  /// Repeats a message that a worker does not seem to have received.
  mutating func remind(
    _ worker: WorkerID, _ heartbeat: Heartbeat, at now: Moment, _ effects: inout Effects
  ) {
    guard let participant = participants[worker],
      now - participant.toldAt >= timing.resendAfter
    else { return }
    guard heartbeat.training == plan.training, let trainingStatus = heartbeat.trainingStatus else {
      tell(worker, .prepareTraining(planForJoiners), at: now, &effects)
      return
    }
    switch trainingStatus {
    case .preparing: return
    case .failed:
      guard isAvailable(worker, at: now) else { return }
      participants[worker]?.trainingStatus = nil
      participants[worker]?.loseState()
      tell(worker, .prepareTraining(planForJoiners), at: now, &effects)
    case .following(let progress):
      if progress.rollbackGeneration < plan.rollbackGeneration {
        tell(worker, .prepareTraining(planForJoiners), at: now, &effects)
        return
      }
      remindOfMode(worker, progress, at: now, &effects)
    }
  }

  mutating func remindOfMode(
    _ worker: WorkerID, _ progress: TrainingProgress, at now: Moment, _ effects: inout Effects
  ) {
    switch mode {
    case .stepping(let round):
      let isMember = round.plan.members.contains { $0.worker == worker }
      if isMember, round.votes[worker] == nil {
        tell(worker, .openStep(round.plan), at: now, &effects)
      }
    case .exporting(let export):
      if progress.step < stepsTotal || !progress.isWhole {
        if let last = export.plan, last.members.contains(where: { $0.worker == worker }) {
          tell(worker, .openStep(last), at: now, &effects)
        }
        return
      }
      let isAsked = export.exporter == worker || !export.results.isEmpty
      if isAsked, export.results[worker] == nil {
        tell(worker, .export(plan.training, steps: stepsTotal), at: now, &effects)
      }
    case .between, .finished: break
    }
  }
}
