import TestSupport
import Testing

@testable import ComdMessages
@testable import Simulation

@Suite("A simulated history")
struct SimulationTests {
  @Test("keeps every invariant under all faults, in seeds that cover every kind of event")
  func allFaults() {
    var reached = SimulationCounts()
    // A stuck job is rare; seed 752 has one.
    for seed: UInt64 in Array(1...trials(8, of: 99)) + [752] {
      let outcome = simulate(seed: seed, faults: .all)
      #expect(outcome.violations.isEmpty, "\(report(outcome))")
      reached += outcome.counts
    }
    // A lying worker and a faulty one have their own tests.
    let others = ["forged", "faulty workers", "runs repaired", "runs tainted", "faults undetected"]
    for (name, count) in reached.named where isThorough && !others.contains(name) {
      #expect(count > 0, "no \(name)")
    }
    #expect(reached.membersFailed == 0)
    print(reached.named.map { "\($0.name) \($0.count)" }.joined(separator: ", "))
  }

  @Test(
    "keeps every invariant with a lying worker that has a valid key, with or without other faults",
    arguments: [.hostile, [.all, .hostile]] as [FaultSet])
  func hostileWorker(faults: FaultSet) {
    var forged = 0
    for seed: UInt64 in 1...trials(3, of: 30) {
      let outcome = simulate(seed: seed, faults: faults)
      #expect(outcome.violations.isEmpty, "\(report(outcome))")
      forged += outcome.counts.forged
    }
    #expect(forged > trials(30, of: 1000))
  }

  @Test(
    "keeps all members and their weights identical with noisy gradients and a NaN",
    arguments: [.noisyGradients, [.all, .noisyGradients]] as [FaultSet])
  func noisyGradients(faults: FaultSet) {
    for seed: UInt64 in 1...trials(3, of: 30) {
      let outcome = simulate(seed: seed, faults: faults)
      #expect(outcome.violations.isEmpty, "\(report(outcome))")
    }
  }

  @Test("keeps every invariant under each fault alone", arguments: FaultSet.named.map(\.name))
  func singleFaults(name: String) throws {
    let faults = try #require(FaultSet(names: name))
    for seed: UInt64 in 1001...trials(1001, of: 1005) {
      let outcome = simulate(seed: seed, faults: faults)
      #expect(outcome.violations.isEmpty, "\(report(outcome))")
    }
  }

  /// In these seeds, the planted bug `acknowledgeWholeJobs` loses the result.
  @Test(
    "keeps a second result of a job whose first one is acknowledged late and twice",
    arguments: [162, 505, 540] as [UInt64])
  func lateAcknowledgement(seed: UInt64) {
    let outcome = simulate(seed: seed, faults: [.loss, .duplication, .delay])
    #expect(outcome.violations.isEmpty, "\(report(outcome))")
  }

  /// The number is the fingerprint of the current decisions. It changes with any intended change to
  /// the decisions of `Messages` or `CoordinatorCore`, with the workload, with `protocolVersion`,
  /// with the names of modules and message fields, and with the wording of failures. Any other
  /// change means that something is nondeterministic, such as the order of a `Set`.
  @Test("is deterministic, within a process and across processes")
  func replay() {
    let first = simulate(seed: 7, faults: .all, fingerprinted: true)
    let second = simulate(seed: 7, faults: .all, fingerprinted: true)
    #expect(first.fingerprint == second.fingerprint)
    #expect(first.fingerprint == 10_285_081_866_075_882_411)
    #expect(first.fingerprint != simulate(seed: 8, faults: .all, fingerprinted: true).fingerprint)
    #expect(first.replayCommand == "comd-dev simulate --seeds 7..7")
  }

  @Test("selects its faults by name")
  func names() {
    #expect(FaultSet(names: "loss,stalls") == [.loss, .stalls])
    #expect(FaultSet(names: "all") == .all)
    #expect(FaultSet(names: "none") == [])
    #expect(FaultSet(names: "gremlins") == nil)
  }
}

@Suite("A training step of three workers")
struct KilledStepTests {
  @Test(
    "continues from memory with bit-identical results, whenever one of them is killed",
    arguments: [(3, .f32), (5, .f32), (3, .bf16)] as [(UInt64, FloatFormat)], 0..<3)
  func everyBoundary(training: (seed: UInt64, gradientFormat: FloatFormat), worker: Int) {
    killEverywhere(seed: training.seed, training.gradientFormat, worker)
  }

