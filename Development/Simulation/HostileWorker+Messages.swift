import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

// The messages that the hostile worker forges.

extension Simulator {
  /// Sends the next forged messages, for as long as the run lasts.
  func forge() {
    guard var hostile else { return }
    let (kinds, pause) = hostile.next(at: now)
    let worker = workers[hostile.number]
    for kind in kinds {
      let delay = Duration.microseconds(200 + hostile.random(below: 2000))
      if kind == .peer {
        let (message, peer) = peerMessage(worker, &hostile)
        // Wait for any plan in flight: the worker must not falsify shards that it owns by then.
        queue.schedule(.toPeer(message, from: worker.id, peer), at: now + .microseconds(1))
        continue
      }
      guard let message = message(kind, worker, &hostile) else { continue }
      // The key authenticates its name, but it chooses its own incarnation number.
      let sender =
        hostile.isLucky(kind == .hello ? 3 : 30)
        ? WorkerID(name: worker.name, incarnation: hostile.draw()) : worker.id
      queue.schedule(
        .toCoordinator(message, from: sender, incarnation: incarnation), at: now + delay)
      counts.forged += 1
    }
    self.hostile = hostile
    queue.schedule(.fault(.forge), at: now + pause)
  }

  private func message(
    _ kind: HostileWorker.Kind, _ worker: SimulatedWorker, _ hostile: inout HostileWorker
  ) -> WorkerMessage? {
    let training = training(&hostile)
    let (committed, total) = steps(of: training)
    let step = hostile.one(of: [committed, committed, total])
    switch kind {
    case .hello: return .hello(hello(worker, &hostile))
    case .heartbeat:
      return .heartbeat(
        Heartbeat(
          sequence: hostile.isLucky(8)
            ? UInt64(ClosedRange.counters.upperBound) : worker.sequence + 1,
          holding: (0..<hostile.random(below: 4)).map { _ in job(&hostile) },
          credit: hostile.number(near: 2, in: .parts),
          busyMilliseconds: Int64(hostile.number(near: 1000, in: .milliseconds)),
          training: hostile.isLucky(4) ? nil : training,
          trainingStatus: hostile.isLucky(4) ? nil : status(training, step: step, &hostile)))
    case .reports: return .reports((0...hostile.random(below: 3)).map { _ in report(&hostile) })
    case .trainingStatus: return .trainingStatus(training, status(training, step: step, &hostile))
    case .vote: return vote(worker, &hostile).map { .vote($0) }
    case .shardSaved:
      let shard = hostile.number(near: 3, in: .parts)
      if hostile.owns(shard, of: training) { return nil }
      return .shardSaved(
        training, step: hostile.number(near: step, in: .steps),
        SavedShard(shard: shard, weights: digest(&hostile), moments: digest(&hostile)))
    case .exported:
      // Unless two other workers contradict it, it could pass off any student as the finished one.
      // So it does this only if no faults keep them away.
      guard isHealed || plan.actions.count == 2 else { return nil }
      return .exported(
        TrainingExport(training: training, model: digest(&hostile), weights: digest(&hostile)))
    case .unreachable:
      return .unreachable(
        training,
        (0..<hostile.random(below: 4)).map { _ in
          UnreachablePeer(worker: anyone(&hostile), reason: "tcp://nowhere: refused")
        })
    case .warning: return .warning("\(hostile.random(below: 1000))")
    case .leaving: return .leaving
    case .goodbye: return .goodbye
    case .peer: return nil
    }
  }

  /// It lies about its kernels only if other workers are present, because the first workers that
  /// compute determine the run's kernel set.
  private func hello(_ worker: SimulatedWorker, _ hostile: inout HostileWorker) -> WorkerHello {
    let kernelSet = hostile.one(of: ["simulated", "simulated", "another", "server+"])
    return WorkerHello(
      protocolVersion: hostile.isLucky(8) ? 1 : protocolVersion, worker: anyone(&hostile),
      threads: hostile.number(near: 1, in: 1...65_536),
      memoryBytes: Int64(hostile.number(near: 1 << 30, in: .bytes)),
      kernelSet: store.kernelSets.count { $0.worker != worker.name } > 1 ? kernelSet : "simulated",
      peerEndpoint: "tcp://\(hostile.isLucky() ? worker.name : "nowhere"):1",
      peerPublicKey: String(repeating: "h", count: 40),
      models: hostile.isLucky() ? [] : [digest(&hostile), ExternalFineTuning.model])
  }

