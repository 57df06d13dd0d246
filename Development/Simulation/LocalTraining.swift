import ComdCoordinatorCore
import ComdMessages
import ComdWorkerCore

/// One worker's copy of a training run.
struct LocalTraining {
  var plan: TrainingPlan
  /// Nil while model, samples or state are being fetched.
  var member: ExchangeStateMachine<[Float]>?
  var weights: [Float] = []
  var first = [Float](repeating: 0, count: parameterCount)
  var second = [Float](repeating: 0, count: parameterCount)
  /// Only where `gradientFormat` is bf16.
  var master = [Float](repeating: 0, count: parameterCount)
  var fetchToken = 0
  var isFetching = false
  var failure: (reason: JobFailure, tries: Int)?
  var attemptSeen: UInt64 = 0
  /// Its vote in the open attempt, sent again if the coordinator repeats the plan.
  var vote: StepVote?
  /// Checksums of the gradients that it computed in the open attempt, by rank.
  var checks: [Int: UInt64] = [:]
  /// Its messages of the open attempt that the network lost, by recipient.
  var lost: [WorkerID: [PeerPart]] = [:]
  /// Peer messages about a step whose plan this worker has not received yet.
  var early: [(message: PeerMessage, from: WorkerID)] = []
  /// Only for the planted bug `sumInArrivalOrder`: for each cell, a contribution that waits for the
  /// next one.
  var held: [Int: [Float]] = [:]

  /// What a replica keeps of a shard besides the weights: moments, then master weights if there are
  /// any.
  func kept(_ range: Range<Int>) -> [Float] {
    Array(first[range]) + Array(second[range])
      + (plan.arguments.gradientFormat == .bf16 ? Array(master[range]) : [])
  }

  /// Updates the weights from the master weights. Returns the change, which other members are sent;
  /// nil with f32.
  mutating func follow(_ range: Range<Int>) -> [Float]? {
    let gradientFormat = plan.arguments.gradientFormat
    if gradientFormat == .f32 { return nil }
    return range.map { place in
      let change = gradientFormat.rounded(master[place] - weights[place])
      weights[place] += change
      return change
    }
  }

  var trainingStatus: TrainingStatus {
    if let failure { return .failed(failure.reason, tries: failure.tries) }
    guard let member, !isFetching else { return .preparing }
    return .following(member.progress)
  }
}

/// How the simulated vector is divided into shards and cells.
let simulatedGrid = VectorGrid(
  count: parameterCount, shards: shardCount(of: parameterCount), cellMax: parameterCount)

// The simulated worker's part in a training run. All decisions are made by `ExchangeStateMachine`,
// which real workers use, too.

extension Simulator {
  func prepare(_ plan: TrainingPlan, _ worker: SimulatedWorker) {
    var local = worker.training ?? LocalTraining(plan: plan)
    if local.plan.training != plan.training {
      local = LocalTraining(plan: plan)
    } else if local.plan.rollbackGeneration < plan.rollbackGeneration || local.failure != nil {
      let attempt = local.attemptSeen
      local = LocalTraining(plan: plan)
      local.attemptSeen = attempt
    }
    if local.member != nil {
      say(.trainingStatus(plan.training, local.trainingStatus), worker)
      return
    }
    local.plan = plan
    if !local.isFetching {
      local.isFetching = true
      worker.fetches += 1
      local.fetchToken = worker.fetches
      schedule(
        .fetched(token: local.fetchToken), for: worker,
        after: .milliseconds(100 + random.below(1500)))
    }
    worker.training = local
  }

