import Testing

@testable import ComdMessages

@Suite("Shards on their replicas")
struct ShardPlacementTests {
  private func members(_ count: Int, leaving: Set<Int> = []) -> [ShardPlacement.Member] {
    (0..<count).map { ShardPlacement.Member(isWhole: true, isLeaving: leaving.contains($0)) }
  }

  private func load(_ replicas: [ShardReplicas], _ members: Int) -> [Int] {
    (0..<members).map { member in replicas.count { $0.replicas.contains(member) } }
  }

  @Test(
    "are balanced from the start, with the requested number of replicas",
    arguments: 1...9, 0...3)
  func fresh(count: Int, replicaCount: Int) {
    let replicas = ShardPlacement.fresh(
      members: members(count), replicaCount: replicaCount, shards: 256)
    let copies = replicaCount == 0 ? count : min(replicaCount, count)
    #expect(replicas.allSatisfy { Set($0.replicas).count == copies && $0.replicas.count == copies })
    let load = load(replicas, count)
    // Each member holds copies / members of the optimizer state, up to rounding to whole shards.
    #expect(load.allSatisfy { abs($0 * count - 256 * copies) <= copies * count })
    let owned = (0..<count).map { member in replicas.count { $0.owner == member } }
    #expect((owned.max() ?? 0) - (owned.min() ?? 0) <= count)
  }

  @Test("are paired so that few double failures lose a shard")
  func apart() {
    let replicas = ShardPlacement.fresh(members: members(8), replicaCount: 2, shards: 256)
    // The number of member pairs whose loss loses a shard is half the number of members.
    #expect(Set(replicas.map { Set($0.replicas) }).count == 4)
  }

  /// Runs steps until no shard moves any more. Joining members keep the shards that they receive.
  private func settle(
    _ replicas: [[Int]], _ members: [ShardPlacement.Member], replicaCount: Int,
    _ check: ([ShardReplicas]) -> Void
  ) -> (replicas: [ShardReplicas], steps: Int) {
    var kept = replicas
    for step in 0..<10_000 {
      var placement = ShardPlacement(members: members, replicaCount: replicaCount, replicas: kept)
      let placed = placement.place()
      check(placed)
      kept = placed.map { $0.replicas + ($0.joining.map { [$0] } ?? []) }
      if placed.allSatisfy({ $0.joining == nil }) { return (placed, step) }
    }
    Issue.record("shards move without end")
    return ([], 0)
  }

  @Test(
    "are rebalanced after membership changes, a few per step, without dropping a replica first",
    arguments: 1...60 as ClosedRange<UInt64>)
  func settles(seed: UInt64) {
    var random = SeededRandom(seed: seed, "placement")
    let (count, shards) = (2 + random.below(8), 64)
    let replicaCount = 1 + random.below(3)
    let leaving = random.below(3) == 0 ? Set([random.below(count)]) : []
    let able = members(count, leaving: leaving)
    // Each shard has a replica; some have more than the target.
    let kept = (0..<shards).map { _ in
      random.shuffled(Array(0..<count)).prefix(1 + random.below(3)).sorted()
    }
    var before = kept
    let (placed, _) = settle(kept, able, replicaCount: replicaCount) { step in
      #expect(
        step.count { $0.joining != nil }
          <= ShardPlacement.movesMax(shards: shards)
          + ShardPlacement.repairsMax(shards: shards))
      for (shard, replicas) in step.enumerated() {
        #expect(!replicas.replicas.isEmpty && replicas.replicas.allSatisfy(before[shard].contains))
        // Only surplus replicas are dropped: the target number stays, or all if there were fewer.
        let staying = { (members: [Int]) in members.count { !leaving.contains($0) } }
        let wanted = min(replicaCount, count - leaving.count)
        #expect(staying(replicas.replicas) >= min(wanted, staying(before[shard])))
      }
      before = step.map { $0.replicas + ($0.joining.map { [$0] } ?? []) }
    }
    let there = count - leaving.count
    let copies = min(replicaCount, there)
    #expect(placed.allSatisfy { $0.replicas.count == copies })
    let load = load(placed, count)
    #expect(leaving.allSatisfy { load[$0] == 0 })
    let shares = (0..<count).filter { !leaving.contains($0) }.map { load[$0] }
    #expect((shares.max() ?? 0) - (shares.min() ?? 0) <= 1)
  }

  @Test("of a lost member have another replica after one step, given four or more members")
  func repaired() {
    for count in 4...16 {
      for lost in 0..<count {
        let kept = ShardPlacement.fresh(members: members(count), replicaCount: 2, shards: 64)
        // The remaining members keep their relative order.
        let left = kept.map { shard in
          shard.replicas.filter { $0 != lost }.map { $0 > lost ? $0 - 1 : $0 }
        }
        var placement = ShardPlacement(
          members: members(count - 1), replicaCount: 2, replicas: left)
        #expect(
          placement.place().allSatisfy { $0.replicas.count + ($0.joining == nil ? 0 : 1) >= 2 })
      }
    }
  }

  @Test("move only to members that have all weights")
  func whole() {
    var three = members(3)
    three[2].isWhole = false
    let (placed, steps) = settle(
      Array(repeating: [0], count: 32), three, replicaCount: 2
    ) { step in
      #expect(step.allSatisfy { $0.joining != 2 && !$0.replicas.contains(2) })
    }
    #expect(placed.allSatisfy { Set($0.replicas) == [0, 1] } && steps > 1)
  }
}

