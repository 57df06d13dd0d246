/// The summation tree, pruned where all ranks below a node belong to one member. Each sum has the
/// same two operands (halves), whatever their order of arrival.
package struct ContributionTree: Hashable, Sendable {
  package struct Slot: Hashable, Sendable {
    /// The node whose sum this slot holds.
    package let node: TreeNode
    package let origin: Origin
    /// The slot of the sum that this is a half of, and the slot of the other half; nil for the
    /// root.
    package fileprivate(set) var parent: Int?
    package fileprivate(set) var sibling: Int?
  }

  package enum Origin: Hashable, Sendable {
    /// Computed by one member from its own ranks.
    case contribution(of: Int)
    /// The sum of two slots.
    case sum(Int, Int)
  }

  /// Halves come before their sum; the last slot is the sum of all ranks.
  package private(set) var slots: [Slot] = []
  private var slotOfNode: [TreeNode: Int] = [:]

  /// - Parameter rankOwners: (V), the member of each rank.
  package init(rankOwners: [Int]) {
    _ = add(.root(virtualRanks: rankOwners.count), rankOwners)
  }

  /// Nil if no member sends or adds the sum of this node on its own.
  package func slot(of node: TreeNode) -> Int? { slotOfNode[node] }

  /// - Returns: the slot of the node's sum.
  private mutating func add(_ node: TreeNode, _ owners: [Int]) -> Int {
    let ranks = node.ranks(of: owners.count)
    let owner = owners[ranks.lowerBound]
    let origin: Origin
    if ranks.allSatisfy({ owners[$0] == owner }) {
      origin = .contribution(of: owner)
    } else {
      let (left, right) = node.children(of: owners.count)
      let first = add(left, owners)
      // Without a right child, the sum is that of the left child.
      guard let right else { return first }
      origin = .sum(first, add(right, owners))
    }
    let slot = slots.count
    slots.append(Slot(node: node, origin: origin))
    slotOfNode[node] = slot
    if case .sum(let left, let right) = origin {
      slots[left].parent = slot
      slots[left].sibling = right
      slots[right].parent = slot
      slots[right].sibling = left
    }
    return slot
  }

  // MARK: Which member computes which sum

  /// For each slot, the member that computes its sum if all contributions go straight to `member`.
  package func direct(to member: Int) -> [Int] {
    slots.map { slot in
      if case .contribution(let contributor) = slot.origin { contributor } else { member }
    }
  }

  /// Like `direct`, but members with neighbouring subtrees add these up first wherever that reduces
  /// the number of sums sent.
  ///
  /// - Parameter fewest: see `fewestSent`.
  package func relayed(to member: Int, _ fewest: [[Int]]) -> [Int] {
    var makers = direct(to: member)
    for (place, slot) in slots.enumerated().reversed() {
      guard case .sum = slot.origin, let parent = slot.parent else { continue }
      // A sum made elsewhere must then be sent to `target`, too.
      let target = makers[parent]
      let best = fewest[place].indices.min { fewest[place][$0] < fewest[place][$1] } ?? target
      makers[place] = fewest[place][target] <= fewest[place][best] + 1 ? target : best
    }
    return makers
  }

  /// For each slot and member, the fewest sums that must be sent for the member to have the slot's
  /// sum.
  package func fewestSent(members: Int) -> [[Int]] {
    var fewest: [[Int]] = []
    for slot in slots {
      switch slot.origin {
      case .contribution(let contributor):
        fewest.append((0..<members).map { $0 == contributor ? 0 : 1 })
      case .sum(let left, let right):
        let halves = [fewest[left], fewest[right]]
        let elsewhere = halves.map { ($0.min() ?? 0) + 1 }
        fewest.append(
          (0..<members).map { member in
            min(halves[0][member], elsewhere[0]) + min(halves[1][member], elsewhere[1])
          })
      }
    }
    return fewest
  }

  /// The member that a slot's sum is sent to: the one that computes the parent's sum or, for the
  /// root, the shard's owner.
  package func destination(of slot: Int, _ makers: [Int], owner: Int) -> Int {
    slots[slot].parent.map { makers[$0] } ?? owner
  }

  /// Sender and receiver of each sum that is sent.
  package func sent(_ makers: [Int], owner: Int) -> [(from: Int, to: Int)] {
    slots.indices.compactMap { slot in
      let target = destination(of: slot, makers, owner: owner)
      return makers[slot] == target ? nil : (makers[slot], target)
    }
  }
}
