import ComdCoordinatorCore
import ComdMessages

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
/// faults. If the run is tainted, a clean run follows as its error advises, with the same faults.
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
  // A faulty worker's unverified work changes the losses until it is found. All of its work is
  // verified only if no other fault leaves it alone.
  let isAllVerified = world.settings.verification?.share == 1 && faults == .wrongResults
  let isComparable = !world.hasNoisyGradients && (plan.faultyWorker == nil || isAllVerified)
  func run(from store: StoreModel?) -> Simulator {
    let simulator = Simulator(
      seed: seed, world: world, plan: plan, bug: bug,
      expectedLosses: isComparable ? expected.losses : nil,
      weightsAfter: undisturbed.weightsAfter, fingerprinted: fingerprinted)
    if let store { simulator.store = store }
    simulator.run()
    return simulator
  }

  var simulator = run(from: nil)
  var counts = simulator.counts
  var revoked: Set<String> = []
  while simulator.violations.isEmpty, simulator.stray == nil,
    case .tainted(let names) = simulator.failure
  {
    revoked.formUnion(names)
    simulator = run(from: simulator.store.forCleanRun(revoking: revoked))
    counts += simulator.counts
  }

  var violations = undisturbed.violations + simulator.violations
  if violations.isEmpty, let failure = simulator.failure {
    let hasCause =
      failure.cause == undisturbed.failure?.cause || plan.explains(failure)
      || world.explains(failure)
    if !hasCause { violations = [.abortedWithoutCause(failure)] }
  } else if violations.isEmpty, !world.hasNoisyGradients {
    violations = RunOutcome(simulator.store).differences(from: expected)
    if !violations.isEmpty, simulator.hasEscapedVerification {
      violations = []
      counts.undetected += 1
    }
  }
  violations += simulator.stray.map { [$0] } ?? []
  return SimulationOutcome(
    seed: seed, violations: violations,
    history: violations.isEmpty ? [] : simulator.history.lines, faults: plan.words,
    simulatedTime: simulator.now.sinceStart, events: simulator.events, counts: counts,
    fingerprint: simulator.history.fingerprint)
}

extension Simulator {
  /// Whether the faulty worker was never found, and the run has used work of it that no other
  /// worker has repeated. No coordinator can prevent that if it verifies only a sample.
  fileprivate var hasEscapedVerification: Bool {
    guard let name = faultyName, hasCorrupted else { return false }
    return !store.distrusted.contains(name) && store.hasUsedUnverifiedWork(of: name)
  }
}