  /// It may report failures for its own jobs, but any result that it reports is correct.
  private func report(_ hostile: inout HostileWorker) -> JobReport {
    let job = job(&hostile)
    let stored = store[job]
    let attempt = hostile.number(near: stored?.attempts ?? 1, in: .attempts)
    let address = hostile.isLucky(4) ? digest(&hostile) : stored?.job.address ?? digest(&hostile)
    let text = GenerationResult(
      text: "forged", tokens: [1], stop: .stopToken,
      promptTokens: hostile.number(near: 1, in: .tokens))
    var outcome = JobOutcome.success(text)
    if hostile.isLucky() {
      let failures: [JobFailure] = [
        .blobUnavailable(digest(&hostile), ""), .imageUnreadable(digest(&hostile), ""),
        .modelUnusable(world.workload.teacher, ""), .outOfMemory(""), .machineFault(""),
        .promptTooLong(tokens: ClosedRange.tokens.upperBound, limit: 0), .requestRefused(""),
      ]
      outcome = .failure(hostile.one(of: failures))
    } else if let request = stored?.job.request.generation {
      // A prompt that crashes every worker has no result.
      let hasNone = request.prompt.parts.contains {
        if case .text(let text) = $0 { text.contains(deadly) } else { false }
      }
      outcome =
        isForeign(job, attempt, hostile)
        ? .success(text)
        : hasNone
          ? .failure(.machineFault(""))
          : simulatedOutcome(request, address: address, attempt: attempt)
    }
    return JobReport(job: job, attempt: attempt, address: address, outcome: outcome)
  }

  /// Whether another worker was given this attempt.
  private func isForeign(_ job: JobID, _ attempt: Int, _ hostile: HostileWorker) -> Bool {
    guard let givenTo = store[job]?.givenTo, givenTo.indices.contains(attempt - 1) else {
      return false
    }
    return givenTo[attempt - 1] != workers[hostile.number].name
  }

  private func status(
    _ training: TrainingID, step: Int, _ hostile: inout HostileWorker
  ) -> TrainingStatus {
    switch hostile.random(below: 6) {
    case 0: return .preparing
    case 1:
      let failures: [JobFailure] = [
        .machineFault(""), .imageUnreadable(digest(&hostile), ""), .outOfMemory(""),
      ]
      return .failed(
        hostile.one(of: failures), tries: hostile.number(near: 2, in: .counts))
    default:
      let shards = hostile.number(near: shardCount(of: parameterCount), in: .parts)
      let attempt = Int(store.trainings[training]?.attempt ?? 0)
      return .following(
        TrainingProgress(
          rollbackGeneration: hostile.isLucky()
            ? 0 : UInt64(hostile.number(near: attempt, in: .counters)),
          elements: hostile.number(near: parameterCount, in: .elements),
          step: hostile.number(
            near: step, in: bug == .trustNumbers ? 0...(.max) : .steps),
          isWhole: hostile.isLucky(),
          kept: hostile.shards(of: shards),
          summed: hostile.isLucky()
            ? nil
            : SummedShards(
              attempt: UInt64(hostile.number(near: attempt, in: .counters)),
              shards: hostile.shards(of: shards))))
    }
  }

