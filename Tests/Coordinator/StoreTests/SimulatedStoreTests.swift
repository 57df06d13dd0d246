import ComdMessages
import ComdSharedSteps
import Simulation
import TestSupport
import Testing

@testable import ComdStore

/// The simulation checks that its own store yields the correct student.
@Suite("A store that gets the writes of a simulated history")
struct SimulatedStoreTests {
  @Test(
    "has what the simulated store has after each crash", arguments: 1...6 as ClosedRange<UInt64>)
  func crashes(seed: UInt64) throws {
    try replay(recordedLives(seed: seed, faults: .all))
  }

  /// With odd seeds, only half of the results are verified.
  @Test("is tainted by a faulty worker exactly if the simulated store is")
  func faultyWorkers() throws {
    var tainted = 0
    for seed: UInt64 in stride(from: 1, to: 24, by: 2) {
      let lives = recordedLives(seed: seed, faults: .wrongResults)
      try replay(lives)
      if lives.last?.restored.taintedBy.isEmpty == false { tainted += 1 }
    }
    #expect((4...11).contains(tainted))
  }

  private func replay(_ lives: [RecordedLife]) throws {
    let folder = try TemporaryFolder()
    let store = try RunStore(folder: folder.path)
    defer { store.close() }
    // This test has thousands of commits, and no power failure.
    try store.write { try $0.execute("PRAGMA synchronous = OFF") }
    var labels: Set<JobLabel> = []
    for life in lives {
      try compare(store, life, labels: Array(labels))
      for write in life.writes {
        switch write {
        case .commit(let changes):
          try store.commit(changes)
          for case .jobsCreated(let jobs) in changes { labels.formUnion(jobs.map(\.label)) }
        case .decision(let phase): try store.setValue(phase.name, true)
        case .discard(let jobs): try store.discard(jobs)
        }
      }
    }
    #expect(try store.report(run: "").jobs?.lost == 0)
  }

  private func compare(_ store: RunStore, _ life: RecordedLife, labels: [JobLabel]) throws {
    var restored = try store.restore()
    var simulated = life.restored
    #expect(restored.trainings == simulated.trainings)
    restored.trainings = []
    simulated.trainings = []
    #expect(restored == simulated)
    let decided = try store.read { db in
      try db.rows("SELECT key FROM facts WHERE value = 'true'") { try $0.text(0) }
    }
    #expect(Set(decided) == Set(life.decided.map(\.name)))
    for (label, stored) in zip(labels, try store.jobs(labeled: labels)) {
      #expect(stored == life.jobs[label].map(StoredJob.init), "\(label)")
    }
  }
}

extension StoredJob {
  fileprivate init(_ simulated: LabeledJob) {
    let state: State =
      switch simulated.state {
      case .unfinished: .unfinished
      case .done(let result): .done(result)
      case .quarantined: .quarantined
      }
    self.init(id: simulated.id, address: simulated.address, state: state)
  }
}
