import ComdCoordinatorCore
import ComdDomain

/// The outcome of a simulated history.
public struct SimulationOutcome: Sendable {
  public var seed: UInt64
  /// Empty if all invariants held.
  public var violations: [Violation]
  /// The last events before the first violation, oldest first; empty without one.
  public var history: [String]
  /// Descriptions of its faults.
  public var faults: [String]
  /// From the start to the end of the run, in simulated time.
  public var simulatedTime: Duration
  /// Number of events in the history.
  public var events: Int
  public var counts: SimulationCounts
  /// A hash over all events in order, if it was requested.
  public var fingerprint: UInt64?

  /// The command that repeats this history.
  public var replayCommand: String { "comd-dev simulate --seeds \(seed)..\(seed)" }
}

/// Runs one history with faults and the same run without, and compares the results.
///
/// The seed determines everything: the world (settings and workload), the number of workers, the
/// fate of each message, each crash. The faults end after a while, and then the run has to finish
/// in time.
///
/// - Parameters:
///   - faults: the kinds of faults; `[]` for a history without any.
///   - bug: a bug to plant, in tests of the checkers themselves.
///   - fingerprinted: whether the outcome has a `fingerprint`, which takes longer.
public func simulate(
  seed: UInt64, faults: FaultSet, bug: PlantedBug? = nil, fingerprinted: Bool = false
) -> SimulationOutcome {
  simulate(seed: seed, faults: faults, bug: bug, fingerprinted: fingerprinted) { $0 }
}

/// Histories of one training run, with a single fault: in the second step, one of three
/// workers is killed permanently just before a chosen event.
struct KilledSteps {
  private let seed: UInt64
  private var world: World
  private var plan: FaultPlan
  private let expected: RunOutcome
  private let weightsAfter: [TrainingID: [Int: UInt64]]
  /// Number of events in the step.
  let boundaries: Int

  /// - Parameters:
  ///   - gradientFormat: of the gradients.
  ///   - virtualRanks: nil: chosen by the seed.
  ///   - slowness: for each worker, how many times longer than the fastest one it computes.
  init(
    seed: UInt64, gradientFormat: FloatFormat, virtualRanks: Int? = nil,
    slowness: [Double] = [1, 1, 1]
  ) {
    self.seed = seed
    world = World(seed: seed)
    var random = SeededRandom(seed: seed, "killed steps")
    var arguments = Workload.arguments(&random)
    arguments.gradientFormat = gradientFormat
    if let virtualRanks { arguments.virtualRanks = virtualRanks }
    world.workload.phases = [.training(0, arguments)]
    plan = FaultPlan([], workers: 3, seed: seed)
    plan.slowness = slowness
    let undisturbed = Simulator(seed: seed, world: world, plan: plan)
    undisturbed.run()
    boundaries = undisturbed.boundaries
    weightsAfter = undisturbed.weightsAfter
    expected = RunOutcome(undisturbed.store)
  }

  /// - Parameter boundary: the number of the event, from 0.
  func outcome(killing worker: Int, at boundary: Int) -> SimulationOutcome {
    let simulator = Simulator(
      seed: seed, world: world, plan: plan, expectedLosses: expected.losses,
      weightsAfter: weightsAfter)
    simulator.kill = Simulator.Kill(worker: worker, boundary: boundary)
    simulator.run()
    var violations = simulator.violations
    if violations.isEmpty {
      violations = RunOutcome(simulator.store)
        .differences(from: expected)
    }
    violations += simulator.stray.map { [$0] } ?? []
    return SimulationOutcome(
      seed: seed, violations: violations, history: simulator.history.lines, faults: [],
      simulatedTime: simulator.now.sinceStart, events: simulator.events, counts: simulator.counts)
  }
}

/// Runs one history with the faults that `reduced` leaves, and compares it with the run without
/// faults.
///
/// - Parameter world: in place of the seed's own.
func simulate(
  seed: UInt64, faults: FaultSet, bug: PlantedBug?, fingerprinted: Bool = false,
  world: World? = nil,
  reduced: (FaultPlan) -> FaultPlan
) -> SimulationOutcome {
  var random = SeededRandom(seed: seed, "cluster")
  let world = world ?? World(seed: seed, faults)
  let undisturbed = Simulator(
    seed: seed, world: world, plan: FaultPlan([], workers: 3, seed: seed))
  undisturbed.run()
  let expected = RunOutcome(undisturbed.store)
  let workers = faults.workers(&random)
  let plan = reduced(FaultPlan(faults, workers: workers, seed: seed))
  let isAllConfirmed =
    plan.faultyWorker == nil || world.settings.verification.map { $0.share == 1 } ?? true
  let simulator = Simulator(
    seed: seed, world: world, plan: plan, bug: bug,
    expectedLosses: isAllConfirmed ? expected.losses : nil,
    weightsAfter: undisturbed.weightsAfter, fingerprinted: fingerprinted)
  simulator.run()
  // A training run that has finished between the first wrong result and its detection is not
  // undone.
  let isSame =
    isAllConfirmed || simulator.store.trainingsAtDetection == plan.faultyWorker?.afterTrainings
  var violations = undisturbed.violations + simulator.violations
  if violations.isEmpty {
    violations =
      if let failure = simulator.failure {
        failure.cause == undisturbed.failure?.cause || plan.explains(failure)
          || world.explains(failure)
          ? [] : [.abortedWithoutCause(failure)]
      } else if isSame {
        RunOutcome(simulator.store).differences(from: expected)
      } else {
        []
      }
  }
  violations += simulator.stray.map { [$0] } ?? []
  return SimulationOutcome(
    seed: seed, violations: violations,
    history: violations.isEmpty ? [] : simulator.history.lines, faults: plan.words,
    simulatedTime: simulator.now.sinceStart, events: simulator.events,
    counts: simulator.counts, fingerprint: simulator.history.fingerprint)
}
