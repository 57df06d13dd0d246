import ComdBlobStore
import ComdMessages
import ComdSharedSteps
import Foundation
import Testing

@testable import ComdStore

@Suite("Checkpoints of a training run")
struct OldCheckpointsTests {
  private func plan(_ iteration: Int) -> TrainingPlan {
    TrainingPlan(
      training: TrainingID(iteration: iteration), model: Digest(hashing: [1]),
      dataset: Digest(hashing: [2]),
      arguments: TrainingArguments(learningRate: 1, trained: .all, seed: 1),
      stepsTotal: 100, checkpoint: nil)
  }

  @Test("are removed except for the newest two, and all of them once the student is saved")
  func old() throws {
    let folder = newFolder()
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let store = try RunStore(folder: folder)
    let dataset = try store.blobs.put([2])
    try store.commit([.trainingPlanned(plan(0)), .trainingPlanned(plan(1))])
    /// The steps of a training run whose checkpoints exist.
    func kept(_ iteration: Int) -> [Int] {
      let states = (0..<9).filter {
        store.blobs.has(Digest(hashing: "\(iteration) \($0)".utf8))
      }
      #expect(
        states
          == (0..<9).filter {
            store.blobs.has(Digest(hashing: "weights \(iteration) \($0)".utf8))
          })
      // Unchanged blobs are shared with the remaining checkpoints.
      #expect(store.blobs.has(Digest(hashing: "frozen".utf8)))
      return states
    }
    func checkpoint(_ iteration: Int, step: Int) throws {
      let state = try store.blobs.put(Array("\(iteration) \(step)".utf8))
      let saved = SavedShard(
        shard: 0, weights: try store.blobs.put(Array("weights \(iteration) \(step)".utf8)),
        moments: try store.blobs.put(Array("frozen".utf8)))
      try store.commit([
        .shardSaved(TrainingID(iteration: iteration), step: step, saved),
        .checkpointed(
          TrainingID(iteration: iteration), TrainingCheckpoint(step: step, state: state)),
      ])
      try store.removeOldCheckpoints()
    }
    for step in 0..<4 { try checkpoint(0, step: step) }
    #expect(kept(0) == [2, 3])
    for step in 0..<2 { try checkpoint(1, step: step) }
    #expect(kept(0) == [2, 3] && kept(1) == [0, 1])
    #expect(try store.restore().trainings.map(\.plan.checkpoint?.step) == [3, 1])
    try store.commit([
      .trainingFinished(
        TrainingExport(
          training: TrainingID(iteration: 0), model: Digest(hashing: [3]),
          weights: Digest(hashing: [4])))
    ])
    do {
      // A backup in progress has the earlier database, so the blobs that it references stay.
      let copying = try #require(CopyLock(folder: folder, alone: false))
      defer { withExtendedLifetime(copying) {} }
      try store.removeOldCheckpoints()
      #expect(kept(0) == [2, 3])
    }
    try store.removeOldCheckpoints()
    #expect(kept(0).isEmpty && kept(1) == [0, 1])
    try checkpoint(1, step: 2)
    #expect(kept(1) == [1, 2] && store.blobs.has(dataset))
    store.close()
  }
}
