package import ComdKernels
package import ComdMessages
package import ComdWire
import ComdWorkerCore
package import Logging

/// Exchanges gradients, weights and moments with the other members of a training run. It runs on
/// the mesh's thread, which adds received values in place while another thread computes.
/// `ExchangeStateMachine` makes the decisions; this actor moves and adds the data.
package actor GradientExchange {
  /// Maximum elements of a cell: small enough to stay in a core's cache from the socket to the sum.
  static let cellMax = 1 << 17
  /// Maximum stored messages of steps that are not open here yet. Further ones are dropped; the
  /// coordinator then aborts the step after a timeout.
  static let earlyMax = 4096
  /// Missing data is requested again only if no message at all has arrived for this long. Otherwise
  /// it may still be on its way over a slow connection.
  static let patience = Duration.seconds(2)

  private struct Early {
    var cell: VectorCell
    var payload: Payload
    var peer: String
  }

  nonisolated let mesh: Mesh
  package nonisolated var unownedExecutor: UnownedSerialExecutor { mesh.asUnownedSerialExecutor() }
  private let me: WorkerID
  /// The endpoint at which this worker reaches the coordinator now.
  private let coordinator: @Sendable () -> String
  private let fence: AttemptFence
  private let compute: Compute
  /// For benchmarks: only sums vectors, and neither loads nor updates a state.
  private let sumsOnly: Bool
  private let tell: @Sendable (ExchangeEvent) -> Void
  private let log: Logger

  private var training: TrainingID?
  private var member: ExchangeStateMachine<Chunk>?
  /// (N): shared with the model that computes.
  private var weights = FloatBuffer(zeros: 0)
  private var replicas: [Int: ReplicaState] = [:]
  private var snapshot: StateSnapshot?
  private var early: [Early] = []
  private var hasReceived = false
  private var lastProgress: TrainingProgress?
  private var lastMissingInputs: String?

  /// - Parameter tell: called on the mesh's thread.
  package init(
    me: WorkerID, mesh: Mesh, coordinator: @escaping @Sendable () -> String, fence: AttemptFence,
    sumsOnly: Bool = false,
    log: Logger,
    tell: @escaping @Sendable (ExchangeEvent) -> Void
  ) throws {
    self.me = me
    self.mesh = mesh
    self.coordinator = coordinator
    self.fence = fence
    self.sumsOnly = sumsOnly
    self.tell = tell
    self.log = log
    // Summing a cell is too fast to benefit from a thread pool.
    compute = try Compute(threads: 1)
  }

  /// Starts to receive messages.
  package nonisolated func start() {
    mesh.start { message in self.assumeIsolated { $0.received(message) } }
  }

  /// Requests missing data again, until cancelled.
  func watch() async {
    while !Task.isCancelled {
      try? await Task.sleep(for: Self.patience)
      if !hasReceived {
        if let missingInputs = member?.missingInputs, missingInputs != lastMissingInputs {
          log.info("\(missingInputs)")
          lastMissingInputs = missingInputs
        }
        decide { $0.askAgain() }
      }
      hasReceived = false
    }
  }

  // MARK: Calls from the computing thread

  /// Joins a training run, with these weights after `step` steps and without moments.
  package func begin(
    _ training: TrainingID, _ weights: FloatBuffer, rollbackGeneration: UInt64,
    gradientFormat: FloatFormat, step: Int
  ) {
    let compute = compute
    self.training = training
    self.weights = weights
    replicas = [:]
    snapshot = nil
    mesh.dropUnsent()
    let grid = VectorGrid(
      count: weights.count, shards: shardCount(of: weights.count), cellMax: Self.cellMax)
    member = ExchangeStateMachine(
      grid: grid, rollbackGeneration: rollbackGeneration, gradientFormat: gradientFormat, step: step
    ) {
      gradientFormat.sum($0, adding: $1, isWhole: $2, on: compute)
    }
    reportProgress()
  }

  /// Leaves the training run.
  func end() {
    training = nil
    member = nil
    weights = FloatBuffer(zeros: 0)
    replicas = [:]
    snapshot = nil
    early = []
    lastProgress = nil
    mesh.dropUnsent()
  }

  var progress: TrainingProgress? { member?.progress }
  package var grid: VectorGrid? { member?.grid }
  var plan: StepPlan? { member?.plan }
  package func sum(of cell: Int) -> FloatBuffer? { member?.sum(of: cell)?.values }

  /// Opens a step. The previous one must have been committed here already if this member has its
  /// sums.
  package func open(_ plan: StepPlan) throws {
    guard training == plan.training, member != nil else { return }
    mesh.dropUnsent(sumsOnly: true)
    let me = me
    try mesh.connect(
      to: plan.members.filter { $0.worker != me }.map { other in
        MeshPeer(
          name: other.worker.name, endpoint: reachable(other.endpoint, coordinator: coordinator()),
          publicKey: other.publicKey)
      })
    decide { $0.open(plan, me: me) }
    reportProgress()
    let waiting = early
    early = waiting.filter { message in
      let cell = message.cell
      return cell.training == plan.training
        ? cell.attempt > plan.attempt : plan.training < cell.training
    }
    for message in waiting where message.cell.attempt == plan.attempt {
      take(message.cell, message.payload, from: message.peer)
    }
  }

  /// Takes a sum that this member computed, or some cells of it. `ranks` has the statistics of the
  /// ranks below `node`. The cells of `sum` must not change until the step is over.
  package func computed(
    _ node: TreeNode, _ sum: FloatBuffer, ranks: [RankStatistics], cells: [Int]? = nil,
    attempt: UInt64
  ) {
    guard let member, member.plan?.attempt == attempt else { return }
    let grid = member.grid
    decide { member in
      member.computed(node, ranks: ranks, cells: cells) {
        Chunk(values: sum[grid.cells[$0]], isScratch: false)
      }
    }
  }

  /// Commits a step that the coordinator has made durable.
  /// - Returns: the updates to apply here. Report them with `updated`, then call `settled`.
  func commit(step: Int, attempt: UInt64) -> [CellUpdate] {
    guard let cells = member?.commit(step: step, attempt: attempt), let member else { return [] }
    preserve(snapshot?.left.sorted() ?? [])
    mesh.dropUnsent()
    return cells.compactMap { cell in
      guard let sum = member.sum(of: cell) else { return nil }
      return CellUpdate(
        cell: cell, range: member.grid.cells[cell], gradient: sum.values,
        state: kept(cell, member))
    }
  }

  /// - Parameter changes: by cell, as returned by `TrainingState.apply`.
  func updated(_ cells: [Int], changes: [Int: FloatBuffer]) {
    let changes = changes.mapValues { Chunk(values: $0, isScratch: false) }
    decide { $0.updated(cells, changes: changes) }
  }

  func settled() {
    decide { $0.settled() }
    reportProgress()
  }

  /// Stores the moments of a shard that were loaded from the plan's base.
  func loaded(shard: Int, _ loaded: ReplicaState, attempt: UInt64) {
    guard let member, member.plan?.attempt == attempt else { return }
    preserve([shard])
    replicas[shard] = loaded
    decide { $0.loaded(shard: shard) }
    reportProgress()
  }

  /// Starts a snapshot of these shards, as they are now, for a checkpoint.
  func keep(_ shards: [Int]) {
    guard let training, let member else { return }
    snapshot = StateSnapshot(training, step: member.step, shards)
  }

  /// A shard as it was after `step` steps; nil if the snapshot has been discarded.
  func copy(shard: Int, of training: TrainingID, step: Int) -> ShardCopy? {
    snapshot?.take(shard, of: training, step: step) { copy(shard: $0) }
  }

  /// Copies shards into the snapshot before they change.
  private func preserve(_ shards: some Sequence<Int>) {
    for shard in shards { snapshot?.preserve(shard) { copy(shard: $0) } }
  }

  private func copy(shard: Int) -> ShardCopy? {
    guard let member, let kept = replicas[shard] else { return nil }
    return ShardCopy(weights[member.grid.range(ofShard: shard)], kept)
  }

  // MARK: Received messages

  private func received(_ message: MeshMessage) {
    do {
      switch try decodePeerMessage(message.head, payloadBytes: message.payload?.count ?? 0) {
      case .cell(let cell):
        guard let payload = message.payload else { return }
        received(cell, payload, from: message.peer)
      case .ask(let training, let step, let part, let shard):
        guard training == self.training, let peer = worker(message.peer) else { return }
        decide { $0.asked(part, shard: shard, step: step, by: peer) }
      }
    } catch {
      log.warning("dropped a message from \(message.peer): \(error)")
    }
  }

  private func received(_ cell: VectorCell, _ payload: Payload, from peer: String) {
    hasReceived = true
    switch cell.kind {
    case .state, .change:
      if cell.training == training { take(cell, payload, from: peer) }
      return
    case .partial, .sum: break
    }
    if fence.isVoid(cell.training, attempt: cell.attempt) { return }
    if cell.training == training, cell.attempt == member?.plan?.attempt {
      take(cell, payload, from: peer)
    } else if early.count < Self.earlyMax {
      early.append(Early(cell: cell, payload: payload, peer: peer))
    }
  }

  /// The member of the open step with this name. On an unencrypted mesh the name is not verified.
  private func worker(_ peer: String) -> WorkerID? {
    member?.plan?.members.first { $0.worker.name == peer }?.worker
  }

  private func take(_ header: VectorCell, _ payload: Payload, from peer: String) {
    guard let member, member.grid.cells.indices.contains(header.cell),
      header.precision == header.kind.precision(member.gradientFormat),
      let values = header.precision.values(payload),
      values.count == member.grid.cells[header.cell].count, let sender = worker(peer)
    else { return }
    let what: PeerCell
    switch header.kind {
    case .partial(let number):
      let height = TreeNode.root(virtualRanks: max(1, member.plan?.rankOwners.count ?? 1)).level
      guard let node = TreeNode(wireIndex: number, height: height) else { return }
      what = .partial(node)
    case .sum: what = .sum
    case .state(let part): what = .state(part, step: header.step)
    case .change: what = .change(step: header.step)
    }
    let vote = header.kind == .sum ? CellVote(of: values, on: compute) : nil
    let chunk = Chunk(values: values, isScratch: true, vote: vote)
    decide { $0.received(what, cell: header.cell, chunk, ranks: header.ranks, from: sender) }
  }

  // MARK: Actions

  private func decide(
    _ decision: (ExchangeStateMachine<Chunk>) -> [ExchangeStateMachine<Chunk>.Action]
  ) {
    guard let member else { return }
    let wasWhole = member.isWhole
    let actions = decision(member)
    for action in actions { perform(action) }
    // Most messages do not change the progress, so do not compute it for each of them.
    let isNews = actions.contains { action in
      switch action {
      case .send, .compute, .ask, .write(.weights, _, _), .add: false
      case .write, .load, .forget, .vote, .fail: true
      }
    }
    if isNews || wasWhole != self.member?.isWhole { reportProgress() }
  }

  private func reportProgress() {
    guard !sumsOnly, let training, let progress = member?.progress, progress != lastProgress
    else { return }
    lastProgress = progress
    tell(.progressed(training, progress))
  }

  private func perform(_ action: ExchangeStateMachine<Chunk>.Action) {
    guard let training, let member, let plan = member.plan, let place = member.place else { return }
    switch action {
    case .compute: tell(.compute(plan, place: place))
    case .send(let what, let cell, let chunk, let to):
      send(what, cell, chunk, to: to.map { plan.members[$0].worker.name }, member, plan)
    case .ask(let part, let shard, let step, let of):
      mesh.send(
        encode(PeerMessage.ask(training, step: step, part: part, shard: shard)), nil,
        to: [plan.members[of].worker.name])
    case .load(let shard):
      if sumsOnly { return decide { $0.loaded(shard: shard) } }
      tell(.load(shard: shard, plan))
    case .write(let part, let cell, let chunk):
      preserve([member.grid.shardOfCell[cell]])
      state(.state(part), cell, member).copy(from: chunk.values)
    case .add(let cell, let chunk):
      preserve([member.grid.shardOfCell[cell]])
      ComdKernels.add(into: weights[member.grid.cells[cell]], chunk.values, on: compute)
    case .forget(let shard):
      preserve([shard])
      replicas[shard] = nil
    case .vote(let shards): vote(for: shards, member, plan)
    case .fail(let reason): tell(.failed(training, reason))
    }
  }

  private func send(
    _ what: PeerCell, _ cell: Int, _ chunk: Chunk?, to peers: [String],
    _ member: ExchangeStateMachine<Chunk>, _ plan: StepPlan
  ) {
    let head = VectorCell(what, cell: cell, member, plan)
    let values = chunk?.values ?? state(head.kind, cell, member)
    mesh.send(
      encode(PeerMessage.cell(head)), head.precision.payload(of: values), to: peers,
      isSum: head.step == plan.step && chunk != nil)
  }

  /// The memory of a cell's weights, of one of its moments or of its master weights.
  private func state(_ kind: CellKind, _ cell: Int, _ member: ExchangeStateMachine<Chunk>)
    -> FloatBuffer
  {
    if case .state(let part) = kind, part != .weights, let values = kept(cell, member)[part] {
      return values
    }
    return weights[member.grid.cells[cell]]
  }

  /// A cell's moments and master weights, which are allocated for the whole shard on first use.
  private func kept(_ cell: Int, _ member: ExchangeStateMachine<Chunk>) -> ReplicaState {
    let grid = member.grid
    let shard = member.grid.shardOfCell[cell]
    let range = grid.range(ofShard: shard)
    let all = replicas[shard] ?? ReplicaState(zeros: range.count, member.gradientFormat)
    replicas[shard] = all
    let window = grid.cells[cell]
    return all[window.lowerBound - range.lowerBound..<window.upperBound - range.lowerBound]
  }

  private func vote(for shards: [Int], _ member: ExchangeStateMachine<Chunk>, _ plan: StepPlan) {
    let known = member.statistics.compactMap { $0 }
    let tokens = known.reduce(0) { $0 + $1.tokens }
    let sums = shards.map { shard in
      member.grid.cellsOfShard[shard].reduce(
        ShardSum(shard: shard, sumOfSquares: 0, check: 0)
      ) { sum, cell in
        guard let chunk = member.sum(of: cell) else { return sum }
        let vote = chunk.vote ?? CellVote(of: chunk.values, on: compute)
        return ShardSum(
          shard: shard, sumOfSquares: sum.sumOfSquares + vote.sumOfSquares,
          check: sum.check &* 0x9E37_79B9_7F4A_7C15 ^ vote.check)
      }
    }
    tell(
      .vote(
        StepVote(
          training: plan.training, attempt: plan.attempt, step: plan.step,
          loss: treeSum(known.map(\.lossSum)) / Double(max(tokens, 1)), tokens: tokens,
          sums: sums, computing: .zero)))
  }
}
