import ComdKernels
import ComdMessages
import ComdWire
import Logging
import Testing

@testable import ComdWorkerRuntime

/// A member of an all-reduce, with its own mesh.
private final class Party: Sendable {
  let keys: CurveKeyPair
  let list = AllowList()
  let fence = AttemptFence()
  let mesh: Mesh
  let exchange: GradientExchange
  let id: WorkerID
  private let events: AsyncStream<ExchangeEvent>

  /// - Parameter sumsOnly: only reduces gradients, and keeps no moments.
  init(_ number: Int, sumsOnly: Bool = true) throws {
    id = WorkerID(name: "w\(number)", incarnation: 1)
    keys = try CurveKeyPair.generate()
    mesh = try Mesh(endpoint: "tcp://127.0.0.1:*", security: .sealed(keys, list))
    let (events, feed) = AsyncStream<ExchangeEvent>.makeStream()
    self.events = events
    exchange = try GradientExchange(
      me: id, mesh: mesh, coordinator: { "" }, fence: fence, sumsOnly: sumsOnly,
      log: Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })
    ) { feed.yield($0) }
    exchange.start()
  }

  var member: StepMember {
    StepMember(worker: id, endpoint: mesh.endpoint, publicKey: keys.publicKey)
  }

  /// Opens the step, then computes and sends this member's sums; `leaves` are the ranks' vectors.
  func contribute(
    _ plan: StepPlan, _ leaves: [[Float]], _ gradientFormat: FloatFormat = .f32,
    weights: FloatBuffer? = nil
  ) async throws {
    let place = try #require(plan.members.firstIndex { $0.worker == id })
    let weights = weights ?? FloatBuffer(zeros: leaves[0].count)
    await exchange.begin(
      plan.training, weights, rollbackGeneration: 0, gradientFormat: gradientFormat,
      step: plan.step
    )
    try await exchange.open(plan)
    let reduction = ReductionPlan(
      rankOwners: plan.rankOwners, shardOwners: [0], members: plan.members.count)
    for node in reduction.contributions[place] {
      let ranks = node.ranks(of: leaves.count)
      await exchange.computed(
        node, FloatBuffer(treeSum(Array(leaves[ranks]), gradientFormat)),
        ranks: ranks.map { RankStatistics(rank: $0, lossSum: 0.1, tokens: Int64($0 + 1)) },
        attempt: plan.attempt)
    }
  }

  func vote() async -> StepVote? {
    for await event in events {
      switch event {
      case .vote(let vote): return vote
      case .load(let shard, let plan): await load(shard, plan)
      default: continue
      }
    }
    return nil
  }

  /// Serves `count` requests to load a shard.
  func load(_ count: Int) async throws {
    var left = count
    for await event in events {
      guard case .load(let shard, let plan) = event else { continue }
      await load(shard, plan)
      left -= 1
      if left == 0 { return }
    }
  }

  /// The moments of the step's base are zeros.
  private func load(_ shard: Int, _ plan: StepPlan) async {
    let count = await exchange.grid?.range(ofShard: shard).count ?? 0
    await exchange.loaded(
      shard: shard, ReplicaState(zeros: count, .f32), attempt: plan.attempt)
  }

  func sum() async -> [Float] {
    var values: [Float] = []
    for cell in await exchange.grid?.cells.indices ?? 0..<0 {
      values += await exchange.sum(of: cell)?.array ?? []
    }
    return values
  }
}

@Suite("Summing a step's gradients", .timeLimit(.minutes(20)))
struct StepExchangeTests {
  /// A gradient per virtual rank, with magnitudes so different that the order of additions matters.
  static func leaves(_ ranks: Int, count: Int, random: inout SeededRandom) -> [[Float]] {
    (0..<ranks).map { _ in
      (0..<count).map { _ in Float(random.unit() - 0.5) * Float(1 << random.below(20)) }
    }
  }

  private static func plan(
    _ parties: [Party], attempt: UInt64, ranks: Int, random: inout SeededRandom
  ) -> StepPlan {
    let all = Array(parties.indices)
    return StepPlan(
      training: .pretraining, attempt: attempt, step: 3, members: parties.map(\.member),
      rankOwners: (0..<ranks).map { _ in random.below(parties.count) },
      shards: (0..<8).map { _ in ShardReplicas(random.shuffled(all)) }, base: .beginning)
  }

  @Test(
    "gives every replica a result bit-identical to a single worker's, for any ownership",
    arguments: 1...8 as ClosedRange<UInt64>, FloatFormat.allCases)
  func bitIdentical(seed: UInt64, gradientFormat: FloatFormat) async throws {
    var random = SeededRandom(seed: seed)
    let parties = try (0..<1 + random.below(4)).map { try Party($0) }
    for party in parties {
      for other in parties {
        party.list.allow(publicKey: other.keys.publicKey, name: other.id.name)
      }
    }
    for attempt in 1...3 as ClosedRange<UInt64> {
      let ranks = 1 + random.below(17)
      let leaves = Self.leaves(ranks, count: 1 + random.below(400), random: &random)
      let plan = Self.plan(parties, attempt: attempt, ranks: ranks, random: &random)
      let expected = treeSum(leaves, gradientFormat).map(\.bitPattern)
      // Start one by one, so that messages reach members that have not opened the step yet.
      for party in random.shuffled(parties) {
        try await party.contribute(plan, leaves, gradientFormat)
      }
      var said: Set<[ShardSum]> = []
      for party in parties {
        let vote = try #require(await party.vote())
        #expect(vote.attempt == attempt && vote.tokens == Int64(ranks * (ranks + 1) / 2))
        #expect(await party.sum().map(\.bitPattern) == expected)
        said.insert(vote.sums)
      }
      #expect(said.count == 1)
    }
    for party in parties { await party.mesh.close() }
  }

