import CoordinatorCore
import Domain
import Simulation
import TestSupport
import Testing

@testable import Store

@Suite("A store with results of a faulty worker")
struct FaultyWorkerTests {
  /// The simulation checks that its own store yields the correct student.
  @Test(
    "discards them and rolls back like the simulated store",
    arguments: 1...12 as ClosedRange<UInt64>)
  func asSimulated(seed: UInt64) throws {
    let folder = try TemporaryFolder()
    let store = try RunStore(folder: folder.path)
    let lives = recordedLives(seed: seed, faults: .wrongResults)
    for life in lives {
      let (mine, its) = (try store.restore(), life.restored)
      #expect(mine.phase == its.phase)
      #expect(mine.instructions == its.instructions)
      #expect(mine.tuningIteration == its.tuningIteration)
      #expect(
        mine.assessments
          == its.assessments.sorted {
            ($0.iteration, $0.instruction) < ($1.iteration, $1.instruction)
          })
      #expect(mine.proposals == its.proposals)
      #expect(mine.jobsCreated == its.jobsCreated)
      #expect(teachersAnswers(mine) == teachersAnswers(its))
      #expect(
        mine.jobs.filter { $0.state != .quarantined }
          == its.jobs.filter { $0.state != .quarantined })
      let changes = life.turns.flatMap(\.effects).compactMap { effect in
        if case .persist(let change) = effect { change } else { nil }
      }
      try store.commit(changes)
    }
    #expect(try store.report(run: "").jobs?.lost == 0)
    store.close()
  }

  private func teachersAnswers(_ run: RestoredRun) -> [JobKind: String] {
    Dictionary(
      run.ended.filter { if case .teacherAnswer = $0.purpose { true } else { false } }
        .map { ($0.purpose, $0.text) }, uniquingKeysWith: { $1 })
  }
}
