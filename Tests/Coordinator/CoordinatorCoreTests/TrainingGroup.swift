import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

/// A run in projector pretraining with these workers, and the messages that they receive.
struct Group {
  var driver: Driver
  let training = TrainingID.pretraining
  /// Eight shards.
  static let elements = 100

  /// Batches of two.
  init(
    _ workers: [WorkerID], samples: Int = 4, checkpointEvery: Int = 50, replicaCount: Int = 2,
    gradientFormat: FloatFormat = .f32, verification: Verification? = nil,
    validatedEpochs: Int? = nil
  ) {
    driver = Driver(restored: RestoredRun()) { $0.verification = verification }
    _ = driver.handle(.phaseBegan(.pretraining))
    for worker in workers { _ = driver.join(worker) }
    let plan = testPlan(training, samples: samples) { arguments in
      arguments.gradientFormat = gradientFormat
      arguments.checkpointEvery = checkpointEvery
      arguments.optimizerReplicas = replicaCount
      if let validatedEpochs {
        arguments.stopsEarly = true
        arguments.epochs = validatedEpochs
      }
    }
    _ = driver.handle(.trainingRequested(plan))
  }

  static func set(_ shards: [Int]) -> ChunkSet {
    var set = ChunkSet(none: 8)
    for shard in shards { set.insert(shard) }
    return set
  }

  static func progress(
    _ step: Int, isWhole: Bool = true, kept: [Int] = [], summed: [Int]? = nil,
    attempt: UInt64 = 1, rollbackGeneration: UInt64 = 0
  ) -> TrainingStatus {
    .following(
      TrainingProgress(
        rollbackGeneration: rollbackGeneration, elements: elements, step: step, isWhole: isWhole,
        kept: set(kept),
        summed: summed.map { SummedShards(attempt: attempt, shards: set($0)) }))
  }

  mutating func ready(
    _ worker: WorkerID, _ step: Int = 0, isWhole: Bool = true, kept: [Int] = []
  ) -> [Effect] {
    driver.say(
      .trainingStatus(training, Self.progress(step, isWhole: isWhole, kept: kept)), worker)
  }

  /// Votes for all shards that the plan assigns to the worker and, if `acquires`, those it fetched.
  mutating func vote(
    _ worker: WorkerID, _ plan: StepPlan, check: UInt64 = 1, acquires: Bool = false,
    computing: Duration = .seconds(1), loss: Double = 1.5, sum: ((Int) -> ShardSum)? = nil
  ) -> [Effect] {
    guard let place = plan.members.firstIndex(where: { $0.worker == worker }) else { return [] }
    let kept = plan.shards.indices.filter {
      plan.shards[$0].replicas.contains(place)
        || acquires && plan.shards[$0].joining == place
    }
    return driver.say(
      .vote(
        StepVote(
          training: training, attempt: plan.attempt, step: plan.step, loss: loss, tokens: 7,
          sums: kept.map { sum?($0) ?? ShardSum(shard: $0, sumOfSquares: 2, check: check) },
          computing: computing,
          ranks: plan.rankOwners.indices.filter { plan.rankOwners[$0] == place }
            .map { RankCheck(rank: $0, check: 1) },
          weightsCheck: plan.isComputedAnew ? 5 : 0)), worker)
  }

  /// Makes all members of a plan vote, and returns the plan of the next step.
  mutating func step(
    _ plan: StepPlan, acquires: Bool = false, computing: Duration = .seconds(1)
  ) throws -> StepPlan {
    var effects: [Effect] = []
    for member in plan.members {
      effects += vote(member.worker, plan, acquires: acquires, computing: computing)
    }
    let next = effects.steps(to: plan.members[0].worker).last
    return try #require(next)
  }
}

extension StepPlan {
  func kept(by worker: WorkerID) -> [Int] {
    guard let place = members.firstIndex(where: { $0.worker == worker }) else { return [] }
    return shards.indices.filter { shards[$0].replicas.contains(place) }
  }
  func acquired(by worker: WorkerID) -> [Int] {
    guard let place = members.firstIndex(where: { $0.worker == worker }) else { return [] }
    return shards.indices.filter { shards[$0].joining == place }
  }
}

extension [Effect] {
  func steps(to worker: WorkerID) -> [StepPlan] {
    messages(to: worker).compactMap { if case .openStep(let plan) = $0 { plan } else { nil } }
  }

  func commits(to worker: WorkerID) -> [Int] {
    messages(to: worker).compactMap {
      if case .commitStep(_, let step, _, _) = $0 { step } else { nil }
    }
  }

  var committed: [Int] {
    persisted.compactMap { if case .stepCommitted(_, let step, _) = $0 { step } else { nil } }
  }
}