  @Test("ignores messages of an aborted step")
  func anotherAttempt() async throws {
    var random = SeededRandom(seed: 1)
    let parties = try (0..<2).map { try Party($0) }
    for party in parties {
      for other in parties {
        party.list.allow(publicKey: other.keys.publicKey, name: other.id.name)
      }
    }
    let wrong = Self.leaves(2, count: 40, random: &random)
    let right = Self.leaves(2, count: 40, random: &random)
    var plan = Self.plan(parties, attempt: 1, ranks: 2, random: &random)
    plan.rankOwners = [0, 1]
    // The second member only opens the second attempt.
    try await parties[0].contribute(plan, wrong)
    plan.attempt = 2
    parties[1].fence.advance(to: plan.training, attempt: plan.attempt)
    try await parties[1].contribute(plan, right)
    try await parties[0].contribute(plan, right)
    for party in parties {
      #expect(await party.vote()?.attempt == 2)
      #expect(await party.sum() == treeSum(right, .f32))
      await party.mesh.close()
    }
  }
}

@Suite("A member's checkpoint snapshot", .timeLimit(.minutes(20)))
struct MemberCheckpointTests {
  private let party: Party
  private let weights = FloatBuffer([Float](repeating: 1, count: 40))
  private let shards = Array(0..<8)
  private var plan: StepPlan

  init() throws {
    party = try Party(0, sumsOnly: false)
    plan = StepPlan(
      training: .pretraining, attempt: 1, step: 3, members: [party.member], rankOwners: [0],
      shards: shards.map { _ in ShardReplicas([0]) }, base: .beginning)
  }

  /// The values of a shard's weights and moments.
  private func kept(_ shard: Int, step: Int) async -> [Set<Float>]? {
    let copy = await party.exchange.copy(shard: shard, of: .pretraining, step: step)
    return copy.map {
      [$0.weights, $0.moments].map { bytes in
        Set(bytes.withUnsafeBytes { Array($0.bindMemory(to: Float.self)) })
      }
    }
  }

  private func commit() async throws -> [CellUpdate] {
    try await party.contribute(plan, [[Float](repeating: 5, count: 40)], weights: weights)
    _ = try #require(await party.vote())
    await party.exchange.keep(shards)
    let updates = await party.exchange.commit(step: plan.step, attempt: plan.attempt)
    for update in updates {
      weights[update.range].fill(7)
      update.state.moments[0].fill(9)
      update.state.moments[1].fill(9)
    }
    #expect(Set(updates.flatMap { $0.range }).count == 40)
    return updates
  }

  @Test("is the state before a step that was committed since")
  func commits() async throws {
    _ = try await commit()
    for shard in shards { #expect(await kept(shard, step: 3) == [[1], [0]]) }
    #expect(await kept(0, step: 3) == nil)
    #expect(await kept(0, step: 4) == nil)
    await party.mesh.close()
  }

  @Test("survives when the member misses steps and gets a newer state or hands shards over")
  func misses() async throws {
    let updates = try await commit()
    await party.exchange.updated(updates.map(\.cell), changes: [:])
    await party.exchange.settled()
    await party.exchange.keep(shards)
    let other = try Party(1)
    for (one, another) in [(party, other), (other, party)] {
      one.list.allow(publicKey: another.keys.publicKey, name: another.id.name)
    }
    var next = plan
    next.attempt = 2
    next.step = 6
    next.members.append(other.member)
    // Moments of the first two shards come from the base, all weights from the other member.
    for shard in shards { next.shards[shard] = ShardReplicas(shard < 2 ? [1, 0] : [1]) }
    let newer = FloatBuffer([Float](repeating: 5, count: 40))
    await other.exchange.begin(
      next.training, newer, rollbackGeneration: 0, gradientFormat: .f32, step: 6)
    try await other.exchange.open(next)
    try await party.exchange.open(next)
    try await party.load(2)
    while await party.exchange.progress?.isWhole != true {
      try await Task.sleep(for: .milliseconds(5))
    }
    #expect(weights.array == newer.array)
    for shard in shards { #expect(await kept(shard, step: 4) == [[7], [9]]) }
    await party.mesh.close()
    await other.mesh.close()
  }
}

@Suite("A node of the summation tree on the wire")
struct WireNodeTests {
  @Test("is read back as the same node, and the root is 0")
  func roundTrip() {
    for height in 0...6 {
      #expect(TreeNode(level: height, index: 0).wireIndex(height: height) == 0)
      for level in 0...height {
        for index in 0..<(1 << (height - level)) {
          let node = TreeNode(level: level, index: index)
          #expect(
            TreeNode(wireIndex: node.wireIndex(height: height), height: height) == node)
        }
      }
      #expect(TreeNode(wireIndex: (2 << height) - 1, height: height) == nil)
      #expect(TreeNode(wireIndex: -1, height: height) == nil)
    }
  }
}
