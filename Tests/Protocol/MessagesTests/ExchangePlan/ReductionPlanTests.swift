import Testing

@testable import ComdMessages

/// Distributes ranks over equally fast members.
private func evenly(_ virtualRanks: Int, _ members: Int) -> [Int] {
  rankOwners(virtualRanks: virtualRanks, paces: Array(repeating: 1, count: members))
}

/// The excess traffic if all members own the same number of shards.
private func excess(_ rankOwners: [Int], _ members: Int) -> Double {
  ReductionPlan(rankOwners: rankOwners, shardOwners: Array(0..<members), members: members)
    .trafficExcess
}

@Suite("The summation tree")
struct ReductionPlanTests {
  /// The magnitudes differ widely, so that the order of additions matters.
  private func leaves(_ count: Int, length: Int, seed: UInt64) -> [[Float]] {
    var random = SeededRandom(seed: seed, "leaves")
    return (0..<count).map { _ in
      (0..<length).map { _ in Float(random.unit() - 0.5) * Float(1 << random.below(30)) }
    }
  }

  /// Simulates one step of all members, each with its own programs and shards.
  private func distributedSum(
    _ leaves: [[Float]], ranks: [Int], shards: [Int], members: Int
  ) -> [Float] {
    let plan = ReductionPlan(rankOwners: ranks, shardOwners: shards, members: members)
    var partials: [TreeNode: [Float]] = [:]
    for member in 0..<members {
      for (node, sum) in run(plan.localProgram(member: member), leaves) {
        #expect(partials[node] == nil, "\(node) is computed once")
        partials[node] = sum
      }
    }
    let length = leaves[0].count
    var random = SeededRandom(seed: UInt64(ranks.count), "messages")
    return shards.indices.flatMap { shard -> [Float] in
      let range = shardRange(shard, of: length, shards: shards.count)
      let (wholes, messages) = sumByMessages(
        partials.mapValues { Array($0[range]) }, plan.tree, plan.makers[shards[shard]],
        owner: shards[shard], members: members, copies: false, &random)
      #expect(wholes.count == 1)
      #expect(plan.tree.sent(plan.makers[shards[shard]], owner: shards[shard]).count == messages)
      return wholes.first ?? []
    }
  }

  private func run(
    _ program: [ReductionInstruction], _ leaves: [[Float]]
  ) -> [TreeNode: [Float]] {
    var stack: [[Float]] = []
    var results: [TreeNode: [Float]] = [:]
    for instruction in program {
      switch instruction {
      case .push(let rank): stack.append(leaves[rank])
      case .recall: Issue.record("nothing is known")
      case .add:
        let right = stack.removeLast()
        stack.append(zip(stack.removeLast(), right).map { $0 + $1 })
      case .emit(let node): results[node] = stack.removeLast()
      }
    }
    #expect(stack.isEmpty)
    return results
  }

  @Test("is bit-identical for every ownership", arguments: 1...18)
  func bitIdentical(virtualRanks: Int) {
    var random = SeededRandom(seed: UInt64(virtualRanks), "ownership")
    let leaves = leaves(virtualRanks, length: 37, seed: UInt64(virtualRanks))
    let expected = treeSum(leaves).map(\.bitPattern)
    for members in 1...(virtualRanks + 2) {
      let even = distributedSum(
        leaves, ranks: evenly(virtualRanks, members), shards: (0..<7).map { $0 * members / 7 },
        members: members)
      #expect(even.map(\.bitPattern) == expected)
      let scattered = distributedSum(
        leaves, ranks: (0..<virtualRanks).map { _ in random.below(members) },
        shards: (0..<5).map { _ in random.below(members) }, members: members)
      #expect(scattered.map(\.bitPattern) == expected)
    }
  }

  @Test("differs from adding left to right")
  func orderMatters() {
    let leaves = leaves(16, length: 64, seed: 3)
    let sequential = leaves.dropFirst().reduce(leaves[0]) { sum, leaf in
      zip(sum, leaf).map { $0 + $1 }
    }
    #expect(treeSum(leaves) != sequential)
  }

