public import CoordinatorCore
public import Domain

/// One coordinator process of a simulated history: its initial state, its inputs and its decisions.
public struct RecordedLife: Sendable {
  public var settings: RunSettings
  public var restored: RestoredRun
  public var turns: [RecordedTurn] = []

  /// A new machine in the initial state.
  public var machine: RunMachine {
    RunMachine(
      settings: settings, restored: restored,
      address: { simulatedDigest($0.canonicalBytes) }, at: .zero)
  }
}

public struct RecordedTurn: Sendable {
  public var event: Event
  public var moment: Moment
  public var effects: [Effect]
}

/// The coordinators of one history, each up to its crash, the last one to the end of the run.
public func recordedLives(seed: UInt64, faults: FaultSet) -> [RecordedLife] {
  var random = SeededRandom(seed: seed, "cluster")
  let workers = faults.workers(&random)
  let simulator = Simulator(
    seed: seed, world: World(seed: seed, faults),
    plan: FaultPlan(faults, workers: workers, seed: seed), recorded: true)
  simulator.run()
  return simulator.recording ?? []
}

extension Simulator {
  /// Records a turn of the current coordinator, if a recording was requested.
  func record(_ turn: RecordedTurn) {
    guard let present = recording?.indices.last else { return }
    recording?[present].turns.append(turn)
  }
}
