import TestSupport
import Testing

@testable import ComdMessages
@testable import ComdWorkerCore

@Suite("The data that a member receives for a step")
struct MemberMachineTests {
  private let grid = VectorGrid(count: 4, shards: 1, cellMax: 2)

  private func member(_ gradientFormat: FloatFormat, step: Int = 0) -> ExchangeStateMachine<Int> {
    ExchangeStateMachine(
      grid: grid, rollbackGeneration: 0, gradientFormat: gradientFormat, step: step
    ) { first, others, _ in
      others.reduce(first, +)
    }
  }

  /// Alice keeps all shards; Bob computes the second rank.
  private func plan(_ step: Int, ranks: [Int] = [0, 1]) -> StepPlan {
    StepPlan(
      training: .pretraining, attempt: UInt64(step + 1), step: step,
      members: [alice, bob].map { StepMember(worker: $0, endpoint: "", publicKey: "") },
      rankOwners: ranks, shards: [ShardReplicas([0])], base: step == 0 ? .beginning : nil)
  }

  private func isAsk(_ action: ExchangeStateMachine<Int>.Action) -> Bool {
    if case .ask(.weights, shard: 0, _, of: 0) = action { true } else { false }
  }

  private func added(_ actions: [ExchangeStateMachine<Int>.Action]) -> [Int] {
    actions.compactMap { if case .add(let cell, _) = $0 { cell } else { nil } }
  }

  private func written(_ actions: [ExchangeStateMachine<Int>.Action]) -> [Int] {
    actions.compactMap { if case .write(.weights, let cell, _) = $0 { cell } else { nil } }
  }

  private func votes(_ actions: [ExchangeStateMachine<Int>.Action]) -> Bool {
    actions.contains { if case .vote = $0 { true } else { false } }
  }

  private func computes(_ actions: [ExchangeStateMachine<Int>.Action]) -> Bool {
    actions.contains { if case .compute = $0 { true } else { false } }
  }

