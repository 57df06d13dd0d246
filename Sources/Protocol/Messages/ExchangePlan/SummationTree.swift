/// The fixed binary tree over the virtual ranks along which gradients are summed.
///
/// Leaves are the ranks `0..<V`; at each level neighbors `2i` and `2i + 1` are added, and a node
/// without a right child equals its left child. The tree depends on `V` alone, and floating-point
/// addition is commutative, so the sum is bit-identical however the ranks are distributed over
/// workers.
///
/// - Source: the fixed virtual workers of Li et al., "EasyScale", SC'22.
public struct TreeNode: Hashable, Comparable, Sendable, CustomStringConvertible {
  /// 0 for a leaf.
  public var level: Int
  /// From 0 within the level.
  public var index: Int

  public init(level: Int, index: Int) {
    self.level = level
    self.index = index
  }

  /// The leaf of a rank.
  public init(rank: Int) { self.init(level: 0, index: rank) }

  /// The node that holds the sum over all `virtualRanks`.
  public static func root(virtualRanks: Int) -> TreeNode {
    precondition(virtualRanks > 0, "at least 1 virtual rank expected, \(virtualRanks) given")
    var level = 0
    while 1 << level < virtualRanks { level += 1 }
    return TreeNode(level: level, index: 0)
  }

  /// The ranks below this node.
  public func ranks(of virtualRanks: Int) -> Range<Int> {
    let first = min(index << level, virtualRanks)
    return first..<min((index + 1) << level, virtualRanks)
  }

  /// Left and right child; the last node of a level may have no right child.
  func children(of virtualRanks: Int) -> (left: TreeNode, right: TreeNode?) {
    let left = TreeNode(level: level - 1, index: 2 * index)
    let right = TreeNode(level: level - 1, index: 2 * index + 1)
    return (left, right.ranks(of: virtualRanks).isEmpty ? nil : right)
  }

  public static func < (a: TreeNode, b: TreeNode) -> Bool {
    a.level == b.level ? a.index < b.index : a.level < b.level
  }

  public var description: String { "node \(level).\(index)" }
}

/// Sums one number for each leaf over the tree.
public func treeSum(_ leaves: [Double]) -> Double {
  precondition(!leaves.isEmpty, "at least 1 number expected")
  var level = leaves
  while level.count > 1 {
    level = stride(from: 0, to: level.count, by: 2).map { (left: Int) -> Double in
      let right = left + 1
      return right < level.count ? level[left] + level[right] : level[left]
    }
  }
  return level[0]
}
