import ComdBlobStore
import ComdMessages
import ComdTransformer
import TestSupport
import Testing

@testable import ComdWorkerRuntime

@Suite("The upload backlog")
struct UploadBacklogTests {
  private func shard(
    _ shard: Int, step: Int, of training: TrainingID = .pretraining
  ) -> UploadQueue.Item {
    .shard(training, step: step, shard: shard) { nil }
  }

  private func told(_ backlog: UploadBacklog) -> [[Int]] {
    var backlog = backlog
    var told: [[Int]] = []
    while let item = backlog.take() {
      if case .shard(let training, let step, let shard, _) = item {
        told.append([training.iteration, step, shard])
      }
    }
    return told
  }

  @Test("is first in, first out")
  func order() {
    var backlog = UploadBacklog()
    for number in [2, 0, 1] { backlog.put(shard(number, step: 10)) }
    #expect(told(backlog) == [[0, 10, 2], [0, 10, 0], [0, 10, 1]])
  }

  @Test("counts a student until its upload ends, so that no further copy is made meanwhile")
  func export() throws {
    var backlog = UploadBacklog()
    backlog.put(shard(0, step: 10))
    #expect(!backlog.hasExport)
    backlog.put(.export(.pretraining, weights: Digest(hashing: "w".utf8)) { _ in })
    for _ in 0..<3 {
      #expect(backlog.hasExport)
      _ = backlog.take()
    }
    #expect(!backlog.hasExport)
  }

  @Test("keeps only a training run's newest checkpoint and drops the rest of the previous one")
  func newest() {
    var backlog = UploadBacklog()
    let other = TrainingID(iteration: 1)
    backlog.put(shard(0, step: 3, of: other))
    for number in 0..<4 { backlog.put(shard(number, step: 10)) }
    for number in 0..<2 { backlog.put(shard(number, step: 20)) }
    #expect(told(backlog) == [[1, 3, 0], [0, 20, 0], [0, 20, 1]])
  }
}