  /// The honest program's vote with altered numbers, or a vote for another step. It is truthful
  /// about shards that no other worker keeps.
  private func vote(_ worker: SimulatedWorker, _ hostile: inout HostileWorker) -> StepVote? {
    guard let local = worker.training, let plan = local.member?.plan else { return nil }
    let voters = Set(plan.shards.flatMap { $0.replicas + ($0.joining.map { [$0] } ?? []) })
    guard var vote = local.vote, voters.count > 2 else { return nil }
    if hostile.isLucky(4) {
      vote.step = hostile.number(near: vote.step, in: .steps)
      vote.attempt = UInt64(hostile.number(near: Int(vote.attempt), in: .counters))
    }
    if hostile.isLucky(4) { vote.loss = hostile.real(near: vote.loss) }
    if hostile.isLucky(4) {
      vote.tokens = Int64(hostile.number(near: Int(vote.tokens), in: .tokens))
    }
    if hostile.isLucky(4) { vote.sums.removeLast(min(1, vote.sums.count)) }
    for place in vote.sums.indices where hostile.isLucky(4) {
      let shard = plan.shards[vote.sums[place].shard]
      guard shard.replicas.count > 1 || shard.joining != nil else { continue }
      vote.sums[place].sumOfSquares = hostile.real(near: vote.sums[place].sumOfSquares)
      if hostile.isLucky() { vote.sums[place].check = hostile.draw() }
    }
    for place in vote.ranks.indices where hostile.isLucky(8) {
      vote.ranks[place].check = hostile.draw()
    }
    if hostile.isLucky(8) { vote.weightsCheck = hostile.draw() }
    vote.computing = .seconds(hostile.number(near: 1, in: 0...1 << 30))
    return vote
  }

  /// A message to another worker, without the data that only this worker can know.
  private func peerMessage(
    _ worker: SimulatedWorker, _ hostile: inout HostileWorker
  ) -> (PeerMessage, WorkerID) {
    let training = training(&hostile)
    let (step, _) = steps(of: training)
    let attempt = UInt64(
      hostile.number(near: Int(store.trainings[training]?.attempt ?? 0), in: .counters))
    // Peers buffer messages for future attempts, and it could own the cells by then.
    let isOpen = attempt <= store.trainings[training]?.attempt ?? 0
    let parts = (0...hostile.random(below: 3)).compactMap { _ -> PeerPart? in
      let version = hostile.number(near: step, in: .steps)
      let state = hostile.one(
        of: [StatePart.weights, .moment(0), .moment(hostile.number(near: 1, in: 0...255)), .master])
      let cell = hostile.number(near: 3, in: .parts)
      if !isOpen || hostile.isLucky(4) { return .ask(state, shard: cell, step: version) }
      let cells = simulatedGrid.cells
      if cells.indices.contains(cell), hostile.owns(simulatedGrid.shardOfCell[cell], of: training) {
        return nil
      }
      let node = TreeNode(level: hostile.random(below: 4), index: hostile.random(below: 4))
      let what = hostile.one(
        of: [
          PeerCell.partial(node), .sum, .state(state, step: version), .change(step: version),
        ])
      if case .partial = what, hostile.wasMember(of: attempt, training) { return nil }
      let count = hostile.isLucky(4) || !cells.indices.contains(cell) ? 1 : cells[cell].count
      let ranks = [
        RankStatistics(
          rank: hostile.number(near: 1, in: .parts), lossSum: hostile.real(near: 1),
          tokens: Int64(hostile.number(near: 1, in: .tokens)))
      ]
      return .cell(what, cell: cell, Array(repeating: 9, count: count), ranks)
    }
    return (PeerMessage(training: training, attempt: attempt, parts: parts), anyone(&hostile))
  }

  // MARK: Known state

  private func training(_ hostile: inout HostileWorker) -> TrainingID {
    let present = store.trainings.keys.max() ?? .pretraining
    return hostile.isLucky(8)
      ? TrainingID(iteration: hostile.number(near: present.iteration, in: .iterations)) : present
  }

  private func steps(of training: TrainingID) -> (committed: Int, total: Int) {
    let known = store.trainings[training]
    return (known?.stepsCommitted ?? 0, known?.plan.stepsTotal ?? 0)
  }

  private func job(_ hostile: inout HostileWorker) -> JobID {
    let latest = max(1, store.jobs.count - hostile.random(below: 6))
    return JobID(Int64(hostile.number(near: latest, in: .ordinals)))
  }

  private func anyone(_ hostile: inout HostileWorker) -> WorkerID { hostile.one(of: workers).id }

  private func digest(_ hostile: inout HostileWorker) -> Digest {
    hostile.one(
      of: [
        world.workload.teacher, world.workload.start.student,
        simulatedDigest("forged", hostile.draw()),
      ])
  }
}
