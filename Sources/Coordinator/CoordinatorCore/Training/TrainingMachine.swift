import ComdMessages

/// The state machine of one data-parallel training run: which worker takes part in which step,
/// which shards it keeps, and when a step is committed.
///
/// Each attempt at a step has its own number. The members compute the step, those that keep shards
/// vote, and it is committed if the replicas of each shard agree. The commit is durable before any
/// member applies it. If a member is lost, the step times out or sums differ, the attempt is
/// aborted and the step is reopened with the remaining members. The state after a step does not
/// depend on which member computed what, nor on how often the step was computed.
///
/// A worker that joins has no virtual ranks until it has received all weights, which every member
/// is sent after each step. Then it computes, and shards move to it.
struct TrainingMachine: Sendable {
  struct Participant: Sendable {
    var member: StepMember
    /// As last reported; nil if unknown.
    var trainingStatus: TrainingStatus?
    /// When it was last sent a message, which is repeated if it seems to be lost.
    var toldAt: Moment
    var draining = false
    /// The shards that it keeps, as they are after `step` steps; from its votes and status
    /// messages.
    var kept: (step: Int, shards: ChunkSet)?
    /// The latest step after which it reported having all weights.
    var weightsAt: Int?
    /// It has been a member of every committed step since this one.
    var memberSince: Int?
    /// Seconds per virtual rank, as last measured.
    var pace: Double?
    /// Counts of its failures, as it numbers them. `failed`: the newest. `cleared`: the newest
    /// that no longer counts, because it succeeded later or was not connected yet.
    var tries: (failed: Int, cleared: Int)?

    var failure: JobFailure? {
      if case .failed(let failure, _) = trainingStatus { failure } else { nil }
    }

    /// Notes that the worker has lost its part of the state.
    mutating func loseState() {
      kept = nil
      weightsAt = nil
      memberSince = nil
    }

    var progress: TrainingProgress? {
      if case .following(let progress) = trainingStatus { progress } else { nil }
    }

    func keeps(_ shard: Int, at position: Int) -> Bool {
      guard let kept, kept.step == position else { return false }
      return kept.shards.contains(shard)
    }
  }

  struct Round: Sendable {
    var plan: StepPlan
    var votes: [WorkerID: StepVote] = [:]
    var openedAt: Moment
    var deadline: Moment
    var ranksMax: Int
    /// Members whose votes are awaited: those that keep a shard or are receiving one.
    var voters: [WorkerID]
    /// Members whose loss voids the step: those that keep a shard or compute a rank.
    var needed: Set<WorkerID>

    /// Whether a vote covers all shards that the member keeps, and only shards that it keeps or
    /// receives.
    func isComplete(_ vote: StepVote, of member: Int) -> Bool {
      let own = plan.rankOwners.indices.filter { plan.rankOwners[$0] == member }
      if plan.isComputedAnew, !own.isEmpty,
        vote.weightsCheck == 0 || !Set(own).isSubset(of: vote.ranks.map(\.rank))
      {
        return false
      }
      let voted = Set(vote.sums.map(\.shard))
      return voted.count == vote.sums.count && voted.allSatisfy(plan.shards.indices.contains)
        && plan.shards.indices.allSatisfy { shard in
          plan.shards[shard].replicas.contains(member)
            ? voted.contains(shard)
            : plan.shards[shard].joining == member || !voted.contains(shard)
        }
    }
  }

  struct Export: Sendable {
    /// The worker that was asked to upload the student.
    var exporter: WorkerID?
    var deadline: Moment
    /// Until this time, a single worker's report is not enough if others may still report.
    var aloneUntil: Moment?
    /// The student as each worker reports it.
    var results: [WorkerID: TrainingExport] = [:]
    /// The plan by which members fetch missing parts of the final weights.
    var plan: StepPlan?
    /// How often they were told to fetch them, and their deadline.
    var gatherCount = 0
    var gatherUntil = Moment.zero
    /// Whether that deadline has passed.
    var hasGathered = false
  }

