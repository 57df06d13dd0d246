import ComdCoordinatorCore
import ComdMessages

/// The kinds of faults that can occur in a simulated history.
public struct FaultSet: OptionSet, Hashable, Sendable {
  public var rawValue: Int
  public init(rawValue: Int) { self.rawValue = rawValue }

  /// Messages are lost.
  public static let loss = FaultSet(rawValue: 1)
  /// Messages arrive twice.
  public static let duplication = FaultSet(rawValue: 2)
  /// Messages are delayed by up to a few seconds, so that they arrive out of order.
  public static let delay = FaultSet(rawValue: 4)
  /// Two machines cannot reach each other, or one cannot reach the other.
  public static let partitions = FaultSet(rawValue: 8)
  /// The coordinator is killed; what was not synced is lost.
  public static let coordinatorCrashes = FaultSet(rawValue: 16)
  /// Workers are killed. They start again with the same disk, or never.
  public static let workerCrashes = FaultSet(rawValue: 32)
  /// Processes are suspended for a while, as by SIGSTOP.
  public static let stalls = FaultSet(rawValue: 64)
  /// The coordinator's disk takes up to a few seconds to sync.
  public static let slowDisk = FaultSet(rawValue: 128)
  /// Some workers compute several times slower than others.
  public static let slowWorkers = FaultSet(rawValue: 256)
  /// Workers join late and are drained.
  public static let churn = FaultSet(rawValue: 512)

  /// Workers lose their connections and reconnect.
  public static let brokenLines = FaultSet(rawValue: 1024)

  /// Failures that repeat, on one worker or on all of them.
  public static let repeatedFailures = FaultSet(rawValue: 2048)

  /// All faults that honest machines have.
  public static let all = FaultSet(rawValue: 4095)

  /// One more worker takes part that has a valid key and lies.
  public static let hostile = FaultSet(rawValue: 4096)
  /// One worker silently corrupts results. For even seeds it does so occasionally, and every result
  /// is verified; for odd seeds half are corrupt and half are verified. Not in `all`: the other
  /// faults may leave only two workers, which cannot break a tie.
  public static let wrongResults = FaultSet(rawValue: 1 << 16)

  /// The workers have the PyTorch engine on GPUs: no gradient has the same bits twice, and one is
  /// NaN. The student then differs from that of any other history, but not between members.
  public static let noisyGradients = FaultSet(rawValue: 1 << 17)

  /// The number of workers in a history. It takes two to identify a third one as faulty.
  func workers(_ random: inout SeededRandom) -> Int {
    (contains(.wrongResults) ? 3 : 2) + random.below(4)
  }

  /// The names by which a command line chooses faults, each with its set.
  public static let named: [(name: String, faults: FaultSet)] = [
    ("all", .all), ("none", []), ("loss", .loss), ("duplication", .duplication),
    ("delay", .delay), ("partitions", .partitions),
    ("coordinator-crashes", .coordinatorCrashes), ("worker-crashes", .workerCrashes),
    ("stalls", .stalls), ("slow-disk", .slowDisk), ("slow-workers", .slowWorkers),
    ("churn", .churn), ("broken-lines", .brokenLines),
    ("repeated-failures", .repeatedFailures), ("hostile", .hostile),
    ("wrong-results", .wrongResults), ("noisy-gradients", .noisyGradients),
  ]

  /// The union of named sets, separated by commas; nil if a name is not known.
  public init?(names: String) {
    var union: FaultSet = []
    for name in names.split(separator: ",") {
      guard let known = FaultSet.named.first(where: { $0.name == name }) else { return nil }
      union.formUnion(known.faults)
    }
    self = union
  }
}

/// A machine of the simulated cluster.
enum Machine: Hashable, Sendable {
  case coordinator
  case worker(Int)
}

/// A change to the cluster at one moment of the history.
enum FaultAction: Hashable, Sendable {
  case crash(Machine, restartAfter: Duration)
  /// Permanently, or until the faults are healed.
  case stop(worker: Int)
  case start(worker: Int)
  /// The worker loses its connection to the coordinator, but keeps running and reconnects.
  case breakLine(worker: Int)
  case stall(Machine, Duration)
  /// Messages from `from` to `to` are lost; with `bothWays`, also those in the other direction.
  case cut(from: Machine, to: Machine, bothWays: Bool, Duration)
  case slowDisk(Duration)
  case drain(worker: Int)
  /// The hostile worker starts sending messages, and keeps doing so.
  case forge
  /// All faults end.
  case heal
}

/// All faults of a history, drawn before it begins.
struct FaultPlan: Sendable {
  var actions: [(at: Duration, action: FaultAction)] = []
  /// Fractions of the messages that are lost, duplicated and delayed.
  var lossShare = 0.0
  var duplicateShare = 0.0
  var delayShare = 0.0
  var delayMax = Duration.zero
  /// For each worker, how many times longer than the fastest one it computes.
  var slowness: [Double]
  /// Whether each worker is present from the start.
  var startsWith: [Bool]
  /// How many times each worker fails, at any task, before it succeeds; `.max`: always.
  var failures: [Int]
  var healAt: Duration
  /// The worker that lies, if there is one: the last.
  var hostile: Int?
  var faultyWorker: Corruption?

  /// A worker that corrupts one in `every` results, once `afterTrainings` training runs have
  /// finished.
  struct Corruption {
    var number: Int
    var every: Int
    var afterTrainings: Int
  }

