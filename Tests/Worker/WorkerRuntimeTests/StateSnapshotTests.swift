import ComdKernels
import ComdMessages
import TestSupport
import Testing

@testable import ComdWorkerRuntime

@Suite("A snapshot of the training state")
struct StateSnapshotTests {
  private let weights = FloatBuffer([1, 2, 3, 4])
  private let moments = ReplicaState(zeros: 2, .f32)

  private func copy(_ shard: Int) -> ShardCopy {
    ShardCopy(weights[2 * shard..<2 * shard + 2], moments)
  }

  private func values(_ bytes: [UInt8]) -> [Float] {
    bytes.withUnsafeBytes { Array($0.bindMemory(to: Float.self)) }
  }

  @Test("has the state at checkpoint time, even if the state changes before it is read")
  func change() throws {
    var snapshot = StateSnapshot(.pretraining, step: 7, [0, 1])
    var copied: [Int] = []
    let copying = { shard in
      copied.append(shard)
      return copy(shard)
    }
    let taken = snapshot.take(0, of: .pretraining, step: 7, copying)
    let first = try #require(taken)
    #expect(copied == [0] && snapshot.left == [1])
    for shard in snapshot.left { snapshot.preserve(shard, copying) }
    moments.moments[1].fill(9)
    weights.fill(0)
    let left = snapshot.take(1, of: .pretraining, step: 7, copying)
    let second = try #require(left)
    #expect(copied == [0, 1])
    #expect(values(first.weights) == [1, 2] && values(second.weights) == [3, 4])
    #expect(values(first.moments) == [0, 0, 0, 0] && values(second.moments) == [0, 0, 0, 0])
  }

  @Test("returns each shard once, and nothing else, such as the same step of another run")
  func once() {
    var snapshot = StateSnapshot(.pretraining, step: 7, [1])
    func size(_ shard: Int, of training: TrainingID, step: Int) -> Int? {
      snapshot.take(shard, of: training, step: step, copy)?.weights.count
    }
    #expect(size(0, of: .pretraining, step: 7) == nil)
    #expect(size(1, of: TrainingID(iteration: 1), step: 7) == nil)
    #expect(size(1, of: .pretraining, step: 8) == nil)
    #expect(size(1, of: .pretraining, step: 7) == 8)
    #expect(size(1, of: .pretraining, step: 7) == nil)
    snapshot.preserve(1) { _ in
      Issue.record("a shard is copied twice")
      return nil
    }
  }
}
