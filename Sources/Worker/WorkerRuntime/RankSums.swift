import ComdKernels
import ComdMessages
import Foundation

/// The gradient sums that this member computes in one step, and the vectors that hold them.
struct RankSums {
  struct Sum {
    var values: FloatBuffer
    var ranks: [RankStatistics]
  }

  /// Sums that were finished in this step, also in earlier attempts. They must not be changed, as
  /// they may still be being sent.
  private(set) var known: [TreeNode: Sum] = [:]
  /// Sums of complete subtrees from the stack of an aborted attempt. They were never sent, so they
  /// may be changed.
  private var begun: [TreeNode: Sum] = [:]
  private var stack: [Sum] = []
  /// Unused vectors, kept for reuse.
  private(set) var free: [FloatBuffer] = []
  /// Checksums of the gradients that were computed in this step, by rank.
  private(set) var checks: [Int: UInt64] = [:]
  /// Number of elements in a vector.
  private let count: Int
  private let gradientFormat: FloatFormat

  init(count: Int, _ gradientFormat: FloatFormat) {
    self.count = count
    self.gradientFormat = gradientFormat
  }

  /// Nodes whose sums need not be computed.
  var nodes: Set<TreeNode> { Set(known.keys).union(begun.keys) }

  /// Allocates vectors in advance, so that the operating system clears their memory while other
  /// members compute.
  mutating func reserve(_ vectors: Int) {
    let new = (free.count..<max(free.count, vectors)).map { _ in FloatBuffer(zeros: count) }
    if new.isEmpty { return }
    free += new
    Thread.detachNewThread { for vector in new.reversed() { vector.prefault() } }
  }

  private mutating func borrow() -> FloatBuffer { free.popLast() ?? FloatBuffer(zeros: count) }

  mutating func recall(_ node: TreeNode) {
    if let sum = begun.removeValue(forKey: node) ?? known[node] { stack.append(sum) }
  }

  /// Prepares to add the next rank's gradient and the last `additions` sums of the stack, in the
  /// order of the tree.
  mutating func begin(additions: Int) -> GradientSum {
    var sum: GradientSum
    var additions = additions
    if additions > 0, let left = stack.last, !isKnown(left.values) {
      stack.removeLast()
      sum = GradientSum(into: left.values, ranksBefore: left.ranks, gradientFormat)
      additions -= 1
    } else {
      sum = GradientSum(gradient: borrow(), gradientFormat)
    }
    for _ in 0..<additions {
      let left = stack.removeLast()
      sum.ranksBefore = left.ranks + sum.ranksBefore
      if isKnown(left.values) {
        sum.additions.append(GradientSum.Addition(into: sum.result, from: left.values))
      } else {
        sum.additions.append(GradientSum.Addition(into: left.values, from: sum.result))
        free.append(sum.result)
        sum.result = left.values
      }
    }
    return sum
  }

  /// - Parameter check: the sum of the checksums that `finish` returned for the rank's gradient.
  mutating func push(_ sum: GradientSum, _ rank: RankStatistics, check: UInt64) {
    // NaN bit patterns may differ between machines.
    checks[rank.rank] =
      rank.lossSum.isFinite
      ? check ^ rank.lossSum.bitPattern &+ UInt64(bitPattern: rank.tokens) : 1
    stack.append(Sum(values: sum.result, ranks: sum.ranksBefore + [rank]))
  }

  /// Replaces the last two sums of the stack by their sum.
  mutating func add(on compute: Compute) {
    let right = stack.removeLast()
    let left = stack.removeLast()
    let target: FloatBuffer
    let other: FloatBuffer
    if !isKnown(left.values) {
      target = left.values
      other = right.values
      if !isKnown(right.values) { free.append(right.values) }
    } else if !isKnown(right.values) {
      target = right.values
      other = left.values
    } else {
      target = borrow()
      other = right.values
      target.copy(from: left.values)
    }
    gradientFormat.add(into: target, other, on: compute)
    stack.append(Sum(values: target, ranks: left.ranks + right.ranks))
  }