  /// The last attempt at a step that is being retried.
  struct Attempt: Sendable {
    /// The worker of each virtual rank.
    var ranks: [WorkerID]
    /// When the first attempt began.
    var begun: Moment
  }

  enum Mode: Sendable {
    /// Between steps.
    case between
    case stepping(Round)
    case exporting(Export)
    case finished
  }

  /// A checkpoint that is being uploaded. `shards` has those that are stored.
  struct Saving: Sendable {
    var step: Int
    var askedAt: Moment
    var shards: [SavedShard?]
    /// The worker that was asked for each shard.
    var owners: [WorkerID]
  }

  var plan: TrainingPlan
  let timing: Timing
  var mode = Mode.between
  var participants: [WorkerID: Participant] = [:]
  /// By worker name; carried over from one training run to the next.
  var records: [String: MemberRecord]
  /// The highest attempt number that was opened.
  var attempt: UInt64
  /// Steps that are durably committed.
  var committed: Int
  /// The next step; less than `committed` after a rollback.
  var position: Int
  /// The totals of the step before `position`.
  var lastTotals: StepTotals?
  /// Number of trained weights, as most workers report it; nil until one does.
  var elements: Int?
  /// The `TrainingProgress.layout` that these workers report.
  var layout: UInt64 = 0
  /// The workers that the user has been told to have other parameters.
  var reportedLayouts: Set<WorkerID> = []
  var patience: StepTimeoutEstimator
  /// The last attempt at the current step, if it was aborted.
  var activeAttempt: Attempt?
  /// Attempts at the current step that timed out, or in which sums differed.
  var timeouts = 0
  var disagreements = 0
  /// Whether a gradient has the same bits whenever it is computed. If not, no step is checked, and
  /// the state after a step depends on who has computed it. All members still have the same state.
  var isDeterministic = true
  /// Without determinism, the attempts at the current step whose gradient was not finite.
  var nonFiniteAttempts = 0
  /// Which steps are computed twice; nil: none.
  let verification: Verification?
  /// The check of the current step, if it is computed twice.
  var check: StepCheck?
  /// For each worker, by name, the first step with unconfirmed gradients from it. These gradients
  /// are part of the current state.
  var unconfirmed: [String: Int] = [:]
  /// Shards that a step may send to new replicas; fewer after a timeout.
  var movesMax = Int.max
  /// Workers that are not ready are waited for until then.
  var gatherUntil: Moment
  /// No step begins before this time: after a restart, workers reconnect one by one.
  var reconnectUntil: Moment
  /// Names of lost workers that may return, perhaps with missing parts of the state.
  var absent: Set<String> = []
  /// Names of the members that were excluded in turn, because the current step got no votes.
  var excludedInTurn: [String] = []
  /// Since when part of the state at `position` has been missing.
  var stateMissingSince: Moment?
  var saving: Saving?
  /// Members in the newest plan, to report who joined and who left.
  var lastMembers: [WorkerID] = []
  /// Members that voted in the last committed step.
  var lastVoters: Set<WorkerID> = []
  /// A step was opened since the last rollback, so workers that join now get the state from
  /// members.
  var isRunning = false
  var waiting: QuorumWait?
  /// By worker, the others that it cannot connect to.
  var brokenLinks: [WorkerID: [WorkerID: UnreachablePeer]] = [:]
  var slowMembers = SlowMemberSearch()
  /// The time by which all workers can have reported links that broke together.
  var linksKnownAt = Moment.zero
  /// The workers, or their endpoints, have changed since the peer list was last sent.
  var hasNewPeers = false
  var peersToldAt: Moment?
  var lastLoss: Double?
  /// By epoch. After a rollback, some are from beyond `position`.
  var validationLosses: [Double]
  /// While the run is paused, training rests as soon as all of its steps are in a checkpoint.
  var isPaused = false
  var failures = RepeatedFailures()
  /// Why training cannot continue.
  var fatalFailure: RunFailure?

