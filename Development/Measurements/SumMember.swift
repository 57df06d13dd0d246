import ComdKernels
public import ComdMessages
import ComdWire
import ComdWorkerRuntime
public import Logging

/// The network address of one member of an all-reduce.
public struct SumAddress: Hashable, Codable, Sendable {
  public var endpoint: String
  /// Public key, Z85.
  public var publicKey: String
  public init(endpoint: String, publicKey: String) {
    self.endpoint = endpoint
    self.publicKey = publicKey
  }
}

/// One member of a standalone all-reduce, for `comd-dev bench allreduce`.
///
/// The vector takes the same path as a gradient: one virtual rank for each member, the same cells,
/// mesh and tree. Its elements are integers, so that the exact sum is known.
public actor SumMember {
  /// This member's address; see `TCPEndpoint.host`.
  public nonisolated let address: SumAddress
  private let index: Int
  private let membersCount: Int
  private let mesh: Mesh
  private let exchange: GradientExchange
  private let allowList: AllowList
  private let keys: CurveKeyPair
  private let vector: FloatBuffer
  private let gradientFormat: FloatFormat
  private let votes: AsyncStream<StepVote>

  private var members: [StepMember] = []

  /// - Parameters:
  ///   - index: the member's zero-based index.
  ///   - elements: length of the vector that is summed.
  ///   - coordinator: an endpoint at which this member reaches the process that measures.
  ///   - isPlain: without encryption.
  public init(
    index: Int, members: Int, elements: Int, coordinator: String,
    gradientFormat: FloatFormat = .f32,
    isPlain: Bool, log: Logger
  ) throws {
    self.index = index
    membersCount = members
    self.gradientFormat = gradientFormat
    keys = try CurveKeyPair.generate()
    allowList = AllowList()
    mesh = try Mesh(
      endpoint: "tcp://*:*",
      security: isPlain
        ? .plainForBenchmarks(as: Self.name(index).name) : .sealed(keys, allowList))
    let (votes, feed) = AsyncStream<StepVote>.makeStream()
    self.votes = votes
    address = SumAddress(endpoint: announced(mesh.endpoint), publicKey: keys.publicKey)
    exchange = try GradientExchange(
      me: Self.name(index), mesh: mesh, coordinator: { coordinator }, fence: AttemptFence(),
      sumsOnly: true, log: log
    ) { event in
      if case .vote(let vote) = event { feed.yield(vote) }
    }
    vector = FloatBuffer(zeros: elements)
    let period = Self.period(of: index, among: members)
    for place in 0..<elements { vector[place] = period[place % period.count] }
    exchange.start()
  }

  public func close() async { await mesh.close() }

  /// Sets the addresses of all members, including this one, in their order.
  public func meet(_ addresses: [SumAddress]) {
    precondition(addresses.count == membersCount, "\(membersCount) addresses expected")
    members = addresses.enumerated().map { place, address in
      StepMember(
        worker: Self.name(place), endpoint: address.endpoint, publicKey: address.publicKey)
    }
    allowList.replace(
      with: Dictionary(
        members.map { ($0.publicKey, $0.worker.name) }, uniquingKeysWith: { first, _ in first }))
  }

  /// Sums the members' vectors once, after a tiny sum that serves as a barrier.
  ///
  /// - Parameter round: counts from 1, the same at every member.
  /// - Returns: the time from the barrier until this member has the whole sum.
  public func sum(round: Int) async throws -> Duration {
    try await sum(FloatBuffer(zeros: membersCount), attempt: UInt64(2 * round))
    let clock = ContinuousClock()
    let begun = clock.now
    try await sum(vector, attempt: UInt64(2 * round + 1))
    return clock.now - begun
  }

  private func sum(_ vector: FloatBuffer, attempt: UInt64) async throws {
    await exchange.begin(
      .pretraining, vector, rollbackGeneration: 0, gradientFormat: gradientFormat, step: 0)
    let all = Array(0..<membersCount)
    let shards = shardCount(of: vector.count)
    let plan = StepPlan(
      training: .pretraining, attempt: attempt, step: 0, members: members, rankOwners: all,
      shards: (0..<shards).map { shard in
        let owner = shard * membersCount / shards
        return ShardReplicas([owner] + all.filter { $0 != owner })
      }, base: .beginning)
    try await exchange.open(plan)
    let mine = ReductionPlan(rankOwners: all, shardOwners: [0], members: membersCount)
      .contributions[index]
    for node in mine {
      await exchange.computed(
        node, vector, ranks: [RankStatistics(rank: index, lossSum: 0, tokens: 1)], attempt: attempt)
    }
    for await vote in votes where vote.attempt == attempt { return }
  }

  /// Whether the last sum is bit-identical to the expected one.
  public func check() async -> Bool {
    guard let grid = await exchange.grid else { return false }
    let parts = (0..<membersCount).map { Self.period(of: $0, among: membersCount) }
    let period = parts[0].indices.map { place in parts.reduce(0) { $0 + $1[place] } }
    for (cell, range) in grid.cells.enumerated() {
      guard let sum = await exchange.sum(of: cell)?.array, sum.count == range.count else {
        return false
      }
      var place = range.lowerBound % period.count
      for value in sum {
        if value != period[place] { return false }
        place = place + 1 == period.count ? 0 : place + 1
      }
    }
    return true
  }

  /// The values that a member's vector repeats: integers whose sums are exact even in bf16.
  private static func period(of member: Int, among members: Int) -> [Float] {
    let limit = 256 / members
    return (0..<limit).map { Float(($0 * 31 + member * 17) % limit) }
  }

  private static func name(_ place: Int) -> WorkerID { WorkerID(name: "m\(place)", incarnation: 1) }
}