  @Test("also continues when members sum for others", arguments: FloatFormat.allCases, 0..<3)
  func relayed(gradientFormat: FloatFormat, worker: Int) {
    let ranks = rankOwners(virtualRanks: 8, paces: [1, 1, 1])
    let plan = ReductionPlan(rankOwners: ranks, shardOwners: [0, 1, 2], members: 3)
    #expect((0..<3).contains { plan.makers[$0] != plan.tree.direct(to: $0) })
    killEverywhere(seed: 5, gradientFormat, worker, virtualRanks: 8)
  }

  /// The others then have no ranks, but keep shards.
  @Test("also continues when one of them computes almost everything", arguments: 0..<3, 0..<3)
  func uneven(quick: Int, worker: Int) {
    for gradientFormat in FloatFormat.allCases {
      let slowness = (0..<3).map { $0 == quick ? 1.0 : 12.0 }
      // There are fewer messages than when all workers compute.
      killEverywhere(seed: 5, gradientFormat, worker, slowness: slowness, least: 38)
    }
  }

  private func killEverywhere(
    seed: UInt64, _ gradientFormat: FloatFormat, _ worker: Int, virtualRanks: Int? = nil,
    slowness: [Double] = [1, 1, 1], least: Int = 41
  ) {
    let steps = KilledSteps(
      seed: seed, gradientFormat: gradientFormat, virtualRanks: virtualRanks, slowness: slowness)
    var fenced = 0
    let boundaries = Array(stride(from: 0, to: steps.boundaries, by: isThorough ? 1 : 7))
    for boundary in boundaries {
      let outcome = steps.outcome(killing: worker, at: boundary)
      #expect(outcome.violations.isEmpty, "boundary \(boundary): \(report(outcome))")
      #expect(outcome.counts.stepsBack == 0, "boundary \(boundary)")
      #expect(outcome.counts.membersFailed == 0, "boundary \(boundary)")
      // Every message that a step waits for arrives, or its loss is detected.
      #expect(outcome.counts.stepTimeouts == 0, "boundary \(boundary)")
      fenced += outcome.counts.stepsAborted
    }
    #expect(
      steps.boundaries >= least && fenced > boundaries.count / trials(4, of: 2),
      "\(steps.boundaries) boundaries, \(fenced) fenced")
    print("seed \(seed), w\(worker): \(steps.boundaries) boundaries, \(fenced) steps aborted")
  }
}

/// The invariant that detects a planted bug, and the seeds to try.
struct Hunt: CustomTestStringConvertible, Sendable {
  var bug: PlantedBug
  var kind: Violation.Kind
  var seeds: ClosedRange<UInt64>
  var faults: FaultSet
  var testDescription: String { "\(bug) by \(kind)" }

  init(
    _ bug: PlantedBug, by kind: Violation.Kind, seeds: ClosedRange<UInt64> = 1...200,
    faults: FaultSet = .all
  ) {
    self.bug = bug
    self.kind = kind
    self.seeds = seeds
    self.faults = faults
  }
}

@Suite("A planted bug")
struct PlantedBugTests {
  @Test("is found by the invariant that it violates", arguments: hunts)
  func found(hunt: Hunt) throws {
    let finding = hunt.seeds.lazy
      .map { simulate(seed: $0, faults: hunt.faults, bug: hunt.bug) }
      .first { $0.violations.contains { $0.kind == hunt.kind } }
    let outcome = try #require(finding, "\(hunt.bug) was not found by \(hunt.kind)")
    #expect(!outcome.history.isEmpty)
    print("\(hunt.testDescription): seed \(outcome.seed)")
  }

  /// One kill of the coordinator at the wrong moment is enough.
  @Test("is shrunk to the few faults that trigger it")
  func shrunk() throws {
    let seed = try #require(
      (4...200 as ClosedRange<UInt64>).first { seed in
        simulate(seed: seed, faults: .all, bug: .forgetAttempts).violations
          .contains { $0.kind == .attemptReused }
      })
    let whole = simulate(seed: seed, faults: .all, bug: .forgetAttempts)
    let shrunk = try #require(shrink(seed: seed, faults: .all, bug: .forgetAttempts))
    #expect(shrunk.outcome.violations.map(\.kind).contains(.attemptReused))
    #expect(shrunk.outcome.faults.count < whole.faults.count)
    let crashes = shrunk.outcome.faults.filter { $0.contains("crash(") }
    #expect(crashes.count == 1)
    #expect(crashes.allSatisfy { $0.contains("coordinator") })
    #expect(shrink(seed: seed, faults: .all) == nil)
  }

  @Test("of every kind is tested, and every invariant is violated by one")
  func complete() {
    #expect(Set(hunts.map(\.bug)) == Set(PlantedBug.allCases))
    #expect(Set(hunts.map(\.kind)) == Set(Violation.Kind.allCases))
  }
}

