public import ComdMessages

/// The kind of data that one member sends to another for a cell of the vector.
public enum PeerCell: Hashable, Sendable {
  /// The sum over a subtree of virtual ranks, sent to the member that adds it to another one.
  case partial(TreeNode)
  /// The finished sum, sent to the other replicas of the shard.
  case sum
  /// A part of the state after `step` steps.
  case state(StatePart, step: Int)
  /// The update that the last of `step` steps adds to the weights.
  case change(step: Int)
}

/// The state machine of one training member: tracks which data is present or missing, and returns
/// the actions for each event. It does no arithmetic and no I/O; the worker and the simulation both
/// run it.
///
/// Weights and moments have a version: the number of steps applied to them. Sums belong to an
/// attempt. With bf16, members receive only the update to their weights, which applies to the
/// previous version alone. A member with any other version requests the full weights.
public final class ExchangeStateMachine<Value> {
  public enum Action {
    /// Start computing: all weights of the step are present.
    case compute([ReductionInstruction])
    /// The value is nil if the cell is to be read from the state.
    case send(PeerCell, cell: Int, Value?, to: [Int])
    /// Request a shard's part of the state after `step` steps from a member. A request for a moment
    /// returns the whole replica state.
    case ask(StatePart, shard: Int, step: Int, of: Int)
    /// Load the moments of a shard from the plan's base, then call `loaded`.
    case load(shard: Int)
    /// Write values into the state.
    case write(StatePart, cell: Int, Value)
    /// Add values to the weights.
    case add(cell: Int, Value)
    /// This member no longer keeps the shard: its moments can be freed.
    case forget(shard: Int)
    /// Vote for these shards: all inputs of their update are present.
    case vote(shards: [Int])
    /// This member cannot carry out the plan.
    case fail(String)
  }

  struct Ask {
    var part: StatePart
    var shard: Int
    var step: Int
    var from: WorkerID
  }

  struct Early {
    var step: Int
    var isChange: Bool
    var value: Value
  }

  final class Round {
    let plan: StepPlan
    let me: Int
    let reduction: ReductionPlan?
    var open: [Int: CellSum<Value>] = [:]
    var statistics: [RankStatistics?]
    var voted: [Int]?
    /// How many shards from the start of `wanted` are known to be ready.
    var ready = 0
    var isComputing = false
    /// Number of cells of its own sums that this member has computed.
    var computed = 0
    /// Shards that this member keeps, then those whose moments it fetches in this step. It votes
    /// once it has all their inputs.
    let wanted: [Int]

    init(_ plan: StepPlan, me: Int) {
      self.plan = plan
      self.me = me
      let ranks = plan.rankOwners
      reduction =
        ranks.isEmpty
        ? nil
        : ReductionPlan(
          rankOwners: ranks, shardOwners: plan.shards.map(\.owner),
          members: plan.members.count)
      statistics = Array(repeating: nil, count: ranks.count)
      let keeps = plan.shards.indices.filter { plan.shards[$0].replicas.contains(me) }
      wanted = keeps + plan.shards.indices.filter { plan.shards[$0].joining == me }
    }
  }

  public let grid: VectorGrid
  public let rollbackGeneration: UInt64
  public let gradientFormat: FloatFormat
  /// Number of committed steps known to this member.
  public private(set) var step: Int
  var weights: [Int]
  /// Number of cells whose weights are not at version `step`.
  var staleCells = 0
  var moments: [Int]
  /// Received parts of the moments, by cell.
  var arrived: [Int: Set<StatePart>] = [:]
  var sums: [Value?]
  var round: Round?
  /// The previous plan; its owners may still be sending.
  var planBefore: StepPlan?
  /// Weights and updates that arrived before the step's commit message: the newest for each cell.
  var early: [Int: Early] = [:]
  /// Cells that the worker is updating; values received for them are ignored.
  var updating: Set<Int> = []
  var asks: [Ask] = []
  let add: (Value, [Value], Bool) -> Value

