import ComdCoordinatorCore
import Testing

@testable import Simulation

@Suite("A faulty worker")
struct WrongResultTests {
  @Test("is identified when every result is verified, and does not change the student")
  func allConfirmed() {
    var named = 0
    var retractions = 0
    let seeds: ClosedRange<UInt64> = 1...100
    for seed in seeds {
      let outcome = simulate(seed: seed, faults: .wrongResults)
      #expect(outcome.violations.isEmpty, "\(outcome.violations) \(outcome.replayCommand)")
      named += outcome.counts.faultyWorkers
      retractions += outcome.counts.retractions
    }
    // In a few small runs, it corrupts no result.
    #expect((90...100).contains(named))
    #expect(retractions >= 20)
  }

  /// With odd seeds, results are accepted without a second worker, and so have to be retracted.
  @Test(
    "does not change the student either if the coordinator crashes before or after a retraction")
  func withCrashes() {
    var retractions = 0
    for seed: UInt64 in stride(from: 1, to: 60, by: 2) {
      let outcome = simulate(seed: seed, faults: [.wrongResults, .coordinatorCrashes, .slowDisk])
      #expect(outcome.violations == [], "seed \(seed)")
      retractions += outcome.counts.retractions
    }
    #expect(retractions >= 10)
  }

  /// The worker corrupts 2 % of its results, and 1 % of all results are verified.
  @Test("is detected after a few thousand results if 1 % are verified")
  func oneInAHundred() throws {
    var found: [Int] = []
    for seed: UInt64 in 1...40 {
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