/// Where a range starts after 1, the earlier seeds do not trigger the bug.
private let hunts: [Hunt] = [
  Hunt(.sendBeforeSync, by: .stateAheadOfCommit),
  // Other invariants are violated more often and end the history, so these seeds avoid them.
  Hunt(.sendBeforeSync, by: .acknowledgedLost, seeds: 325...600),
  Hunt(.ignoreAttempts, by: .acknowledgedLost, seeds: 12...200),
  Hunt(.acceptTwins, by: .acceptedTwice, seeds: 10...200),
  Hunt(.coarseAddress, by: .lossDiffers),
  Hunt(.forgetLeases, by: .twoLiveLeases),
  Hunt(.forgetStepAttempt, by: .stepAttemptReused),
  Hunt(.forgetAttempts, by: .attemptReused),
  Hunt(.forgetQuarantines, by: .countDiffersAfterRestart, seeds: 7...200),
  Hunt(.forgetDecisions, by: .decidedTwice),
  Hunt(.forgetDiscards, by: .jobLeftBehind, seeds: 8...200),
  Hunt(.loseTexts, by: .misdelivered),
  Hunt(.forgetUsedResults, by: .decisionDiffers, seeds: 7...200, faults: .wrongResults),
  Hunt(.forgetUsedGradients, by: .weightsDiffer, seeds: 21...200, faults: .wrongResults),
  Hunt(.forgetTaint, by: .weightsDiffer, seeds: 7...200, faults: .wrongResults),
  Hunt(.keepUnverifiedResults, by: .weightsDiffer, faults: .wrongResults),
  Hunt(.forgetRollbacks, by: .weightsDiffer, seeds: 9...200, faults: .wrongResults),
  Hunt(.misreadResults, by: .honestBlamed, faults: .wrongResults),
  Hunt(.miscountSteps, by: .stepOutOfOrder),
  Hunt(.forgetJobNumbers, by: .jobNumberReused),
  Hunt(
    .syncBackwards, by: .jobLeftBehind, seeds: 162...200,
    faults: [.slowDisk, .coordinatorCrashes, .delay]),
  Hunt(.inventResults, by: .reusedUnknown),
  Hunt(.dropQuarantined, by: .notFinished, seeds: 7...200),
  Hunt(.moodyModels, by: .duplicateResultMismatch, seeds: 10...200),
  Hunt(.staleCheckpoint, by: .lossDiffers, seeds: 127...300),
  Hunt(.applyBeforeCommit, by: .stateAheadOfCommit),
  Hunt(.sumInArrivalOrder, by: .weightsDiffer, seeds: 1_040...4_000),
  Hunt(.sumInArrivalOrder, by: .memberDiffers),
  Hunt(.skipSpool, by: .finishedLost, seeds: 8...200),
  // Rare: it takes a failure, a second attempt on the same worker, and a late acknowledgement.
  Hunt(
    .acknowledgeWholeJobs, by: .finishedLost, seeds: 505...620,
    faults: [.loss, .duplication, .delay]),
  Hunt(.forgetFailures, by: .notFinished, seeds: 9...200),
  Hunt(.loseResults, by: .abortedWithoutCause),
  Hunt(.skipTraining, by: .learnedNothing),
  Hunt(.dropLinkReports, by: .unreachableMember, seeds: 5...200),
  Hunt(.reportSpeedAsTime, by: .quickExcluded, seeds: 5...200),
  Hunt(.trustNumbers, by: .overflow, faults: .hostile),
  Hunt(.misreadVotes, by: .honestExcluded),
]

private func report(_ outcome: SimulationOutcome) -> String {
  ([outcome.replayCommand] + outcome.violations.map(\.description) + outcome.history.suffix(30))
    .joined(separator: "\n")
}