  /// Starts with weights and without moments.
  ///
  /// - Parameters:
  ///   - step: version of the weights.
  ///   - add: adds `others` to `first` one after the other; `isWhole` is true for the sum of all
  ///     ranks.
  public init(
    grid: VectorGrid, rollbackGeneration: UInt64, gradientFormat: FloatFormat, step: Int,
    add: @escaping (_ first: Value, _ others: [Value], _ isWhole: Bool) -> Value
  ) {
    self.grid = grid
    self.rollbackGeneration = rollbackGeneration
    self.gradientFormat = gradientFormat
    self.add = add
    self.step = step
    weights = Array(repeating: step, count: grid.cells.count)
    moments = Array(repeating: -1, count: grid.cells.count)
    sums = Array(repeating: nil, count: grid.cells.count)
  }

  // MARK: State

  // When these are inlined, Swift 6.3.1's optimizer emits code that its own verifier rejects.
  @inline(never) public var plan: StepPlan? { round?.plan }
  @inline(never) public var place: Int? { round?.me }
  public var isWhole: Bool { staleCells == 0 }
  /// Statistics of the open step; nil for ranks that have not been reported yet.
  @inline(never) public var statistics: [RankStatistics?] { round?.statistics ?? [] }
  /// Shards that this member has voted for in this step; nil before the vote.
  @inline(never) public var voted: [Int]? { round?.voted }

  public func sum(of cell: Int) -> Value? { sums[cell] }

  public var progress: TrainingProgress {
    let shards = grid.cellsOfShard.count
    var kept = ChunkSet(none: shards)
    for shard in 0..<shards where hasAll(of: shard) { kept.insert(shard) }
    var summed: SummedShards?
    if let round, let voted = round.voted, round.plan.step == step {
      var sums = ChunkSet(none: shards)
      for shard in voted { sums.insert(shard) }
      summed = SummedShards(attempt: round.plan.attempt, shards: sums)
    }
    return TrainingProgress(
      rollbackGeneration: rollbackGeneration, elements: grid.count, step: step, isWhole: isWhole,
      kept: kept,
      summed: summed)
  }

  /// Whether this member has the moments of a shard after `step` steps.
  func keeps(_ shard: Int) -> Bool {
    grid.cellsOfShard[shard].allSatisfy { moments[$0] == step }
  }

  /// Whether this member can send all of a shard's state. Cells that are being updated count, as
  /// nothing can interrupt the update. Moments may arrive before the weights, so both are checked.
  func hasAll(of shard: Int) -> Bool {
    grid.cellsOfShard[shard].allSatisfy { cell in
      updating.contains(cell) || moments[cell] == step && weights[cell] == step
    }
  }

  // MARK: A step

  /// Opens a step. The previous one must be committed here already if this member has its sums.
  public func open(_ plan: StepPlan, me: WorkerID) -> [Action] {
    guard let place = plan.members.firstIndex(where: { $0.worker == me }) else {
      round = nil
      return []
    }
    // A late message: the step has been committed here.
    if plan.step < step { return [] }
    let last = round
    var actions = plan.step > step ? skip(to: plan.step) : []
    guard plan.step == step, plan.shards.count == grid.cellsOfShard.count else {
      round = nil
      return [.fail("holds the state of step \(step), not of \(plan.step)")]
    }
    // Sums of an earlier attempt may be corrupt: they may come from a member that has since been
    // found faulty.
    sums = Array(repeating: nil, count: sums.count)
    planBefore = last?.plan
    round = Round(plan, me: place)
    actions += gatherMoments()
    actions += gatherWeights(after: last?.plan)
    return actions + begin() + voteIfReady() + answer()
  }

  /// Moves on to step `new` and drops data of earlier steps.
  func skip(to new: Int) -> [Action] {
    step = new
    staleCells = weights.count { $0 != new }
    sums = Array(repeating: nil, count: sums.count)
    arrived = [:]
    return takeEarly()
  }

  func gatherMoments() -> [Action] {
    guard let round else { return [] }
    arrived = [:]
    var actions: [Action] = []
    for shard in round.plan.shards.indices {
      let replicas = round.plan.shards[shard]
      let isMine = replicas.replicas.contains(round.me) || replicas.joining == round.me
      if isMine {
        if keeps(shard) { continue }
        if round.plan.base != nil {
          actions.append(.load(shard: shard))
        } else if replicas.owner != round.me {
          actions.append(
            .ask(.moment(0), shard: shard, step: step, of: replicas.owner))
        } else {
          actions.append(.fail("does not have the moments of shard \(shard), which it owns"))
        }
      } else if grid.cellsOfShard[shard].contains(where: { moments[$0] >= 0 }),
        !keeps(shard)
      {
        // Free only outdated moments. Keep those of this step until it is committed: in another
        // attempt this member may be the one that has them.
        for cell in grid.cellsOfShard[shard] { moments[cell] = -1 }
        actions.append(.forget(shard: shard))
      }
    }
    return actions
  }