  /// - Parameter isNew: false after a restart, when workers are still coming back.
  init(
    _ restored: RestoredTraining, records: [String: MemberRecord] = [:],
    verification: Verification? = nil, isNew: Bool, timing: Timing, at now: Moment
  ) {
    self.records = records
    self.verification = verification
    if let first = restored.firstUnconfirmed {
      unconfirmed = Dictionary(uniqueKeysWithValues: restored.workers.map { ($0, first) })
    }
    plan = restored.plan
    self.timing = timing
    attempt = restored.attempt
    committed = restored.stepsCommitted
    position = restored.position ?? restored.stepsCommitted
    lastTotals = restored.lastTotals
    validationLosses = restored.validationLosses
    patience = StepTimeoutEstimator(first: timing.firstStepPatience, least: timing.stepPatienceMin)
    gatherUntil = now + (isNew ? timing.gatherPatience : timing.regatherPatience)
    reconnectUntil = isNew ? now : now + timing.reconnectAllPatience
  }

  /// Number of shards; nil until the number of weights is known.
  var shards: Int? { elements.map(shardCount(of:)) }

  /// The steps of the plan, or fewer once the validation loss has stopped falling.
  var stepsTotal: Int {
    plan.steps(after: Array(validationLosses.prefix(position / plan.epochSteps)))
  }

  // MARK: Messages from workers

  mutating func joined(
    _ worker: WorkerID, _ hello: WorkerHello, at now: Moment, _ effects: inout Effects
  ) {
    let member = StepMember(
      worker: worker, endpoint: hello.peerEndpoint, publicKey: hello.peerPublicKey)
    if participants[worker]?.member != member { hasNewPeers = true }
    participants[worker, default: Participant(member: member, toldAt: now)].member = member
    tell(worker, .prepareTraining(planForJoiners), at: now, &effects)
  }

  /// The plan for workers that join. They need no checkpoint if members can send them the state.
  var planForJoiners: TrainingPlan {
    var plan = plan
    if isRunning { plan.checkpoint = nil }
    return plan
  }

  mutating func left(_ worker: WorkerID) {
    if case .gathering(let missing) = waiting, missing.contains(worker) {
      records[worker.name, default: MemberRecord()].recordDelay()
    }
    participants[worker] = nil
    failures.left(worker)
    brokenLinks[worker] = nil
    brokenLinks = brokenLinks.compactMapValues { broken in
      let others = broken.filter { $0.key != worker }
      return others.isEmpty ? nil : others
    }
  }

  mutating func drain(_ worker: WorkerID) { participants[worker]?.draining = true }

  /// Whether a draining worker is still needed: it takes part in the open step, or is the only one
  /// that keeps some shard.
  func needs(_ worker: WorkerID) -> Bool {
    guard let participant = participants[worker], !record(of: worker).isExcluded else {
      return false
    }
    switch mode {
    case .finished: return false
    case .stepping(let round) where round.plan.members.contains(where: { $0.worker == worker }):
      return true
    case .between, .stepping, .exporting:
      guard let shards, let kept = participant.kept, kept.step == position else { return false }
      let others = participants.values.filter { $0.kept?.step == position && !$0.draining }
      return (0..<shards).contains { shard in
        kept.shards.contains(shard)
          && !others.contains { $0.keeps(shard, at: position) }
      }
    }
  }

  mutating func heard(
    _ heartbeat: Heartbeat, of worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard participants[worker] != nil else { return }
    if heartbeat.training == plan.training, let trainingStatus = heartbeat.trainingStatus {
      heard(trainingStatus, of: worker, at: now, &effects)
    }
    remind(worker, heartbeat, at: now, &effects)
  }

