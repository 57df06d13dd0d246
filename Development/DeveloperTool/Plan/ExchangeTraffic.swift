import ComdMessages

/// The traffic per step, and the shards that move when a member is lost or joins. Each value is the
/// maximum over all members.
extension ExchangeCost {
  /// Shards that move after the set of members has changed.
  struct Move {
    /// Bytes of moments sent, over all members.
    var bytes: Int
    /// Steps that the move takes.
    var steps: Int
  }

  var members: Int { plan.contributions.count }

  /// Virtual ranks per member.
  var ranksMax: Int {
    (0..<members).map { member in plan.rankOwners.count { $0 == member } }.max() ?? 0
  }

  /// Bytes that a member sends in a step: partial sums to each shard's owner, then the finished sum
  /// or the new weights of its own shards to all others.
  var sentBytes: Int {
    var owned = [Int](repeating: 0, count: members)
    for (shard, owner) in plan.shardOwners.enumerated() {
      owned[owner] += bytesOfShard(shard) / 4 * gradientFormat.bytes
    }
    var sent = owned.map { $0 * (members - 1) }
    for owner in owned.indices where owned[owner] > 0 {
      for sum in plan.tree.sent(plan.makers[owner], owner: owner) { sent[sum.from] += owned[owner] }
    }
    return sent.max() ?? 0
  }

  /// Total traffic above the minimum, as a fraction of it.
  var excess: Double { plan.trafficExcess }

  /// The shards that move after one member is lost; nil if it was the only member or the only
  /// replica of some shard.
  var loss: Move? {
    if hasSingleReplica { return nil }
    return settled(replicas.map { $0.filter { $0 > 0 }.map { $0 - 1 } }, members: members - 1)
  }

  /// The shards that move when one more member joins, not counting the weights that it fetches.
  var join: Move { settled(replicas, members: members + 1) }

  /// Fraction of member pairs that are the only replicas of some shard. If both are lost at once,
  /// training rolls back to the checkpoint.
  var fatalPairs: Double {
    if members < 2 { return 0 }
    let pairs = Set(replicas.filter { $0.count <= 2 })
    return hasSingleReplica ? 1 : Double(pairs.count) / Double(members * (members - 1) / 2)
  }

  private var replicas: [[Int]] { shards.map { $0.replicas.sorted() } }
  private var hasSingleReplica: Bool { shards.contains { $0.replicas.count == 1 } }

  /// Moves shards step by step until they are balanced.
  private func settled(_ replicas: [[Int]], members: Int) -> Move {
    let able = Array(
      repeating: ShardPlacement.Member(isWhole: true, isLeaving: false), count: members)
    var kept = replicas
    var move = Move(bytes: 0, steps: 0)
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
