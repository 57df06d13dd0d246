public import Domain

/// Estimates the per-member cost of a training run: memory, traffic per step, and the shards that
/// move when a member is lost or joins. It runs the real planning code for equally fast members and
/// reports the maximum over all members.
public struct ExchangeCost: Hashable, Sendable {
  /// Memory in bytes, without the model's activations.
  public struct Memory: Hashable, Sendable {
    public var weights: Int
    /// Gradient vectors that are needed at once while a member adds up its ranks.
    public var gradients: Int
    /// Optimizer moments of the shards that it keeps and, with bf16 gradients, their master
    /// weights.
    public var moments: Int
    /// Gradient sums of its shards, held until they are applied.
    public var sums: Int
    public var all: Int { weights + gradients + moments + sums }
  }

  /// Shards that move after the set of members has changed.
  public struct Move: Hashable, Sendable {
    /// Bytes of moments sent, over all members.
    public var bytes: Int
    /// Steps that the move takes.
    public var steps: Int
  }

  public let parameters: Int
  public let members: Int
  public let memory: Memory
  /// Maximum number of virtual ranks per member.
  public let ranksMax: Int
  /// Bytes that a member sends in a step.
  public let sentBytes: Int
  /// Total traffic above the minimum, as a fraction of it.
  public let excess: Double
  /// The shards that move after one member is lost; nil if it was the only member or the only
  /// replica of some shard.
  public let loss: Move?
  /// The shards that move when one more member joins, not counting the weights that it fetches.
  public let join: Move
  /// Fraction of member pairs that are the only replicas of some shard. If both are lost at once,
  /// training rolls back to the checkpoint.
  public let fatalPairs: Double

  /// - Parameters:
  ///   - parameters: number of trained parameters.
  ///   - replicaCount: 0 for all, as in the settings.
  public init(
    parameters: Int, members: Int, virtualRanks: Int, replicaCount: Int,
    gradientFormat: FloatFormat = .f32
  ) {
    precondition(parameters > 0 && members > 0 && virtualRanks > 0, "numbers above 0 expected")
    let layout = Layout(
      parameters: parameters, members: members, virtualRanks: virtualRanks,
      replicaCount: replicaCount, gradientFormat: gradientFormat)
    self.parameters = parameters
    self.members = members
    ranksMax = layout.ranksMax
    let plan = layout.plan
    let sent = layout.shardBytes.map { $0 / 4 * gradientFormat.bytes }
    sentBytes = plan.traffic(shardBytes: sent).map(\.sentBytes).max() ?? 0
    excess = plan.trafficExcess
    memory = layout.memory
    let kept = layout.shards.map { $0.replicas.sorted() }
    let pairs = Set(kept.filter { $0.count <= 2 })
    let isAlone = kept.contains { $0.count == 1 }
    fatalPairs =
      members < 2
      ? 0 : isAlone ? 1 : Double(pairs.count) / Double(members * (members - 1) / 2)
    loss =
      isAlone
      ? nil
      : layout.settled(
        kept.map { $0.filter { $0 > 0 }.map { $0 - 1 } }, members: members - 1)
    join = layout.settled(kept, members: members + 1)
  }
}

/// How ranks and shards are distributed in one step.
private struct Layout {
  let replicaCount: Int
  /// Vectors that replicas keep of a shard besides its weights.
  let keptVectors: Int
  let bytesOfShard: (Int) -> Int
  let shards: [ShardReplicas]
  let plan: ReductionPlan

  init(
    parameters: Int, members: Int, virtualRanks: Int, replicaCount: Int,
    gradientFormat: FloatFormat
  ) {
    self.replicaCount = replicaCount
    keptVectors = optimizerMoments + (gradientFormat == .f32 ? 0 : 1)
    let count = shardCount(of: parameters)
    bytesOfShard = { 4 * shardRange($0, of: parameters, shards: count).count }
    let ranks = rankOwners(
      virtualRanks: virtualRanks, paces: Array(repeating: 1, count: members))
    shards = ShardPlacement.fresh(
      members: Array(
        repeating: ShardPlacement.Member(isWhole: true, isLeaving: false), count: members),
      replicaCount: replicaCount, shards: count)
    plan = ReductionPlan(
      rankOwners: ranks, shardOwners: shards.map(\.owner), members: members)
  }

  var shardBytes: [Int] { shards.indices.map(bytesOfShard) }

  private var members: Range<Int> { plan.contributions.indices }

  var ranksMax: Int {
    members.map { member in plan.rankOwners.count { $0 == member } }.max() ?? 0
  }

  var memory: ExchangeCost.Memory {
    let vector = shardBytes.reduce(0, +)
    let shares = members.map { member -> (kept: Int, owned: Int) in
      shards.indices.reduce(into: (0, 0)) { share, shard in
        let bytes = bytesOfShard(shard)
        if shards[shard].replicas.contains(member) { share.kept += bytes }
        if shards[shard].owner == member { share.owned += bytes }
      }
    }
    return ExchangeCost.Memory(
      weights: vector, gradients: vector * plan.vectorsMax,
      moments: keptVectors * (shares.map(\.kept).max() ?? 0),
      // A single member receives nothing: the sum is one of its gradient vectors.
      sums: members.count == 1 ? 0 : shares.map { $0.kept + $0.owned }.max() ?? 0)
  }

  /// Moves shards step by step until they are balanced.
  func settled(_ replicas: [[Int]], members: Int) -> ExchangeCost.Move {
    let able = Array(
      repeating: ShardPlacement.Member(isWhole: true, isLeaving: false), count: members)
    var kept = replicas
    var move = ExchangeCost.Move(bytes: 0, steps: 0)
    while true {
      var placement = ShardPlacement(members: able, replicaCount: replicaCount, replicas: kept)
      let placed = placement.place()
      let moved = placed.indices.filter { placed[$0].joining != nil }
      if moved.isEmpty { return move }
      move.bytes += moved.reduce(0) { $0 + keptVectors * bytesOfShard($1) }
      move.steps += 1
      kept = placed.map { $0.replicas + ($0.joining.map { [$0] } ?? []) }
    }
  }
}