  func fetched(token: Int, _ worker: SimulatedWorker) {
    guard var local = worker.training, local.isFetching, local.fetchToken == token else { return }
    guard reachesCoordinator(worker) else {
      schedule(.fetched(token: token), for: worker, after: .seconds(1))
      return
    }
    local.isFetching = false
    let model = local.plan.model
    // Draw a random number only if the worker can fail, so that histories without failures stay the
    // same.
    let isUnlucky = worker.failuresLeft > 0 && random.below(2) == 0
    if let failure = world.failure(with: model) ?? (isUnlucky ? worker.fail() : nil) {
      worker.training = local
      return fail(failure, worker)
    }
    local.weights = initialWeights(local.plan.model)
    if let checkpoint = local.plan.checkpoint, let saved = manifests[checkpoint.state] {
      counts.statesLoaded += 1
      for shard in saved { put(blobs[shard.weights] ?? [], shard.shard, &local.weights) }
    }
    let gradientFormat = local.plan.arguments.gradientFormat
    local.member = ExchangeStateMachine(
      grid: simulatedGrid, rollbackGeneration: local.plan.rollbackGeneration,
      gradientFormat: gradientFormat, step: local.plan.baseStep
    ) { first, others, _ in
      others.reduce(first) { sum, other in zip(sum, other).map { gradientFormat.rounded($0 + $1) } }
    }
    worker.training = local
    say(.trainingStatus(local.plan.training, local.trainingStatus), worker)
  }

  func put(_ values: [Float], _ shard: Int, _ vector: inout [Float]) {
    let range = simulatedGrid.range(ofShard: shard)
    guard values.count == range.count else { return }
    vector.replaceSubrange(range, with: values)
  }

  func reachesCoordinator(_ worker: SimulatedWorker) -> Bool {
    coordinator != nil
      && network.isOpen(from: .worker(worker.number), to: .coordinator, at: now)
      && network.isOpen(from: .coordinator, to: .worker(worker.number), at: now)
  }

  // MARK: A step

  func open(_ plan: StepPlan, _ worker: SimulatedWorker) {
    guard let local = worker.training, local.plan.training == plan.training,
      local.member != nil, plan.attempt >= local.attemptSeen,
      local.plan.isCurrent(attempt: plan.attempt)
    else { return }
    if plan.attempt == local.attemptSeen {
      if let vote = local.vote { say(.vote(vote), worker) }
      return
    }
    if let before = plan.before, local.member?.step == plan.step - 1 {
      apply(before, step: plan.step - 1, worker)
    }
    worker.training?.attemptSeen = plan.attempt
    worker.training?.vote = nil
    worker.training?.checks = [:]
    worker.training?.lost = [:]
    worker.training?.held = [:]
    decide(worker) { $0.open(plan, me: worker.id) }
    let early = worker.training?.early ?? []
    worker.training?.early = []
    for (message, sender) in early { hear(message, from: sender, worker) }
    schedule(.exchange(attempt: plan.attempt), for: worker, after: .seconds(1))
    sendStatus(worker)
  }

  func computed(
    _ id: TrainingID, attempt: UInt64, _ program: [ReductionInstruction], _ worker: SimulatedWorker
  ) {
    // Attempt numbers restart in each training run, and a slow worker may be in the next run by
    // now.
    guard let local = worker.training, local.plan.training == id, local.attemptSeen == attempt,
      let plan = local.member?.plan
    else { return }
    if let failure = world.failure(of: local.plan.training, plan.step, program) ?? worker.fail() {
      return fail(failure, worker)
    }
    let gradientFormat = local.plan.arguments.gradientFormat
    var stack: [(sum: [Float], ranks: [RankStatistics])] = []
    for instruction in program {
      switch instruction {
      case .push(let rank):
        var (slopes, loss) = gradient(
          of: local.plan, step: plan.step, rank: rank, weights: local.weights)
        if world.fatalFault == .notFinite(local.plan.training, step: plan.step) {
          slopes[0] = .infinity
        }
        if world.hasNoisyGradients { addNoise(to: &slopes, step: plan.step) }
        if falsifies(worker, local.plan.training, plan, rank) { slopes[0] += 1000 }
        worker.training?.checks[rank] = check(of: slopes)
        stack.append(
          (
            slopes.map(gradientFormat.rounded),
            [RankStatistics(rank: rank, lossSum: loss, tokens: 1)]
          ))
      case .add:
        let right = stack.removeLast()
        let left = stack.removeLast()
        stack.append(
          (
            zip(left.sum, right.sum).map { gradientFormat.rounded($0 + $1) },
            left.ranks + right.ranks
          ))
      case .emit(let node):
        let (sum, ranks) = stack.removeLast()
        decide(worker) { member in
          member.computed(node, ranks: ranks) { Array(sum[simulatedGrid.cells[$0]]) }
        }
      case .recall: break
      }
    }
  }

