/// One instruction for adding gradients on a stack, which is never deeper than the tree's height
/// plus 1.
public enum ReductionInstruction: Hashable, Sendable {
  /// Push the gradient of this virtual rank (the member computes it now).
  case push(rank: Int)
  /// Push the sum of this node, which this member has from an earlier attempt at the step.
  case recall(TreeNode)
  /// Pop the right sum, then the left; push left + right.
  case add
  /// Pop the sum of this node: this member's part of it is complete.
  case emit(TreeNode)
}

/// Traffic above the minimum, as a fraction of it, that is accepted to avoid relaying sums or
/// delaying the busiest member.
let trafficExcessMax = 0.3

/// Assigns the computing, sending and adding of one step to the members. The sum is bit-identical
/// however ranks and shards are distributed.
///
/// Each member adds up the largest subtrees in which it owns every rank (`contributions`,
/// `localProgram`). It sends shard `s` of each of these sums to the owner of `s`, which finishes
/// the tree and sends the finished shard to all others. If the ranks are distributed so badly that
/// this would cause much more than the minimum traffic, members with neighbouring subtrees add
/// these up first.
///
/// - Source: all-reduce as reduce-scatter and all-gather; adding up neighbouring subtrees first is
///   our own addition.
public struct ReductionPlan: Hashable, Sendable {
  public let virtualRanks: Int
  /// For each rank the member that computes it.
  public let rankOwners: [Int]
  /// For each shard of the vector the member that finishes it.
  public let shardOwners: [Int]
  /// For each member the maximal subtrees that it owns, in rank order; empty when it owns no rank.
  public let contributions: [[TreeNode]]
  package let tree: ContributionTree
  /// For each shard owner, the member that computes the sum of each slot of the tree. Empty for
  /// members without shards.
  package let makers: [[Int]]
  /// Traffic above the minimum of `2 (W − 1)` vectors, as a fraction of it.
  public let trafficExcess: Double

  /// - Parameters:
  ///   - rankOwners: (V), each in `0..<members`; need not be contiguous.
  ///   - shardOwners: (S), each in `0..<members`.
  public init(rankOwners: [Int], shardOwners: [Int], members: Int) {
    precondition(!rankOwners.isEmpty, "at least 1 virtual rank expected")
    precondition(
      (rankOwners + shardOwners).allSatisfy { (0..<members).contains($0) },
      "owners within 0..<\(members) expected")
    virtualRanks = rankOwners.count
    self.rankOwners = rankOwners
    self.shardOwners = shardOwners
    let tree = ContributionTree(rankOwners: rankOwners)
    self.tree = tree
    var contributions = [[TreeNode]](repeating: [], count: members)
    for slot in tree.slots {
      if case .contribution(let member) = slot.origin { contributions[member].append(slot.node) }
    }
    self.contributions = contributions
    var shards = [Int](repeating: 0, count: members)
    for owner in shardOwners { shards[owner] += 1 }
    func makers(_ toOwner: (Int) -> [Int]) -> [[Int]] {
      shards.indices.map { shards[$0] == 0 ? [] : toOwner($0) }
    }
    var chosen = makers(tree.direct)
    if excess(of: chosen, tree, shards) > trafficExcessMax {
      let fewest = tree.fewestSent(members: members)
      chosen = makers { tree.relayed(to: $0, fewest) }
    }
    self.makers = chosen
    trafficExcess = excess(of: chosen, tree, shards)
  }

  /// Distributes the ranks over equally fast members.
  public init(virtualRanks: Int, evenlyOver members: Int) {
    self.init(
      rankOwners: ComdMessages.rankOwners(
        virtualRanks: virtualRanks, paces: Array(repeating: 1, count: members)),
      shardOwners: [0], members: members)
  }

  /// How `member` computes its contributions: ranks in order, each addition as early as possible,
  /// so that few vectors are in memory at a time.
  ///
  /// - Parameter known: nodes whose sums the member already has.
  public func localProgram(
    member: Int, known: Set<TreeNode> = []
  ) -> [ReductionInstruction] {
    func sum(_ node: TreeNode) -> [ReductionInstruction] {
      if known.contains(node) { return [.recall(node)] }
      if node.level == 0 { return [.push(rank: node.index)] }
      let (left, right) = node.children(of: virtualRanks)
      guard let right else { return sum(left) }
      return sum(left) + sum(right) + [.add]
    }
    return contributions[member].flatMap { node -> [ReductionInstruction] in
      sum(node) + [.emit(node)]
    }
  }

  /// The most vectors that a member needs at once while it computes. Emitted sums stay until the
  /// step is over. A gradient that is added at once needs no vector: it is computed and added layer
  /// by layer. (A rank that takes several passes needs one more vector.)
  public var vectorsMax: Int {
    contributions.indices.map { member in
      let program = localProgram(member: member)
      var alive = 0
      var most = 0
      for (instruction, next) in zip(program, program.dropFirst()) {
        switch instruction {
        case .push where next == .add: alive += 1  // the next instruction frees it
        case .push:
          alive += 1
          most = max(most, alive)
        case .add: alive -= 1
        case .recall, .emit: break
        }
      }
      return most
    }.max() ?? 0
  }
}

/// - Parameter shards: the number of shards that each member owns.
private func excess(
  of makers: [[Int]], _ tree: ContributionTree, _ shards: [Int]
) -> Double {
  let members = shards.count
  let all = shards.reduce(0, +)
  if members == 1 || all == 0 { return 0 }
  let sent = shards.indices.reduce(0) { sent, owner in
    shards[owner] == 0
      ? sent : sent + shards[owner] * (tree.sent(makers[owner], owner: owner).count + members - 1)
  }
  return Double(sent) / Double(2 * (members - 1) * all) - 1
}

/// The elements of shard `shard` if `count` elements are split into `shards` ranges of nearly equal
/// length. Some are empty if there are more shards than elements.
public func shardRange(_ shard: Int, of count: Int, shards: Int) -> Range<Int> {
  precondition((0..<shards).contains(shard), "shard within 0..<\(shards) expected")
  return shard * count / shards..<(shard + 1) * count / shards
}
