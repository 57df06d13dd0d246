/// Adds up one cell's partial sums as they arrive at a member.
package struct CellSum<Value> {
  private var halves: [Int: Value] = [:]
  private var seen: Set<Int> = []

  package init() {}

  /// No partial sum is waiting for its other half.
  package var isEmpty: Bool { halves.isEmpty }

  /// Takes the sum of a slot and combines it with waiting halves as far up the tree as possible.
  /// Duplicates are dropped.
  ///
  /// - Parameters:
  ///   - isMade: whether this member computes the sum of a slot.
  ///   - add: adds others to a value one after the other; the flag is true for the sum of all
  ///     ranks. Halves may arrive in either order: floating-point addition is commutative.
  /// - Returns: the resulting sum and its slot: the sum of all ranks, or a half of a sum that
  ///   another member computes; nil while the other half is missing.
  package mutating func take(
    _ value: Value, at slot: Int, of tree: ContributionTree, isMade: (Int) -> Bool,
    add: (Value, [Value], Bool) -> Value
  ) -> (value: Value, slot: Int)? {
    guard seen.insert(slot).inserted else { return nil }
    var slot = slot
    var others: [Value] = []
    func sum() -> Value {
      others.isEmpty ? value : add(value, others, tree.slots[slot].parent == nil)
    }
    while let parent = tree.slots[slot].parent, let sibling = tree.slots[slot].sibling,
      isMade(parent)
    {
      guard let other = halves.removeValue(forKey: sibling) else {
        halves[slot] = sum()
        return nil
      }
      others.append(other)
      slot = parent
    }
    return (sum(), slot)
  }
}
