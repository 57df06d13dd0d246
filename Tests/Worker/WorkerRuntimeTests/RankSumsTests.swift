import ComdKernels
import ComdMessages
import Testing

@testable import ComdWorkerRuntime

@Suite("The sums of a member's ranks")
struct RankSumsTests {
  private let count = 500

  private func leaf(_ rank: Int) -> [Float] {
    var random = SeededRandom(seed: UInt64(rank), "leaf")
    return (0..<count).map { _ in Float(random.unit() - 0.5) * Float(1 << random.below(30)) }
  }

  /// Runs a member's program as the worker does and returns its sums; gradients arrive in parts.
  private func run(
    _ program: some Collection<ReductionInstruction>, _ sums: inout RankSums, parts: Int,
    _ compute: Compute
  ) -> [TreeNode: RankSums.Sum] {
    var found: [TreeNode: RankSums.Sum] = [:]
    var rest = Array(program)[...]
    while let instruction = rest.popFirst() {
      switch instruction {
      case .push(let rank):
        let additions = rest.prefix { $0 == .add }.count
        rest = rest.dropFirst(additions)
        let sum = sums.begin(additions: additions)
        let values = leaf(rank)
        var check: UInt64 = 0
        for part in 0..<parts {
          let range = shardRange(part, of: count, shards: parts)
          let made = sum.gradient?[range] ?? FloatBuffer(zeros: range.count)
          made.copy(from: Array(values[range]))
          check &+= sum.finish(range, made, on: compute)
        }
        sums.push(sum, RankStatistics(rank: rank, lossSum: Double(rank), tokens: 1), check: check)
      case .recall(let node): sums.recall(node)
      case .add: sums.add(on: compute)
      case .emit(let node): found[node] = sums.finish(node)
      }
    }
    return found
  }

  @Test(
    "are bit-identical to the tree's, whichever sums are reused from earlier attempts",
    arguments: 1...40 as ClosedRange<UInt64>, FloatFormat.allCases)
  func bits(seed: UInt64, gradientFormat: FloatFormat) throws {
    let compute = try Compute(threads: 1)
    var random = SeededRandom(seed: seed, "sums")
    let ranks = 1 + random.below(16)
    var sums = RankSums(count: count, gradientFormat)
    // Attempts at one step, each with different owners; this member's index is 0.
    for _ in 0..<3 {
      let owners = (0..<ranks).map { _ in random.below(2) }
      let plan = ReductionPlan(rankOwners: owners, shardOwners: [0], members: 2)
      // An attempt that is aborted before its sums are finished, again with different owners.
      let void = ReductionPlan(
        rankOwners: (0..<ranks).map { _ in random.below(2) }, shardOwners: [0], members: 2
      ).localProgram(member: 0, known: sums.nodes)
      sums.keepBegun(for: void)
      _ = run(void.dropLast(random.below(1 + void.count)), &sums, parts: 2, compute)
      sums.keepForRetry(virtualRanks: ranks)
      let program = plan.localProgram(member: 0, known: sums.nodes)
      sums.keepBegun(for: program)
      let before = sums.known.mapValues(\.values.array)
      let found = run(program, &sums, parts: 1 + random.below(5), compute)
      for node in plan.contributions[0] {
        let leaves = node.ranks(of: ranks)
        let expected = treeSum(leaves.map(leaf), gradientFormat)
        let sum = try #require(found[node])
        #expect(sum.values.array.map(\.bitPattern) == expected.map(\.bitPattern))
        #expect(sum.ranks.map(\.rank) == Array(leaves))
      }
      // Sums that may still be in flight were not overwritten.
      for (node, values) in before { #expect(sums.known[node]?.values.array == values) }
    }
    // The next step uses the vectors again.
    sums.recycle()
    #expect(sums.known.isEmpty)
    let plan = ReductionPlan(
      rankOwners: Array(repeating: 0, count: ranks), shardOwners: [0], members: 1)
    let found = run(plan.localProgram(member: 0), &sums, parts: 3, compute)
    #expect(
      found[.root(virtualRanks: ranks)]?.values.array
        == treeSum((0..<ranks).map(leaf), gradientFormat))
  }

  @Test("have a checksum of each rank's gradient, whatever it is added to")
  func checks() throws {
    let compute = try Compute(threads: 1)
    func checks(owners: [Int]) -> [Int: UInt64] {
      var sums = RankSums(count: count, .f32)
      let plan = ReductionPlan(rankOwners: owners, shardOwners: [0], members: 2)
      _ = run(plan.localProgram(member: 0), &sums, parts: 3, compute)
      return sums.checks
    }
    let all = checks(owners: [0, 0, 0, 0])
    #expect(Set(all.values).count == 4)
    #expect(checks(owners: [1, 0, 1, 0]) == all.filter { $0.key % 2 == 1 })
  }