@Suite("The ranks of a retried step")
struct RanksAgainTests {
  @Test("stay with their members; a lost member's ranks go to all the others")
  func lost() {
    for virtualRanks in [8, 16, 64] {
      for members in 2...8 {
        let equal = Array(repeating: 1.0, count: members)
        let first = rankOwners(virtualRanks: virtualRanks, paces: equal)
        for lost in 0..<members {
          let before = first.map { $0 == lost ? nil : $0 > lost ? $0 - 1 : $0 }
          let again = rankOwners(
            again: before, able: Array(0..<members - 1), paces: equal.dropLast(), elapsed: 99)
          #expect(zip(before, again).allSatisfy { $0 == nil || $0 == $1 })
          let more = (0..<members - 1).map { member in
            zip(before, again).count { $0 == nil && $1 == member }
          }
          let all = before.count { $0 == nil }
          #expect(more.reduce(0, +) == all)
          #expect(more.max() == (all + members - 2) / (members - 1))
        }
      }
    }
  }

  @Test("go to the member that finishes first, and never to a leaving member")
  func paces() {
    func owners(_ able: [Int], _ paces: [Double], after elapsed: Double) -> [Int] {
      rankOwners(again: [0, 0, nil, nil, 1, 1], able: able, paces: paces, elapsed: elapsed)
    }
    #expect(owners([0, 1], [1, 1], after: 2) == [0, 0, 0, 1, 1, 1])
    #expect(owners([0, 1], [1, 9], after: 9) == [0, 0, 0, 0, 1, 1])
    #expect(owners([1], [1], after: 2) == [0, 0, 1, 1, 1, 1])
    // One member has no ranks; the others are either busy with their own or finished.
    #expect(owners([0, 1, 2], [1, 1, 1], after: 0) == [0, 0, 2, 2, 1, 1])
    #expect(owners([0, 1, 2], [1, 1, 1], after: 2) == [0, 0, 0, 1, 1, 1])
    #expect(rankOwners(again: [1, 0], able: [0], paces: [1], elapsed: 0) == [1, 0])
  }
}

@Suite("The traffic of a step")
struct TrafficTests {
  private func plan(virtualRanks: Int, members count: Int) -> ReductionPlan {
    let ranks = rankOwners(
      virtualRanks: virtualRanks, paces: Array(repeating: 1, count: count))
    let members = Array(
      repeating: ShardPlacement.Member(isWhole: true, isLeaving: false), count: count)
    let shards = ShardPlacement.fresh(members: members, replicaCount: 2, shards: 256)
    return ReductionPlan(
      rankOwners: ranks, shardOwners: shards.map(\.owner), members: count)
  }

  @Test("is minimal for powers of two, and at most 30 % more otherwise")
  func little() {
    for virtualRanks in [8, 16, 32, 64] {
      for members in 1...64 {
        let excess = plan(virtualRanks: virtualRanks, members: members).trafficExcess
        if members <= virtualRanks, members.nonzeroBitCount == 1 { #expect(excess == 0) }
        #expect(excess <= 0.3, "\(virtualRanks) ranks, \(members) members")
        // A member gets at most a tenth over its share, unless more is needed to limit the traffic.
        let owners = rankOwners(
          virtualRanks: virtualRanks, paces: Array(repeating: 1, count: members))
        let most = (0..<members).map { member in owners.count { $0 == member } }.max() ?? 0
        let share = (virtualRanks + members - 1) / members
        let isHard = [[32, 5], [64, 5], [64, 10], [64, 13]].contains([virtualRanks, members])
        #expect((Double(most) > Double(share) * 1.1) == isHard)
      }
    }
  }

  @Test("is not relayed through a third member when the direct route is cheap enough")
  func straight() {
    for members in [4, 9, 16] {
      let plan = plan(virtualRanks: 64, members: members)
      for owner in 0..<members { #expect(plan.makers[owner] == plan.tree.direct(to: owner)) }
    }
    // Twelve blocks of five and six ranks.
    let plan = plan(virtualRanks: 64, members: 12)
    #expect(plan.makers[0] != plan.tree.direct(to: 0))
  }

  @Test(
    "is minimal among all routes when relayed", arguments: 1...40 as ClosedRange<UInt64>)
  func least(seed: UInt64) {
    var random = SeededRandom(seed: seed, "ways")
    let members = 2 + random.below(3)
    let ranks = (0..<4 + random.below(5)).map { _ in random.below(members) }.sorted()
    let tree = ContributionTree(rankOwners: ranks)
    let fewest = tree.fewestSent(members: members)
    for owner in 0..<members {
      let sums = tree.slots.indices.dropLast().filter { place in
        if case .sum = tree.slots[place].origin { true } else { false }
      }
      var least = Int.max
      var ways = 1
      for _ in sums { ways *= members }
      for way in 0..<ways {
        var makers = tree.direct(to: owner)
        var rest = way
        for place in sums {
          makers[place] = rest % members
          rest /= members
        }
        least = min(least, tree.sent(makers, owner: owner).count)
      }
      let makers = tree.relayed(to: owner, fewest)
      #expect(tree.sent(makers, owner: owner).count == least, "\(ranks) to \(owner)")
    }
  }
}
