/// How a training run's ranks and shards are distributed, and the memory that this takes. It runs
/// the real planning code for equally fast members.
public struct ExchangeCost {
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

  package let parameters: Int
  package let replicaCount: Int
  package let gradientFormat: FloatFormat
  package let shards: [ShardReplicas]
  package let plan: ReductionPlan

  /// - Parameters:
  ///   - parameters: number of trained parameters.
  ///   - replicaCount: 0 for all, as in the settings.
  public init(
    parameters: Int, members: Int, virtualRanks: Int, replicaCount: Int,
    gradientFormat: FloatFormat = .f32
  ) {
    precondition(parameters > 0 && members > 0 && virtualRanks > 0, "numbers above 0 expected")
    self.parameters = parameters
    self.replicaCount = replicaCount
    self.gradientFormat = gradientFormat
    let ranks = rankOwners(
      virtualRanks: virtualRanks, paces: Array(repeating: 1, count: members))
    shards = ShardPlacement.fresh(
      members: Array(
        repeating: ShardPlacement.Member(isWhole: true, isLeaving: false), count: members),
      replicaCount: replicaCount, shards: shardCount(of: parameters))
    plan = ReductionPlan(
      rankOwners: ranks, shardOwners: shards.map(\.owner), members: members)
  }

  /// Vectors that replicas keep of a shard besides its weights.
  package var keptVectors: Int { optimizerMoments + (gradientFormat == .f32 ? 0 : 1) }

  /// The size of a shard in f32.
  package func bytesOfShard(_ shard: Int) -> Int {
    4 * shardRange(shard, of: parameters, shards: shards.count).count
  }

  /// The maximum over all members.
  public var memory: Memory {
    let members = plan.contributions.indices
    let vector = 4 * parameters
    let shares = members.map { member -> (kept: Int, owned: Int) in
      shards.indices.reduce(into: (0, 0)) { share, shard in
        let bytes = bytesOfShard(shard)
        if shards[shard].replicas.contains(member) { share.kept += bytes }
        if shards[shard].owner == member { share.owned += bytes }
      }
    }
    return Memory(
      weights: vector, gradients: vector * plan.vectorsMax,
      moments: keptVectors * (shares.map(\.kept).max() ?? 0),
      // A single member receives nothing: the sum is one of its gradient vectors.
      sums: members.count == 1 ? 0 : shares.map { $0.kept + $0.owned }.max() ?? 0)
  }
}