  /// Lets a worker's state machine decide, and performs its actions.
  func decide(
    _ worker: SimulatedWorker,
    _ decision: (ExchangeStateMachine<[Float]>) -> [ExchangeStateMachine<[Float]>.Action]
  ) {
    guard let member = worker.training?.member else { return }
    let before = member.progress
    let actions = decision(member)
    var parts: [WorkerID: [PeerPart]] = [:]
    for action in actions {
      guard let (peers, part) = perform(action, worker) else { continue }
      for peer in peers { parts[peer, default: []].append(part) }
    }
    for peer in parts.keys.sorted() { tellPeer(parts[peer] ?? [], peer, worker) }
    if worker.training?.member?.progress != before { sendStatus(worker) }
  }

  /// - Returns: the data to send and its recipients; nil if the action sends nothing.
  private func perform(
    _ action: ExchangeStateMachine<[Float]>.Action, _ worker: SimulatedWorker
  ) -> ([WorkerID], PeerPart)? {
    guard let local = worker.training, let plan = local.member?.plan else { return nil }
    switch action {
    case .send(let what, let cell, let value, let to):
      return (to.map { plan.members[$0].worker }, outgoing(what, cell, value, local))
    case .ask(let part, let shard, let step, let of):
      return ([plan.members[of].worker], .ask(part, shard: shard, step: step))
    case .compute(let program): compute(program, plan, worker)
    case .load(let shard):
      schedule(
        .momentsLoaded(shard: shard, attempt: plan.attempt), for: worker,
        after: .milliseconds(10 + random.below(300)))
    case .write(let part, let cell, let values): write(part, cell, values, worker)
    case .add(let cell, let change): add(change, cell, worker)
    case .forget: break
    case .vote(let shards): vote(for: shards, worker)
    case .fail(let reason):
      // Not counted after an earlier failure: if that failure's message was lost, the coordinator
      // relies once on the state from before it.
      if worker.tries == 0 { counts.membersFailed += 1 }
      fail(.machineFault(reason), worker)
    }
    return nil
  }

  private func compute(
    _ program: [ReductionInstruction], _ plan: StepPlan, _ worker: SimulatedWorker
  ) {
    let place = worker.training?.member?.place
    let ranks = plan.rankOwners.count { $0 == place }
    let time = Duration.milliseconds(50 + random.below(100)) * worker.slowness * (1 + ranks)
    schedule(.computed(plan.training, attempt: plan.attempt, program), for: worker, after: time)
  }

  /// Consequences of a failure, up to the next try, do not count as failures of their own.
  private func fail(_ reason: JobFailure, _ worker: SimulatedWorker) {
    if worker.training?.failure != nil { return }
    worker.tries += 1
    worker.training?.failure = (reason, worker.tries)
    sendStatus(worker)
  }

  func write(_ part: StatePart, _ cell: Int, _ values: [Float], _ worker: SimulatedWorker) {
    let range = simulatedGrid.cells[cell]
    guard values.count == range.count else { return }
    switch part {
    case .weights:
      counts.weightsSent += 1
      worker.training?.weights.replaceSubrange(range, with: values)
    case .moment(0):
      counts.momentsSent += 1
      worker.training?.first.replaceSubrange(range, with: values)
    case .moment: worker.training?.second.replaceSubrange(range, with: values)
    case .master: worker.training?.master.replaceSubrange(range, with: values)
    }
  }

  func add(_ change: [Float], _ cell: Int, _ worker: SimulatedWorker) {
    counts.changesSent += 1
    for (place, value) in zip(simulatedGrid.cells[cell], change) {
      worker.training?.weights[place] += value
    }
  }

  func outgoing(
    _ what: PeerCell, _ cell: Int, _ value: [Float]?, _ local: LocalTraining
  ) -> PeerPart {
    if case .state = what { return .cell(what, cell: cell, read(what, cell, local), []) }
    let ranks = local.member?.statistics.compactMap { $0 } ?? []
    return .cell(what, cell: cell, value ?? [], ranks)
  }

  func read(_ what: PeerCell, _ cell: Int, _ local: LocalTraining) -> [Float] {
    let range = simulatedGrid.cells[cell]
    return switch what {
    case .state(.weights, _): Array(local.weights[range])
    case .state(.moment(0), _): Array(local.first[range])
    case .state(.moment, _): Array(local.second[range])
    case .state(.master, _): Array(local.master[range])
    case .partial, .sum, .change: []
    }
  }