  /// Takes the finished sum of `node` from the stack.
  mutating func finish(_ node: TreeNode) -> Sum {
    let sum = stack.removeLast()
    known[node] = sum
    return sum
  }

  /// The attempt was aborted: keeps its unfinished sums for the next one.
  mutating func keepForRetry(virtualRanks: Int) {
    for sum in stack where !isKnown(sum.values) {
      guard let first = sum.ranks.first?.rank else { continue }
      var node = TreeNode(rank: first)
      while node.ranks(of: virtualRanks).count < sum.ranks.count {
        node = TreeNode(level: node.level + 1, index: node.index / 2)
      }
      begun[node] = sum
    }
    stack = []
  }

  /// Frees unfinished sums of an earlier attempt that this program does not use.
  mutating func keepBegun(for program: some Sequence<ReductionInstruction>) {
    let wanted = program.compactMap { if case .recall(let node) = $0 { node } else { nil } }
    for node in Set(begun.keys).subtracting(wanted) {
      if let sum = begun.removeValue(forKey: node) { free.append(sum.values) }
    }
  }

  /// Discards all unfinished sums.
  mutating func abandon() {
    free += (stack + begun.values).map(\.values).filter { !isKnown($0) }
    stack = []
    begun = [:]
  }

  /// The step is over: frees its vectors for reuse.
  mutating func recycle() {
    abandon()
    free += known.values.map(\.values)
    known = [:]
    checks = [:]
  }

  private func isKnown(_ values: FloatBuffer) -> Bool {
    known.values.contains { $0.values === values }
  }
}

/// A sum that is finished part by part, while its last gradient is being computed.
struct GradientSum {
  struct Addition {
    var into: FloatBuffer
    var from: FloatBuffer
  }
  /// Where to write that gradient. Nil if it needs no vector of its own, because each part is added
  /// to `begun` as soon as it is finished.
  let gradient: FloatBuffer?
  private let begun: FloatBuffer
  let gradientFormat: FloatFormat
  /// The vector that will hold the sum.
  var result: FloatBuffer
  var additions: [Addition] = []
  var ranksBefore: [RankStatistics] = []

  init(gradient: FloatBuffer, _ gradientFormat: FloatFormat) {
    self.gradient = gradient
    begun = gradient
    result = gradient
    self.gradientFormat = gradientFormat
  }

  init(into begun: FloatBuffer, ranksBefore: [RankStatistics], _ gradientFormat: FloatFormat) {
    gradient = nil
    self.begun = begun
    result = begun
    self.ranksBefore = ranksBefore
    self.gradientFormat = gradientFormat
  }

  /// Adds up a range in which the gradient is finished.
  /// - Parameter part: the gradient's values in this range; a part of `gradient` if that is not
  ///   nil.
  /// - Returns: a checksum of these values and their position.
  func finish(_ range: Range<Int>, _ part: FloatBuffer, on compute: Compute) -> UInt64 {
    gradientFormat.round(part, on: compute)
    var checksum = Checksum()
    checksum.take(part)
    if gradient == nil { gradientFormat.add(into: begun[range], part, on: compute) }
    for addition in additions {
      gradientFormat.add(into: addition.into[range], addition.from[range], on: compute)
    }
    return checksum.value &* UInt64(2 * range.lowerBound + 1)
  }
}

/// Finds the cells of a vector that are complete as ranges of it are finished.
struct FinishedCells {
  private let grid: VectorGrid
  /// Number of unfinished elements in each cell.
  private var missing: [Int]

  init(_ grid: VectorGrid) {
    self.grid = grid
    missing = grid.cells.map(\.count)
  }

  /// - Parameter range: must not overlap with earlier ones.
  /// - Returns: cells that this range completes.
  mutating func take(_ range: Range<Int>) -> [Int] {
    let first = grid.cells.indices.partitioningIndex {
      grid.cells[$0].upperBound > range.lowerBound
    }
    var finished: [Int] = []
    for cell in first..<grid.cells.count {
      let common = grid.cells[cell].clamped(to: range)
      if common.isEmpty { break }
      missing[cell] -= common.count
      if missing[cell] == 0 { finished.append(cell) }
    }
    return finished
  }
}