  mutating func heard(_ vote: StepVote, of worker: WorkerID, _ effects: inout Effects) {
    let invalid = InvalidMessage.vote(vote.training, step: vote.step, attempt: vote.attempt)
    guard case .stepping(var round) = mode, vote.attempt == round.plan.attempt else {
      if vote.attempt > attempt { effects.note(.invalidMessage(worker, invalid)) }
      return
    }
    guard vote.step == round.plan.step,
      let place = round.plan.members.firstIndex(where: { $0.worker == worker }),
      round.isComplete(vote, of: place)
    else { return effects.note(.invalidMessage(worker, invalid)) }
    round.votes[worker] = vote
    mode = .stepping(round)
    let ranks = round.plan.rankOwners.count { $0 == place }
    if ranks > 0, vote.computing > .zero {
      participants[worker]?.pace = vote.computing.inSeconds / Double(ranks)
    }
  }

  mutating func heard(
    _ saved: SavedShard, step: Int, of worker: WorkerID, _ effects: inout Effects
  ) {
    guard var saving, saving.step == step, saving.shards.indices.contains(saved.shard),
      saving.owners[saved.shard] == worker
    else {
      if step > committed {
        effects.note(.invalidMessage(worker, .unaskedCheckpoint(plan.training, step: step)))
      }
      return
    }
    guard saving.shards[saved.shard] == nil else { return }
    saving.shards[saved.shard] = saved
    self.saving = saving
    effects.persist(.shardSaved(plan.training, step: step, saved))
    let all = saving.shards.compactMap { $0 }
    if all.count == saving.shards.count {
      effects.request(.writeManifest(plan.training, step: step, all))
    }
  }

  /// The manifest of a checkpoint is stored, so this is now the newest checkpoint.
  mutating func saved(_ checkpoint: TrainingCheckpoint, _ effects: inout Effects) {
    if saving?.step == checkpoint.step { saving = nil }
    guard checkpoint.step > plan.baseStep, checkpoint.step <= committed else { return }
    plan.checkpoint = checkpoint
    effects.persist(.checkpointed(plan.training, checkpoint))
  }

  mutating func heard(
    _ export: TrainingExport, of worker: WorkerID, at now: Moment, _ effects: inout Effects
  ) {
    guard case .exporting(var present) = mode, participants[worker] != nil else { return }
    let isFirst = present.results.isEmpty
    present.results[worker] = export
    if isFirst {
      present.deadline = now + timing.uploadPatience
      present.aloneUntil = now + timing.statePatience
      for other in participants.keys.sorted() where other != worker {
        tell(other, .export(plan.training, steps: stepsTotal), at: now, &effects)
      }
    }
    mode = .exporting(present)
  }

  // MARK: Participants

  /// Workers that report having the whole finished student, in id order.
  var finishers: [WorkerID] {
    participants.keys.sorted().filter { worker in
      guard let progress = participants[worker]?.progress, !record(of: worker).isExcluded else {
        return false
      }
      return progress.step == stepsTotal && progress.isWhole && hasCommonLayout(progress)
    }
  }

  /// Whether a worker trains the same parameters as the majority.
  func hasCommonLayout(_ progress: TrainingProgress?) -> Bool {
    progress?.elements == elements && progress?.layout ?? layout == layout
  }

  func record(of worker: WorkerID) -> MemberRecord { records[worker.name] ?? MemberRecord() }

  func isAvailable(_ worker: WorkerID, at now: Moment) -> Bool {
    let record = record(of: worker)
    if record.isExcluded { return false }
    return record.suspendedUntil.map { $0 <= now } ?? true
  }

  /// Excludes a worker temporarily.
  mutating func suspend(_ worker: WorkerID, at now: Moment) {
    records[worker.name, default: MemberRecord()].suspend(for: timing.goneAfter, at: now)
    participants[worker]?.trainingStatus = nil
    participants[worker]?.pace = nil
  }

  mutating func tell(
    _ worker: WorkerID, _ message: CoordinatorMessage, at now: Moment, _ effects: inout Effects
  ) {
    participants[worker]?.toldAt = now
    effects.send(worker, message)
  }
}
