import ComdCoordinatorCore
import TestSupport
import Testing

@testable import Simulation

@Suite("A faulty worker")
struct WrongResultTests {
  /// The counts of these histories, each of which has to keep every invariant.
  private func counts(of seeds: some Sequence<UInt64>, _ faults: FaultSet) -> SimulationCounts {
    var counts = SimulationCounts()
    for seed in seeds {
      let outcome = simulate(seed: seed, faults: faults)
      #expect(outcome.violations == [], "seed \(seed)")
      counts += outcome.counts
    }
    return counts
  }

  @Test("neither stops the run nor changes the student if every result is verified")
  func allVerified() {
    let runs = trials(6, of: 50)
    let counts = counts(of: stride(from: 2, through: UInt64(2 * runs), by: 2), .wrongResults)
    // In a few small runs, it corrupts no result.
    #expect((trials(4, of: 42)...runs).contains(counts.faultyWorkers))
    #expect(counts.tainted == 0 && counts.undetected == 0)
  }

  /// With odd seeds, half of the results are accepted without a second worker.
  @Test(
    "stops a run that has used its unverified work, and a clean run then has the right student",
    arguments: [[], [.coordinatorCrashes, .slowDisk], [.coordinatorCrashes, .workerCrashes]]
      as [FaultSet])
  func halfVerified(others: FaultSet) {
    let seeds = stride(from: 1, to: trials(16, of: 80) as UInt64, by: 2)
    let counts = counts(of: seeds, others.union(.wrongResults))
    #expect(counts.tainted >= trials(1, of: 10) && counts.undetected == 0)
    #expect(counts.repaired >= 1 || !isThorough)
  }

  /// The worker corrupts 2 % of its results, and 1 % of all results are verified.
  @Test("is detected after a few thousand results if 1 % are verified")
  func oneInAHundred() throws {
    var found: [Int] = []
    for seed: UInt64 in 1...trials(8, of: 40) {
      var trial = DecisionTrial(
        workers: 4, jobs: 400_000, verification: Verification(share: 0.01, seed: seed),
        wrongShare: 0.02)
      trial.begin()
      while trial.resultsUntilFound == nil, !trial.isOver { trial.beat() }
      found.append(try #require(trial.resultsUntilFound))
    }
    let mean = found.reduce(0, +) / found.count
    print("found after \(mean) of its results on average, \(found.max() ?? 0) at most")
    #expect((1_000...5_000).contains(mean))
  }

  @Test("costs only the verified fraction of results when there is none")
  func cost() {
    var done: [Int] = []
    for share in [0, 0.01] {
      var trial = DecisionTrial(
        workers: 4, jobs: 20_000, verification: Verification(share: share, seed: 1))
      trial.begin()
      while !trial.isOver { trial.beat() }
      done.append(trial.done)
    }
    let cost = Double(done[1]) / Double(done[0]) - 1
    print("\(done[1] - done[0]) more than \(done[0]) results")
    #expect((0.008...0.012).contains(cost))
  }
}