  @Test("is the weight update in bf16, and the full weights in f32")
  func sent() {
    for gradientFormat in FloatFormat.allCases {
      let replica = member(gradientFormat)
      _ = replica.open(plan(0), me: alice)
      _ = replica.loaded(shard: 0)
      for rank in 0..<2 {
        for cell in grid.cells.indices {
          _ = replica.received(
            .partial(TreeNode(rank: rank)), cell: cell, 1,
            ranks: [RankStatistics(rank: rank, lossSum: 1, tokens: 1)], from: [alice, bob][rank])
        }
      }
      _ = replica.computed(
        TreeNode(rank: 0), ranks: [RankStatistics(rank: 0, lossSum: 1, tokens: 1)]
      ) { _ in 1 }
      let cells = replica.commit(step: 0, attempt: 1)
      #expect(cells == [0, 1])
      let changes = gradientFormat == .f32 ? [:] : [0: 10, 1: 11]
      let sent = replica.updated(cells, changes: changes).compactMap { action -> String? in
        guard case .send(let what, let cell, let value, [1]) = action else { return nil }
        return "\(what) \(cell) \(value ?? -1)"
      }
      #expect(
        sent
          == (gradientFormat == .f32
            ? [
              "state(ComdMessages.StatePart.weights, step: 1) 0 -1",
              "state(ComdMessages.StatePart.weights, step: 1) 1 -1",
            ]
            : ["change(step: 1) 0 10", "change(step: 1) 1 11"]))
    }
  }

  @Test("is not applied if the member was excluded from the committed attempt")
  func voidSums() {
    for attempt: UInt64 in [1, 2] {
      let replica = member(.f32)
      _ = replica.open(plan(0), me: alice)
      _ = replica.loaded(shard: 0)
      let ranks = (0..<2).map { RankStatistics(rank: $0, lossSum: 1, tokens: 1) }
      for cell in grid.cells.indices {
        _ = replica.received(
          .partial(TreeNode(rank: 1)), cell: cell, 1, ranks: [ranks[1]], from: bob)
      }
      #expect(votes(replica.computed(TreeNode(rank: 0), ranks: [ranks[0]]) { _ in 1 }))
      #expect(replica.progress.summed?.attempt == 1)
      // This member was never notified of the second attempt.
      let cells = replica.commit(step: 0, attempt: attempt)
      #expect(cells == (attempt == 1 ? [0, 1] : []))
      _ = replica.updated(cells) + replica.settled()
      #expect(replica.isWhole == (attempt == 1))
    }
  }

  @Test("is voted for when the weights arrive last; missing inputs are reported until then")
  func weightsLast() {
    let machine = member(.f32)
    _ = machine.open(plan(0), me: bob)
    _ = machine.commit(step: 0, attempt: 1)
    _ = machine.settled()
    // Bob computes no ranks and becomes a replica of the shard.
    var next = plan(1, ranks: [0, 0])
    next.shards = [ShardReplicas([0], joining: 1)]
    _ = machine.open(next, me: bob)
    let waits = "pretraining step 1, attempt 2: waiting for weights of 2 cells"
    #expect(machine.missingInputs == waits + "; moments of 2 cells; sums of 2 cells; ranks 0, 1")
    let ranks = (0..<2).map { RankStatistics(rank: $0, lossSum: 1, tokens: 1) }
    for cell in grid.cells.indices {
      for part in [StatePart.moment(0), .moment(1)] {
        _ = machine.received(.state(part, step: 1), cell: cell, 1, ranks: [], from: alice)
      }
      _ = machine.received(.sum, cell: cell, 3, ranks: ranks, from: alice)
    }
    #expect(machine.missingInputs == waits)
    let first = machine.received(.state(.weights, step: 1), cell: 0, 5, ranks: [], from: alice)
    #expect(!votes(first))
    let second = machine.received(.state(.weights, step: 1), cell: 1, 5, ranks: [], from: alice)
    #expect(votes(second))
    #expect(machine.missingInputs == nil)
  }

  @Test("is accepted only from the shard's owner, whatever others send")
  func owners() {
    let machine = member(.f32)
    _ = machine.open(plan(0), me: bob)
    _ = machine.commit(step: 0, attempt: 1)
    _ = machine.settled()
    for version in [1, 1 << 40] {
      let what = PeerCell.state(.weights, step: version)
      #expect(written(machine.received(what, cell: 0, 9, ranks: [], from: carol)).isEmpty)
    }
    let what = PeerCell.state(.weights, step: 1)
    #expect(written(machine.received(what, cell: 0, 5, ranks: [], from: alice)) == [0])
  }

  @Test("as an update is added once, and only to the previous step's weights")
  func change() {
    let machine = member(.bf16)
    _ = machine.open(plan(0), me: bob)
    // The update arrives before the commit message.
    #expect(added(machine.received(.change(step: 1), cell: 0, 5, ranks: [], from: alice)).isEmpty)
    #expect(machine.commit(step: 0, attempt: 1).isEmpty)
    #expect(added(machine.settled()) == [0])
    #expect(added(machine.received(.change(step: 1), cell: 0, 5, ranks: [], from: alice)).isEmpty)
    var last = machine.open(plan(1), me: bob)
    #expect(!last.contains(where: isAsk) && !computes(last))
    last = machine.received(.change(step: 1), cell: 1, 5, ranks: [], from: alice)
    #expect(added(last) == [1] && computes(last) && machine.isWhole)
    // An update that skips a step does not apply to the member's weights.
    let other = member(.bf16)
    _ = other.open(plan(0), me: bob)
    _ = other.open(plan(2), me: bob)
    #expect(added(other.received(.change(step: 2), cell: 0, 5, ranks: [], from: alice)).isEmpty)
    // There are no updates in f32.
    let plain = member(.f32)
    _ = plain.open(plan(0), me: bob)
    _ = plain.commit(step: 0, attempt: 1)
    _ = plain.settled()
    #expect(added(plain.received(.change(step: 1), cell: 0, 5, ranks: [], from: alice)).isEmpty)
  }

  @Test("is requested by a member whose weights do not match the update, with or without ranks")
  func asks() {
    for gradientFormat in FloatFormat.allCases {
      let machine = member(gradientFormat)
      // Alice has all ranks.
      let asked = machine.open(plan(3, ranks: [0, 0]), me: bob).contains(where: isAsk)
      #expect(asked == (gradientFormat == .bf16))
    }
    // The next update applies to weights that arrive after the commit.
    let machine = member(.bf16)
    _ = machine.open(plan(3, ranks: [0, 0]), me: bob)
    _ = machine.commit(step: 3, attempt: 4)
    _ = machine.settled()
    let state = PeerCell.state(.weights, step: 3)
    #expect(written(machine.received(state, cell: 0, 7, ranks: [], from: alice)) == [0])
    #expect(!machine.isWhole)
    #expect(added(machine.received(.change(step: 4), cell: 0, 1, ranks: [], from: alice)) == [0])
    #expect(written(machine.received(state, cell: 0, 7, ranks: [], from: alice)).isEmpty)
  }

  @Test("that arrives before the commit is buffered, the newest for each cell")
  func lagging() {
    for gradientFormat in FloatFormat.allCases {
      let machine = member(gradientFormat)
      _ = machine.open(plan(0, ranks: [0, 0]), me: bob)
      for step in [2, 1] {
        let state = PeerCell.state(.weights, step: step)
        #expect(machine.received(state, cell: 0, step, ranks: [], from: alice).isEmpty)
      }
      _ = machine.commit(step: 0, attempt: 1)
      #expect(written(machine.settled()).isEmpty)
      _ = machine.commit(step: 1, attempt: 2)
      #expect(written(machine.settled()) == [0])
    }
  }
}