  @Test("of five is ((0+1)+(2+3))+4")
  func fiveByHand() {
    let plan = ReductionPlan(
      rankOwners: [0, 0, 0, 1, 1], shardOwners: [0, 1], members: 2)
    #expect(plan.contributions[0] == [TreeNode(level: 1, index: 0), TreeNode(rank: 2)])
    #expect(plan.contributions[1] == [TreeNode(rank: 3), TreeNode(level: 2, index: 1)])
    #expect(
      plan.tree.slots.map(\.node) == [
        TreeNode(level: 1, index: 0), TreeNode(rank: 2), TreeNode(rank: 3),
        TreeNode(level: 1, index: 1), TreeNode(level: 2, index: 0), TreeNode(level: 2, index: 1),
        TreeNode(level: 3, index: 0),
      ])
    #expect(treeSum([1, 2, 4, 8, 16] as [Double]) == 31)
  }

  @Test("costs 2(W-1)/W of the vector when blocks are whole subtrees")
  func traffic() {
    let plan = ReductionPlan(
      rankOwners: evenly(16, 4), shardOwners: (0..<64).map { $0 / 16 }, members: 4)
    #expect(plan.trafficExcess == 0)
    // An owner gets one sum of its quarter from each other member, and returns the finished sum.
    for owner in 0..<4 {
      let sums = plan.tree.sent(plan.makers[owner], owner: owner)
      let others = (0..<4).filter { $0 != owner }
      #expect(sums.map { $0.from }.sorted() == others)
      #expect(sums.map { $0.to } == [owner, owner, owner])
    }
  }

  @Test("is spread in contiguous blocks, none empty, none far over its share")
  func ownership() {
    for virtualRanks in 1...40 {
      for members in 1...45 {
        let owners = evenly(virtualRanks, members)
        #expect(owners.count == virtualRanks)
        #expect(zip(owners, owners.dropFirst()).allSatisfy { $0 <= $1 })
        let share = (virtualRanks + members - 1) / members
        let counts = (0..<members).map { member in owners.count { $0 == member } }
        let most = Double(counts.max() ?? 0) / Double(share)
        // A member exceeds its share by more than a tenth only to meet the traffic bound.
        if most > 1.1 {
          #expect(most <= 1.25 && excess(owners, members) <= 0.3, "\(virtualRanks), \(members)")
        }
        if members <= virtualRanks { #expect(!counts.contains(0)) }
      }
    }
    // No assignment meets the bound here, so raising the share from 43 to 48 would not help.
    #expect(evenly(86, 2).count { $0 == 0 } <= 47)
    // Blocks of 13 and 12 would send 73 % more than the minimum; blocks of up to 14, 38 %.
    let five = evenly(64, 5)
    #expect((0..<5).map { member in five.count { $0 == member } } == [8, 8, 16, 16, 16])
    // Five partial sums in all, where 5 + 5 + 6 ranks would need seven.
    let plan = ReductionPlan(
      rankOwners: evenly(16, 3), shardOwners: [0], members: 3)
    #expect(plan.contributions.map(\.count).reduce(0, +) == 5)
  }

  @Test("shards cover the vector once, for odd lengths, too")
  func shards() {
    for count in [0, 1, 63, 64, 65, 1000] {
      let ranges = (0..<64).map { shardRange($0, of: count, shards: 64) }
      #expect(ranges.first?.lowerBound == 0)
      #expect(ranges.last?.upperBound == count)
      #expect(zip(ranges, ranges.dropFirst()).allSatisfy { $0.upperBound == $1.lowerBound })
    }
  }
}

@Suite("Virtual ranks on members of unequal pace")
struct RankOwnersTests {
  @Test("finish as early as possible for any paces", arguments: 1...50 as ClosedRange<UInt64>)
  func earliest(seed: UInt64) {
    var random = SeededRandom(seed: seed, "paces")
    let ranks = 1 + random.below(24)
    let paces = (0..<1 + random.below(5)).map { _ in 0.2 + random.unit() * 3 }
    let owners = rankOwners(virtualRanks: ranks, paces: paces)
    #expect(owners.count == ranks)
    func end(_ counts: [Int]) -> Double { zip(counts, paces).map { Double($0) * $1 }.max() ?? 0 }
    let counts = paces.indices.map { member in owners.count { $0 == member } }
    // Greedy assignment to the member that would finish first is optimal for equal units of work.
    var best = paces.map { _ in 0 }
    for _ in 0..<ranks {
      let next = paces.indices.min { a, b in
        Double(best[a] + 1) * paces[a] < Double(best[b] + 1) * paces[b]
      }
      best[next ?? 0] += 1
    }
    let lateness = end(counts) / end(best)
    if lateness > 1.100001 {
      #expect(lateness <= 1.250001 && excess(owners, paces.count) <= 0.3)
    }
  }

  @Test("have the same subtree count as the reduction plan")
  func counted() {
    for ranks in 1...20 {
      for start in 0..<ranks {
        for end in start + 1...ranks {
          let owners = (0..<ranks).map { $0 >= start && $0 < end ? 1 : 0 }
          let plan = ReductionPlan(rankOwners: owners, shardOwners: [0], members: 2)
          #expect(subtrees(in: start..<end, of: ranks) == plan.contributions[1].count)
        }
      }
    }
  }
}

/// Sums vectors over the tree in one process: the reference implementation of `ReductionPlan`.
///
/// - Parameter leaves: (V, n), one vector per virtual rank, all of the same length.
/// - Returns: (n).
func treeSum(_ leaves: [[Float]]) -> [Float] {
  precondition(!leaves.isEmpty, "at least 1 vector expected")
  var level = leaves
  while level.count > 1 {
    level = stride(from: 0, to: level.count, by: 2).map { left in
      guard left + 1 < level.count else { return level[left] }
      precondition(level[left].count == level[left + 1].count, "vectors of one length expected")
      return zip(level[left], level[left + 1]).map { $0 + $1 }
    }
  }
  return level[0]
}