  /// - Parameter workers: the number of honest workers.
  init(_ faults: FaultSet, workers: Int, seed: UInt64) {
    var random = SeededRandom(seed: seed, "faults")
    slowness = (0..<workers).map { _ in
      faults.contains(.slowWorkers) && random.below(4) == 0 ? 2 + 4 * random.unit() : 1
    }
    // One worker may be starved of CPU time.
    if let slow = slowness.firstIndex(where: { $0 > 5 }) { slowness[slow] *= 8 }
    startsWith = (0..<workers).map { worker in
      !faults.contains(.churn) || worker == 0 || random.below(3) > 0
    }
    if faults.contains(.wrongResults) {
      var draw = SeededRandom(seed: seed, "wrong worker")
      faultyWorker = Corruption(
        number: draw.below(workers), every: seed.isMultiple(of: 2) ? 10 : 2,
        afterTrainings: draw.below(2))
    }
    failures = FaultPlan.failures(faults, workers: workers, seed: seed)
    let window = faults.isEmpty ? 0.0 : 20 + 80 * random.unit()
    healAt = .seconds(window)
    if faults.contains(.loss) { lossShare = 0.15 * random.unit() }
    if faults.contains(.duplication) { duplicateShare = 0.15 * random.unit() }
    if faults.contains(.delay) {
      delayShare = 0.3 * random.unit()
      delayMax = .milliseconds(100 + random.below(4000))
    }
    func moment(_ random: inout SeededRandom) -> Duration { .seconds(window * random.unit()) }
    func times(_ set: FaultSet, _ most: Int, _ random: inout SeededRandom) -> Int {
      faults.contains(set) ? random.below(most + 1) : 0
    }
    for (worker, isThere) in startsWith.enumerated() where !isThere {
      actions.append((moment(&random), .start(worker: worker)))
    }
    for _ in 0..<times(.coordinatorCrashes, 4, &random) {
      let down = Duration.milliseconds(100 + random.below(8000))
      actions.append((moment(&random), .crash(.coordinator, restartAfter: down)))
    }
    for _ in 0..<times(.workerCrashes, 5, &random) {
      let worker = random.below(workers)
      let down = Duration.milliseconds(100 + random.below(15000))
      let isFinal = random.below(5) == 0
      actions.append(
        (
          moment(&random),
          isFinal ? .stop(worker: worker) : .crash(.worker(worker), restartAfter: down)
        ))
    }
    for _ in 0..<times(.stalls, 3, &random) {
      let machine: Machine = random.below(3) == 0 ? .coordinator : .worker(random.below(workers))
      actions.append(
        (moment(&random), .stall(machine, .milliseconds(500 + random.below(20000)))))
    }
    for _ in 0..<times(.partitions, 4, &random) {
      let one = Machine.worker(random.below(workers))
      let other: Machine = random.below(2) == 0 ? .coordinator : .worker(random.below(workers))
      let duration = Duration.milliseconds(500 + random.below(25000))
      let isForward = random.below(2) == 0
      actions.append(
        (
          moment(&random),
          .cut(
            from: isForward ? one : other, to: isForward ? other : one,
            bothWays: random.below(2) == 0, duration)
        ))
    }
    for _ in 0..<times(.slowDisk, 2, &random) {
      actions.append((moment(&random), .slowDisk(.milliseconds(1000 + random.below(10000)))))
    }
    for _ in 0..<times(.brokenLines, 4, &random) {
      actions.append((moment(&random), .breakLine(worker: random.below(workers))))
    }
    if times(.churn, 2, &random) == 2 {
      actions.append((moment(&random), .drain(worker: random.below(workers))))
    }
    actions.append((healAt, .heal))
    guard faults.contains(.hostile) else { return }
    hostile = workers
    slowness.append(1)
    startsWith.append(true)
    failures.append(0)
    actions.append((.zero, .forge))
  }

  /// At most one worker always fails; others fail a few times.
  private static func failures(_ faults: FaultSet, workers: Int, seed: UInt64) -> [Int] {
    var random = SeededRandom(seed: seed, "failures")
    var failures = Array(repeating: 0, count: workers)
    guard faults.contains(.repeatedFailures), random.below(3) == 0 else { return failures }
    for worker in failures.indices where random.below(3) == 0 {
      failures[worker] = 1 + random.below(3)
    }
    if random.below(2) == 0 { failures[random.below(workers)] = .max }
    return failures
  }

  private func isBroken(_ worker: WorkerID) -> Bool {
    failures.indices.contains { worker.name == "w\($0)" && failures[$0] > 0 }
  }
  private func isHostile(_ worker: WorkerID) -> Bool {
    hostile.map { worker.name == "w\($0)" } ?? false
  }

  /// Whether failing workers explain this failure: there may have been no others for a while. The
  /// hostile worker may report false failures.
  func explains(_ failure: RunFailure) -> Bool {
    switch failure {
    case .training(_, _, let failing), .model(_, _, let failing):
      failing.allSatisfy { isBroken($0.worker) || isHostile($0.worker) }
        // Other faults may have kept all honest workers away.
        && (actions.count > 2 || failing.contains { isBroken($0.worker) })
    case .notFinite, .tooManyQuarantined, .noUsableResults, .tainted: false
    }
  }
}