  @Test(
    "use as many vectors as forecast: none for a gradient that is added immediately",
    arguments: 1...20 as ClosedRange<UInt64>)
  func vectors(seed: UInt64) throws {
    let compute = try Compute(threads: 1)
    var random = SeededRandom(seed: seed, "vectors")
    let ranks = 1 + random.below(20)
    let members = 1 + random.below(3)
    let plan = ReductionPlan(virtualRanks: ranks, evenlyOver: members)
    let taken = (0..<members).map { member in
      var sums = RankSums(count: count, .f32)
      _ = run(plan.localProgram(member: member), &sums, parts: 2, compute)
      sums.recycle()
      return sums.free.count
    }
    #expect(taken.max() == plan.vectorsMax)
    #expect(ReductionPlan(virtualRanks: 8, evenlyOver: 4).vectorsMax == 1)
    #expect(ReductionPlan(virtualRanks: 8, evenlyOver: 1).vectorsMax == 3)
  }

  @Test("resume from an aborted attempt, reusing its vectors")
  func keepForRetry() throws {
    let compute = try Compute(threads: 1)
    var sums = RankSums(count: count, .f32)
    let all = ReductionPlan(
      rankOwners: Array(repeating: 0, count: 8), shardOwners: [0], members: 1)
    let program = all.localProgram(member: 0)
    // Six ranks of eight: the sums of four and of two.
    _ = run(program.prefix { $0 != .push(rank: 6) }, &sums, parts: 1, compute)
    sums.keepForRetry(virtualRanks: 8)
    let (four, two) = (TreeNode(level: 2, index: 0), TreeNode(level: 1, index: 2))
    #expect(sums.nodes == [four, two] && sums.known.isEmpty)
    let rest = all.localProgram(member: 0, known: sums.nodes)
    #expect(
      rest == [
        .recall(four), .recall(two), .push(rank: 6), .push(rank: 7), .add, .add, .add,
        .emit(TreeNode(level: 3, index: 0)),
      ])
    let found = run(rest, &sums, parts: 3, compute)
    #expect(found.values.first?.values.array == treeSum((0..<8).map(leaf), .f32))
    #expect(sums.nodes == [TreeNode(level: 3, index: 0)])
    // The vectors of sums that are no longer needed are freed.
    sums.recycle()
    _ = run(program.prefix { $0 != .push(rank: 6) }, &sums, parts: 1, compute)
    sums.keepForRetry(virtualRanks: 8)
    sums.keepBegun(for: [.recall(two), .push(rank: 6)])
    #expect(sums.nodes == [two])
  }

  @Test("are timed as if all ranks had been computed anew")
  func times() {
    var times = RankTimes()
    times.ranks = 4
    #expect(times.ofAll == .zero)
    times.took(.seconds(3))
    #expect(times.ofAll == .seconds(12))
    times.took(.seconds(1))
    #expect(times.ofAll == .seconds(8))
  }

  @Test("that are abandoned leave the finished sums unchanged")
  func abandoned() throws {
    let compute = try Compute(threads: 1)
    var sums = RankSums(count: count, .f32)
    let node = TreeNode(rank: 0)
    _ = run([.push(rank: 0), .emit(node)], &sums, parts: 1, compute)
    _ = run([.recall(node), .push(rank: 1)], &sums, parts: 1, compute)
    sums.abandon()
    let pair = TreeNode(level: 1, index: 0)
    let found = run(
      [.recall(node), .push(rank: 1), .add, .emit(pair)], &sums, parts: 2, compute)
    #expect(found[pair]?.values.array == treeSum([leaf(0), leaf(1)], .f32))
    #expect(sums.known[node]?.values.array == leaf(0))
  }
}

@Suite("The finished cells of a vector")
struct FinishedCellsTests {
  @Test("are each reported once, when complete", arguments: 1...30 as ClosedRange<UInt64>)
  func once(seed: UInt64) {
    var random = SeededRandom(seed: seed, "cells")
    let grid = VectorGrid(count: 1 + random.below(900), shards: 8, cellMax: 1 + random.below(60))
    let parts = 1 + random.below(20)
    var cells = FinishedCells(grid)
    var known = Array(repeating: false, count: grid.count)
    var told: Set<Int> = []
    for part in random.shuffled(Array(0..<parts)).dropLast(random.below(3)) {
      let range = shardRange(part, of: grid.count, shards: parts)
      for place in range { known[place] = true }
      for cell in cells.take(range) {
        #expect(told.insert(cell).inserted && grid.cells[cell].allSatisfy { known[$0] })
      }
      #expect(told == Set(grid.cells.indices.filter { grid.cells[$0].allSatisfy { known[$0] } }))
    }
  }
}
