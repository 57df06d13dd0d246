public import ComdMessages

/// One coordinator process of a simulated history: what it found in the store, and what it wrote.
/// Tests compare the real store with it.
public struct RecordedLife: Sendable {
  public enum Write: Sendable {
    case commit([Change])
    case decision(RunPhase)
    case discard([JobID])
  }

  public var restored: RestoredRun
  /// The phases whose decisions were stored.
  public var decided: Set<RunPhase>
  /// The latest job of each label, unless it was discarded.
  public var jobs: [JobLabel: LabeledJob]
  /// The writes that became durable, in order.
  public var writes: [Write] = []

  init(startingFrom store: StoreModel) {
    restored = store.restored()
    decided = Set(store.decisions.keys)
    jobs = [:]
    for label in store.labels.keys { jobs[label] = store.job(labeled: label) }
  }
}

/// The coordinators of one history. The last one starts after the run has ended, and writes
/// nothing.
public func recordedLives(seed: UInt64, faults: FaultSet) -> [RecordedLife] {
  var random = SeededRandom(seed: seed, "cluster")
  let workers = faults.workers(&random)
  let simulator = Simulator(
    seed: seed, world: World(seed: seed, faults),
    plan: FaultPlan(faults, workers: workers, seed: seed), recorded: true)
  simulator.run()
  return (simulator.recording ?? []) + [RecordedLife(startingFrom: simulator.store)]
}

extension Simulator {
  /// Records a write of the current coordinator, if a recording was requested.
  func record(_ write: RecordedLife.Write) {
    guard let present = recording?.indices.last else { return }
    recording?[present].writes.append(write)
  }
}
