import Testing

@testable import ComdMessages

/// Simulates members that reduce partial sums, which arrive in any order and may be duplicated.
///
/// - Parameters:
///   - partials: the sums of all contributions.
///   - makers: the entry of `ReductionPlan.makers` for the cell's owner.
///   - copies: whether some messages are duplicated.
/// - Returns: the total each time it was computed, and the number of sums sent.
func sumByMessages(
  _ partials: [TreeNode: [Float]], _ tree: ContributionTree, _ makers: [Int], owner: Int,
  members: Int, copies: Bool, _ random: inout SeededRandom
) -> (wholes: [[Float]], sent: Int) {
  var cells = (0..<members).map { _ in CellSum<[Float]>() }
  var wholes: [[Float]] = []
  var sent = 0
  var wholesMade = 0
  var coming = tree.slots.indices.compactMap { slot in
    partials[tree.slots[slot].node].map { (slot: slot, value: $0, to: makers[slot]) }
  }
  while !coming.isEmpty {
    let (slot, value, member) = coming.remove(at: random.below(coming.count))
    let target = tree.destination(of: slot, makers, owner: owner)
    if target != member {
      sent += 1
      for _ in 0..<(copies && random.below(3) == 0 ? 2 : 1) {
        coming.append((slot, value, target))
      }
      continue
    }
    let taken = cells[member].take(
      value, at: slot, of: tree, isMade: { makers[$0] == member }
    ) { first, others, isWhole in
      if isWhole { wholesMade += 1 }
      return others.reduce(first) { sum, other in zip(sum, other).map { $0 + $1 } }
    }
    guard let (sum, made) = taken else { continue }
    if tree.slots[made].parent == nil, member == owner {
      wholes.append(sum)
    } else {
      coming.append((made, sum, member))
    }
  }
  #expect(cells.allSatisfy { $0.isEmpty })
  #expect(wholesMade == (tree.slots.count > 1 ? 1 : 0))
  return (wholes, sent)
}

@Suite("The sum of a cell")
struct CellSumTests {
  @Test(
    "is bit-identical to the tree over all ranks, for any assignment and order of arrival",
    arguments: 1...60 as ClosedRange<UInt64>)
  func bitIdentical(seed: UInt64) throws {
    var random = SeededRandom(seed: seed)
    let ranks = 1 + random.below(33)
    let members = 1 + random.below(6)
    let leaves = (0..<ranks).map { _ in
      [Float(random.unit() - 0.5) * Float(1 << random.below(20))]
    }
    let tree = ContributionTree(rankOwners: (0..<ranks).map { _ in random.below(members) })
    var partials: [TreeNode: [Float]] = [:]
    for slot in tree.slots {
      if case .contribution = slot.origin {
        partials[slot.node] = treeSum(Array(leaves[slot.node.ranks(of: ranks)]))
      }
    }
    let owner = random.below(members)
    let makers = tree.slots.indices.map { place in
      if case .contribution(let member) = tree.slots[place].origin { return member }
      return place == tree.slots.count - 1 ? owner : random.below(members)
    }
    let (wholes, _) = sumByMessages(
      partials, tree, makers, owner: owner, members: members, copies: true, &random)
    #expect(wholes.count == 1)
    #expect(wholes.first.map { $0[0].bitPattern } == treeSum(leaves)[0].bitPattern)
  }
}

@Suite("The cells of a vector")
struct VectorGridTests {
  @Test("cover it without gaps, lie within shards, and respect the maximum size")
  func cells() {
    for (count, shards, cellMax) in [
      (0, 8, 10), (5, 8, 10), (1000, 7, 64), (64, 1, 64), (65, 1, 64),
    ] {
      let grid = VectorGrid(count: count, shards: shards, cellMax: cellMax)
      #expect(grid.cells.map(\.count).reduce(0, +) == count)
      #expect(grid.cells.allSatisfy { !$0.isEmpty && $0.count <= cellMax })
      #expect(zip(grid.cells, grid.cells.dropFirst()).allSatisfy { $0.upperBound == $1.lowerBound })
      for shard in 0..<shards {
        let range = shardRange(shard, of: count, shards: shards)
        let cells = grid.cellsOfShard[shard]
        #expect(cells.map { grid.cells[$0].count }.reduce(0, +) == range.count)
        #expect(cells.allSatisfy { grid.shardOfCell[$0] == shard })
        #expect(cells.allSatisfy { range.contains(grid.cells[$0].lowerBound) })
      }
    }
  }
}
