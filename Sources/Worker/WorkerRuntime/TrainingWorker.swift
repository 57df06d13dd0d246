import ComdBlobStore
import ComdFormats
import ComdKernels
import ComdMessages
import ComdPlatform
import ComdTransformer
import ComdWire
import Foundation
import Logging

/// This worker's part in data-parallel training: computes its virtual ranks, passes their sums to
/// the exchange, and applies a step once the coordinator has made it durable.
actor TrainingWorker {
  private let executor = ThreadExecutor(label: "training")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private enum Item: Sendable {
    case command(CoordinatorMessage)
    case exchange(ExchangeEvent)
    case resendStatus
    case uploadFailed(TrainingID, any Error)
  }

  nonisolated let me: WorkerID
  private nonisolated let latestAttempt = AttemptFence()
  private let activity: Activity
  private let loader: TrainingLoader
  private nonisolated let members: AllowList
  private let exchange: GradientExchange
  private let control: MessageClient
  private let compute: Compute
  private let outbox: UploadQueue
  private let log: Logger
  private let items: AsyncStream<Item>
  private nonisolated let inbox: AsyncStream<Item>.Continuation

  private var state: TrainingState?
  /// Number of committed steps that are applied here.
  private var step = 0
  /// The attempt number of the open step.
  private var attempt: UInt64 = 0
  private var isComputedAnew = false
  private var lastVote: StepVote?
  private var sums = RankSums(count: 0, .f32)
  private var times = RankTimes()
  /// The last step at which all weights were here.
  private var lastWholeStep = 0
  /// Failures since the process started, so that the coordinator can distinguish a new failure from
  /// a repeated report.
  private var tries = 0

  init(
    me: WorkerID, loader: TrainingLoader, mesh: Mesh, members: AllowList,
    activity: Activity, control: MessageClient, compute: Compute, outbox: UploadQueue, log: Logger
  ) throws {
    self.me = me
    self.loader = loader
    self.members = members
    let (items, inbox) = AsyncStream<Item>.makeStream()
    self.items = items
    self.inbox = inbox
    exchange = try GradientExchange(
      me: me, mesh: mesh, coordinator: { control.endpoint }, fence: latestAttempt, log: log
    ) {
      inbox.yield(.exchange($0))
    }
    self.activity = activity
    self.control = control
    self.compute = compute
    self.outbox = outbox
    self.log = log
  }

  /// Queues a command from the coordinator; see `CoordinatorMessage`.
  nonisolated func put(_ command: CoordinatorMessage) {
    if case .openStep(let plan) = command {
      latestAttempt.advance(to: plan.training, attempt: plan.attempt)
      // Peers may connect while this worker is still busy.
      members.replace(
        with: Dictionary(
          plan.members.map { ($0.publicKey, $0.worker.name) },
          uniquingKeysWith: { first, _ in first }))
    }
    inbox.yield(.command(command))
  }

  /// Resends the messages that the coordinator may have missed while it was unreachable.
  nonisolated func resendStatus() { inbox.yield(.resendStatus) }

  /// Uploads checkpoints and trained students until cancelled.
  nonisolated func upload() async { await outbox.run { self.inbox.yield(.uploadFailed($0, $1)) } }

  /// Takes part in training until cancelled.
  /// - Parameter worked: called with the duration of each unit of work.
  func run(worked: @Sendable (Duration) -> Void) async {
    exchange.start()
    let watch = Task { await exchange.watch() }
    let clock = ContinuousClock()
    for await item in items { worked(await clock.measure { await handle(item) }) }
    watch.cancel()
    await exchange.mesh.close()
  }

  private func handle(_ item: Item) async {
    switch item {
    case .command(let command): await handle(command)
    case .exchange(let event): await handle(event)
    case .resendStatus:
      if let lastVote { send(.vote(lastVote)) }
      sendStatus()
    case .uploadFailed(let training, let error):
      if training == state?.plan.training { fail(error) }
    }
  }

  private func handle(_ command: CoordinatorMessage) async {
    switch command {
    case .prepareTraining(let plan): await prepare(plan)
    case .openStep(let plan): await open(plan)
    case .commitStep(let training, let step, let totals, let isSaved):
      guard let state, state.plan.training == training,
        state.plan.isCurrent(attempt: totals.attempt),
        step == self.step
      else { return }
      let plan = await exchange.plan
      await apply(totals)
      if isSaved, let plan, plan.step == step { await save(plan) }
    case .export(let training, let steps):
      // Requested every few seconds. No copy is needed: a rollback loads another model.
      guard !outbox.hasExport, let state, state.plan.training == training, step == steps,
        await exchange.progress?.isWhole == true
      else { return }
      outbox.put(state.export)
    case .endTraining(let training):
      if state?.plan.training == training { await forget() }
    case .welcome, .refused, .helloWanted, .assign, .acknowledge, .cancel, .drain, .testLinks:
      break
    }
  }

  private func handle(_ event: ExchangeEvent) async {
    switch event {
    case .compute(let plan, let place):
      guard plan.attempt == attempt, plan.training == state?.plan.training else { return }
      do {
        try await compute(plan, place: place)
      } catch {
        sums.abandon()
        fail(error)
      }
    case .load(let shard, let plan): await load(shard, plan)
    case .vote(var vote):
      guard vote.attempt == attempt, vote.training == state?.plan.training else { return }
      vote.computing = times.ofAll
      state?.reportWork(in: &vote, threads: compute.threads)
      vote.ranks = sums.checks.sorted { $0.key < $1.key }
        .map { RankCheck(rank: $0.key, check: $0.value) }
      if isComputedAnew, let state { vote.weightsCheck = state.weightsCheck }
      log.debug("\(vote.training) step \(vote.step), attempt \(vote.attempt): loss \(vote.loss)")
      lastVote = vote
      send(.vote(vote))
    case .progressed(let training, var progress):
      guard let state, training == state.plan.training else { return }
      progress.layout = state.layout
      if progress.isWhole {
        if progress.step > lastWholeStep + 1 {
          log.info("\(training): ready at step \(progress.step) of \(state.plan.stepsTotal)")
        }
        lastWholeStep = progress.step
      }
      setStatus(training, .following(progress))
    case .failed(let training, let reason):
      if training == state?.plan.training { fail(training, .machineFault(reason)) }
    }
  }

  private func prepare(_ plan: TrainingPlan) async {
    if let state, state.plan.training == plan.training,
      state.plan.rollbackGeneration >= plan.rollbackGeneration,
      case .following = activity.training?.status
    {
      return sendStatus()
    }
    await forget()
    setStatus(plan.training, .preparing)
    do {
      let loaded = try await loader.load(plan, compute: compute)
      state = loaded
      sums = RankSums(count: loaded.weights.count, plan.arguments.gradientFormat)
      step = plan.baseStep
      lastWholeStep = step
      log.info("\(plan.training): ready at step \(step) of \(plan.stepsTotal)")
      await exchange.begin(
        plan.training, loaded.weights, rollbackGeneration: plan.rollbackGeneration,
        gradientFormat: plan.arguments.gradientFormat, step: plan.baseStep)
    } catch {
      fail(plan.training, JobFailure(error, model: plan.model))
    }
  }

  private func open(_ plan: StepPlan) async {
    guard !latestAttempt.isVoid(plan.training, attempt: plan.attempt), let state,
      state.plan.training == plan.training, state.plan.isCurrent(attempt: plan.attempt)
    else { return }
    if attempt == plan.attempt {
      if let lastVote { send(.vote(lastVote)) }
      return
    }
    if let before = plan.before, step == plan.step - 1 { await apply(before) }
    if step != plan.step || plan.isComputedAnew { sums.recycle() }
    attempt = plan.attempt
    step = plan.step
    isComputedAnew = plan.isComputedAnew
    lastVote = nil
    times = RankTimes()
    log.debug("\(plan.training) step \(plan.step), attempt \(plan.attempt): started")
    do {
      try await exchange.open(plan)
    } catch {
      return fail(error)
    }
    let isIdle = !plan.rankOwners.contains { plan.members[$0].worker == me }
    let ranks = state.plan.arguments.virtualRanks
    // A joining member receives weights in this step and computes from the next one on: allocate
    // its vectors now.
    if isIdle, plan.members.count <= ranks {
      sums.reserve(ReductionPlan(virtualRanks: ranks, evenlyOver: plan.members.count).vectorsMax)
    }
  }

  /// Computes this member's ranks, except those known from an earlier attempt, and passes each sum
  /// to the exchange layer by layer while the gradients of earlier layers are still being computed.
  /// If the attempt is aborted, the current rank is still finished, as the next attempt may need
  /// it.
  private func compute(_ plan: StepPlan, place: Int) async throws {
    guard let grid = await exchange.grid else { return }
    // The program does not depend on who owns the shards.
    let ranks = ReductionPlan(
      rankOwners: plan.rankOwners, shardOwners: [0], members: plan.members.count)
    let program = ranks.localProgram(member: place, known: sums.nodes)
    sums.keepBegun(for: program)
    times.ranks = plan.rankOwners.count { $0 == place }
    var rest = program[...]
    while let instruction = rest.popFirst() {
      if latestAttempt.isVoid(plan.training, attempt: plan.attempt) {
        return sums.keepForRetry(virtualRanks: plan.rankOwners.count)
      }
      switch instruction {
      case .push(let rank):
        let additions = rest.prefix { $0 == .add }.count
        rest = rest.dropFirst(additions)
        var finished: TreeNode?
        if case .emit(let node)? = rest.first {
          finished = node
          rest = rest.dropFirst()
        }
        try compute(rank, additions: additions, finishing: finished, plan, grid)
      case .recall(let node): sums.recall(node)
      case .add: sums.add(on: compute)
      case .emit(let node):
        let sum = sums.finish(node)
        await exchange.computed(node, sum.values, ranks: sum.ranks, attempt: plan.attempt)
      }
    }
  }

  /// Adds a rank's gradient to the sums before it, each part as soon as it is finished.
  /// - Parameter node: the node whose sum this completes, if any. Its sum goes to the exchange cell
  ///   by cell.
  private func compute(
    _ rank: Int, additions: Int, finishing node: TreeNode?, _ plan: StepPlan, _ grid: VectorGrid
  ) throws {
    let sum = sums.begin(additions: additions)
    var cells = FinishedCells(grid)
    let exchange = exchange
    let compute = compute
    var check: UInt64 = 0
    let begun = ContinuousClock.now
    let loss = try state?.gradient(step: plan.step, rank: rank, into: sum.gradient) {
      range, part, found in
      check &+= sum.finish(range, part, on: compute)
      guard let node else { return }
      let finished = cells.take(range)
      if finished.isEmpty { return }
      let ranks = sum.ranksBefore + [RankStatistics(rank: rank, found)]
      // Do not wait: the cells of a step may arrive in any order.
      Task {
        await exchange.computed(
          node, sum.result, ranks: ranks, cells: finished, attempt: plan.attempt)
      }
    }
    let taken = ContinuousClock.now - begun
    times.took(taken)
    log.debug(
      "\(plan.training) step \(plan.step), attempt \(plan.attempt): rank \(rank) in \(taken)")
    sums.push(sum, RankStatistics(rank: rank, loss ?? LossSum(loss: 0, tokens: 0)), check: check)
    if let node { _ = sums.finish(node) }
  }

  /// Applies the committed step, some cells at a time, so that other members receive these weights
  /// while the rest is computed.
  private func apply(_ totals: StepTotals) async {
    guard let state else { return }
    let updates = await exchange.commit(step: step, attempt: totals.attempt)
    for start in stride(from: 0, to: updates.count, by: Self.cellsAtOnce) {
      let some = updates[start..<min(start + Self.cellsAtOnce, updates.count)]
      var changes: [Int: FloatBuffer] = [:]
      for update in some {
        changes[update.cell] = state.apply(update, step: step, totals, on: compute)
      }
      await exchange.updated(some.map(\.cell), changes: changes)
    }
    await exchange.settled()
    step += 1
    lastVote = nil
    sums.recycle()
  }
  private static let cellsAtOnce = 16

  /// Queues the upload of this worker's shards, as of the step just applied.
  private func save(_ plan: StepPlan) async {
    guard let place = plan.members.firstIndex(where: { $0.worker == me }) else { return }
    let own = plan.shards.indices.filter { plan.shards[$0].owner == place }
    await exchange.keep(own)
    for shard in own {
      outbox.put(
        .shard(plan.training, step: step, shard: shard) { [exchange, step] in
          await exchange.copy(shard: shard, of: plan.training, step: step)
        })
    }
  }

  private func load(_ shard: Int, _ plan: StepPlan) async {
    guard plan.attempt == attempt, let state, let base = plan.base else { return }
    do {
      let loaded = try await loader.replicaState(
        of: shard, shards: plan.shards.count, weights: state.weights, base, state.plan.arguments)
      await exchange.loaded(shard: shard, loaded, attempt: plan.attempt)
    } catch {
      fail(error)
    }
  }

  private func forget() async {
    await exchange.end()
    state = nil
    // Attempt numbers restart at 1 in the next training run.
    attempt = 0
    lastVote = nil
    sums = RankSums(count: 0, .f32)
    activity.training = nil
  }

  private func fail(_ error: any Error) {
    guard let plan = state?.plan else { return }
    fail(plan.training, JobFailure(error, model: plan.model))
  }

  /// Reports a failure. Follow-on errors are ignored until the next attempt.
  private func fail(_ training: TrainingID, _ failure: JobFailure) {
    if let current = activity.training, current.id == training, case .failed = current.status {
      return
    }
    log.error("\(training): \(failure)")
    tries += 1
    setStatus(training, .failed(failure, tries: tries))
  }

  private func setStatus(_ training: TrainingID, _ new: TrainingStatus) {
    activity.training = (training, new)
    sendStatus()
  }

  private func sendStatus() {
    guard let current = activity.training else { return }
    send(.trainingStatus(current.id, current.status))
  }

  /// A message is lost if the coordinator is unreachable; `resendStatus` sends it again.
  private func send(_ message: WorkerMessage) {
    do {
      try control.send([Frame(encode(message))])
    } catch {
      log.debug("not sent: \(error)")
    }
  }
}