  func vote(for shards: [Int], _ worker: SimulatedWorker) {
    guard let local = worker.training, let member = local.member, let plan = member.plan else {
      return
    }
    let known = member.statistics.compactMap { $0 }
    let tokens = known.reduce(0) { $0 + $1.tokens }
    let sums = shards.map { shard -> ShardSum in
      let values = simulatedGrid.cellsOfShard[shard].flatMap { member.sum(of: $0) ?? [] }
      return ShardSum(
        shard: shard, sumOfSquares: values.reduce(0) { $0 + Double($1) * Double($1) },
        check: check(of: values))
    }
    let ranks = plan.rankOwners.count { $0 == member.place }
    let slowness = bug == .reportSpeedAsTime ? 1 / worker.slowness : worker.slowness
    let vote = StepVote(
      training: local.plan.training, attempt: plan.attempt, step: plan.step,
      loss: treeSum(known.map(\.lossSum)) / Double(max(tokens, 1)), tokens: tokens, sums: sums,
      computing: .milliseconds(Int(100 * slowness) * (1 + ranks)),
      ranks: local.checks.keys.sorted().map { RankCheck(rank: $0, check: local.checks[$0] ?? 0) },
      weightsCheck: plan.isComputedAnew ? check(of: local.weights) : 0)
    worker.training?.vote = vote
    say(.vote(vote), worker)
    if bug == .applyBeforeCommit {
      let squares = sums.reduce(0) { $0 + $1.sumOfSquares }
      apply(
        StepTotals(
          loss: vote.loss, tokens: tokens, sumOfSquares: squares, attempt: plan.attempt),
        step: plan.step, worker)
    }
  }

  // MARK: The commit

  func commit(
    _ id: TrainingID, step: Int, _ totals: StepTotals, isSaved: Bool,
    _ worker: SimulatedWorker
  ) {
    guard let local = worker.training, local.plan.training == id,
      local.plan.isCurrent(attempt: totals.attempt),
      let member = local.member, member.step == step, let plan = member.plan, plan.step == step
    else { return }
    apply(totals, step: step, worker)
    guard isSaved else { return }
    for (shard, replicas) in plan.shards.enumerated() where replicas.owner == member.place {
      let range = simulatedGrid.range(ofShard: shard)
      guard let local = worker.training else { return }
      let saved =
        bug == .staleCheckpoint ? initialWeights(local.plan.model) : local.weights
      schedule(
        .shardSaved(
          id, step: step + 1, shard: shard, weights: Array(saved[range]),
          moments: local.kept(range)), for: worker,
        after: .milliseconds(50 + random.below(1000)))
    }
  }

  func apply(_ totals: StepTotals, step: Int, _ worker: SimulatedWorker) {
    guard let cells = worker.training?.member?.commit(step: step, attempt: totals.attempt)
    else { return }
    var changes: [Int: [Float]] = [:]
    for cell in cells {
      guard let sum = worker.training?.member?.sum(of: cell) else { continue }
      let places = simulatedGrid.cells[cell]
      for (place, slope) in zip(places, sum) { update(place, slope, worker) }
      changes[cell] = worker.training?.follow(places)
    }
    worker.training?.vote = nil
    decide(worker) { $0.updated(cells, changes: changes) + $0.settled() }
    sendStatus(worker)
  }

  func update(_ place: Int, _ slope: Float, _ worker: SimulatedWorker) {
    guard var local = worker.training else { return }
    worker.training = nil
    local.first[place] = local.first[place] * 0.5 + slope
    local.second[place] = local.second[place] * 0.25 + abs(slope)
    let change = 1e-6 * (local.first[place] + 0.001 * local.second[place])
    switch local.plan.arguments.gradientFormat {
    case .f32: local.weights[place] -= change
    case .bf16: local.master[place] -= change
    }
    worker.training = local
  }

  func sendStatus(_ worker: SimulatedWorker) {
    guard let local = worker.training else { return }
    checkWeights(local, of: worker.id)
    say(.trainingStatus(local.plan.training, local.trainingStatus), worker)
  }
}