  /// Requests missing weights that no owner is about to send, because the owner is no longer a
  /// member.
  ///
  /// A member without ranks waits for the broadcast, except for shards that it votes for. With bf16
  /// the broadcast holds only updates, so it must request the weights.
  func gatherWeights(after last: StepPlan?) -> [Action] {
    guard let round else { return [] }
    let ranks = round.plan.rankOwners
    let isPatient = !ranks.isEmpty && !ranks.contains(round.me) && gradientFormat == .f32
    let wanted = isPatient ? round.wanted : Array(round.plan.shards.indices)
    let members = Set(round.plan.members.map(\.worker))
    return wanted.compactMap { shard in
      let oldest = grid.cellsOfShard[shard].map { weights[$0] }.min() ?? step
      if oldest == step { return nil }
      if let last, last.step == step - 1, last.shards.count == round.plan.shards.count,
        gradientFormat == .f32 || oldest == step - 1,
        members.contains(last.members[last.shards[shard].owner].worker)
      {
        return nil
      }
      return ask(shard, round)
    }
  }

  func ask(_ shard: Int, _ round: Round) -> Action? {
    let owner = round.plan.shards[shard].owner
    return owner == round.me ? nil : .ask(.weights, shard: shard, step: step, of: owner)
  }

  /// Repeats requests for data that has not arrived.
  public func askAgain() -> [Action] {
    guard let round, round.plan.step == step else { return [] }
    var actions: [Action] = []
    for shard in round.plan.shards.indices {
      let cells = grid.cellsOfShard[shard]
      if cells.contains(where: { weights[$0] != step }) {
        ask(shard, round).map { actions.append($0) }
      }
      let owner = round.plan.shards[shard].owner
      if round.wanted.contains(shard), owner != round.me,
        round.plan.base == nil, cells.contains(where: { moments[$0] != step })
      {
        actions.append(.ask(.moment(0), shard: shard, step: step, of: owner))
      }
    }
    return actions
  }

  /// Starts computing once all weights are here.
  func begin() -> [Action] {
    guard let round, let reduction = round.reduction, !round.isComputing, isWhole,
      !reduction.contributions[round.me].isEmpty
    else { return [] }
    round.isComputing = true
    return [.compute(reduction.localProgram(member: round.me))]
  }

  // MARK: The commit

  /// The step is durable. The worker updates the returned cells in order, then calls `updated`. It
  /// must not send older state that is still queued.
  ///
  /// - Parameter attempt: the committed attempt. Sums of any other attempt are stale: this member
  ///   was excluded from the later attempts and so was not notified of them.
  public func commit(step committed: Int, attempt: UInt64) -> [Int] {
    guard committed == step else { return [] }
    if let present = round?.plan, present.step == step, present.attempt != attempt {
      sums = Array(repeating: nil, count: sums.count)
    }
    let cells = grid.cells.indices.filter(canUpdate)
    step += 1
    staleCells = weights.count
    arrived = [:]
    updating = Set(cells)
    return cells
  }

  /// Marks cells as updated to the new step; their sums are no longer needed.
  ///
  /// - Parameter changes: by cell, the update that the step added to the weights; empty in f32.
  public func updated(_ cells: [Int], changes: [Int: Value] = [:]) -> [Action] {
    var actions: [Action] = []
    for cell in cells {
      moments[cell] = step
      if weights[cell] != step { staleCells -= 1 }
      weights[cell] = step
      guard let round, round.plan.step == step - 1 else { continue }
      let shard = round.plan.shards[grid.shardOfCell[cell]]
      guard shard.owner == round.me else { continue }
      let others = round.plan.members.indices.filter { !shard.replicas.contains($0) }
      let what: PeerCell =
        changes[cell] == nil ? .state(.weights, step: step) : .change(step: step)
      if !others.isEmpty { actions.append(.send(what, cell: cell, changes[cell], to: others)) }
    }
    return actions
  }

  /// Handles the messages that were deferred until all cells of the commit were updated.
  public func settled() -> [Action] {
    sums = Array(repeating: nil, count: sums.count)
    updating = []
    return takeEarly() + answer()
  }
}
