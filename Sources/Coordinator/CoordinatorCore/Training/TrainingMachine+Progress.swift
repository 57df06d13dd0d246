import ComdMessages

// Workers' reports about their copies of the training state.

extension TrainingMachine {
  mutating func heard(
    _ trainingStatus: TrainingStatus, of worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard let participant = participants[worker] else { return }
    switch trainingStatus {
    case .failed(let failure, let tries):
      let known = participant.tries ?? (tries - 1, tries - 1)
      // Status messages are repeated and may arrive out of order: only a new try counts.
      guard tries > known.failed else { return }
      effects.note(.trainingFailed(plan.training, on: worker, failure))
      suspend(worker, at: now)
      participants[worker]?.trainingStatus = trainingStatus
      participants[worker]?.tries = (tries, known.cleared)
      participants[worker]?.loseState()
      if case .exporting(var export) = mode {
        export.plan = nil
        mode = .exporting(export)
      }
      failures.failed(failure, on: worker, tries: tries - known.cleared, at: now)
    case .preparing:
      if participant.progress == nil { participants[worker]?.trainingStatus = trainingStatus }
    case .following(let progress):
      // A commit is durable before any worker is notified of it.
      guard progress.step <= committed, progress.rollbackGeneration <= plan.rollbackGeneration,
        progress.kept.chunkCount == shardCount(of: progress.elements),
        progress.summed?.shards.chunkCount ?? progress.kept.chunkCount == progress.kept.chunkCount
      else {
        effects.note(
          .invalidMessage(worker, .trainingProgress(plan.training, step: progress.step)))
        return
      }
      if progress.rollbackGeneration == plan.rollbackGeneration { follow(progress, worker) }
    }
  }

  /// All workers train the same model, so the majority reports its parameters correctly. A
  /// committed step proves it.
  private mutating func countLayouts(_ progress: TrainingProgress, of worker: WorkerID) {
    if hasCommonLayout(progress) || !lastVoters.isEmpty { return }
    let others = participants.filter { $0.key != worker }.compactMap(\.value.progress)
    let alike = others.count { $0.elements == progress.elements && $0.layout == progress.layout }
    guard 1 + alike > others.count(where: hasCommonLayout) else { return }
    elements = progress.elements
    layout = progress.layout
  }

  /// Call it when a step is committed: before the first one, the majority may still change.
  mutating func reportOtherLayouts(_ effects: inout Effects) {
    let different = participants.filter { $1.progress != nil && !hasCommonLayout($1.progress) }
    for worker in different.keys.sorted() where !reportedLayouts.contains(worker) {
      effects.note(.otherLayout(plan.training, on: worker))
    }
    reportedLayouts = Set(different.keys)
  }

  private mutating func follow(_ progress: TrainingProgress, _ worker: WorkerID) {
    guard var participant = participants[worker] else { return }
    countLayouts(progress, of: worker)
    // Status messages may arrive out of order, so an older state is ignored. After a timeout it is
    // accepted: the worker may have lost its state in a failure whose message did not arrive.
    if let old = participant.progress, order(of: progress) < order(of: old) {
      guard timeouts > 0 else { return }
      participant.loseState()
    }
    participant.trainingStatus = .following(progress)
    if progress.isWhole { participant.weightsAt = max(participant.weightsAt ?? 0, progress.step) }
    if progress.step + 1 == position, let summed = progress.summed,
      summed.attempt == lastTotals?.attempt
    {
      // It has the sums of the committed step, and applies them when it receives the commit.
      if participant.kept.map({ $0.step < position }) ?? true {
        participant.kept = (position, summed.shards)
        if progress.isWhole { participant.memberSince = participant.memberSince ?? progress.step }
      }
    } else if participant.kept.map({ $0.step <= progress.step }) ?? true {
      participant.kept = (progress.step, progress.kept)
    }
    participants[worker] = participant
  }

  /// Sorts the status messages of one worker by age.
  private func order(of progress: TrainingProgress) -> (UInt64, Int, Int, Int) {
    (
      progress.rollbackGeneration, progress.step, progress.summed == nil ? 0 : 1,
      progress.kept.count + (progress.isWhole ? 1 : 0)
    )
  }
}
