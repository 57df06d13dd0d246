import ComdCoordinatorCore

/// Counts of events in a history. A check proves nothing if the situation it targets never occurs.
public struct SimulationCounts: Hashable, Sendable {
  public var coordinatorCrashes = 0
  public var workerCrashes = 0
  /// Coordinator stalls that the coordinator detected.
  public var stalls = 0
  /// Processes that a job crashed.
  public var deaths = 0
  public var workersLost = 0
  public var linesBroken = 0
  /// Times that a worker found another one unreachable.
  public var linksBroken = 0
  /// Workers that were excluded from a training run because they slowed it down.
  public var membersSlow = 0
  /// Workers that were dropped because their connection had ended.
  public var disconnected = 0
  public var restartsNoticed = 0
  public var failures = 0
  public var quarantined = 0
  /// Unfinished jobs that were discarded when a phase began.
  public var abandoned = 0
  public var twins = 0
  /// Late jobs that were given to a second worker.
  public var speculated = 0
  /// Jobs that were taken from a worker that was stuck in them.
  public var stuck = 0
  public var stepsAborted = 0
  public var stepTimeouts = 0
  /// Rollbacks of a training run to an older state.
  public var stepsBack = 0
  /// Training runs that their validation loss ended.
  public var earlyStops = 0
  /// Checkpoints that workers loaded.
  public var statesLoaded = 0
  /// Cells of weights, and of moments, that workers received from others.
  public var weightsSent = 0
  public var momentsSent = 0
  /// Cells of weight updates that workers received from others.
  public var changesSent = 0
  /// Members that were told to continue from a state that they do not have; must be 0.
  public var membersFailed = 0
  /// Worker failures during training.
  public var trainingFailures = 0
  /// Workers that were found to be faulty.
  public var faultyWorkers = 0
  /// Those of them whose unverified results were computed again, because nothing had read them.
  public var repaired = 0
  /// Runs that stopped because they had used a faulty worker's unverified work.
  public var tainted = 0
  /// Runs with a wrong student, because no wrong result was among those that were verified.
  public var undetected = 0
  /// Runs that aborted.
  public var aborted = 0
  /// Messages that a hostile worker has forged.
  public var forged = 0

  public init() {}

  public var named: [(name: String, count: Int)] {
    [
      ("coordinator crashes", coordinatorCrashes), ("worker crashes", workerCrashes),
      ("stalls", stalls), ("deaths", deaths), ("workers lost", workersLost),
      ("lines broken", linesBroken), ("links broken", linksBroken), ("members slow", membersSlow),
      ("disconnected", disconnected),
      ("restarts noticed", restartsNoticed), ("failures", failures), ("quarantined", quarantined),
      ("abandoned", abandoned), ("twins", twins),
      ("speculated", speculated), ("stuck", stuck),
      ("steps aborted", stepsAborted), ("step time-outs", stepTimeouts),
      ("steps back", stepsBack), ("early stops", earlyStops), ("states loaded", statesLoaded),
      ("weights sent", weightsSent), ("moments sent", momentsSent),
      ("changes sent", changesSent), ("training failures", trainingFailures),
      ("runs aborted", aborted), ("forged", forged), ("faulty workers", faultyWorkers),
      ("runs repaired", repaired), ("runs tainted", tainted), ("faults undetected", undetected),
    ]
  }

  public static func += (a: inout SimulationCounts, b: SimulationCounts) {
    a.coordinatorCrashes += b.coordinatorCrashes
    a.abandoned += b.abandoned
    a.repaired += b.repaired
    a.tainted += b.tainted
    a.undetected += b.undetected
    a.membersFailed += b.membersFailed
    a.trainingFailures += b.trainingFailures
    a.aborted += b.aborted
    a.faultyWorkers += b.faultyWorkers
    a.forged += b.forged
    a.workerCrashes += b.workerCrashes
    a.stalls += b.stalls
    a.deaths += b.deaths
    a.workersLost += b.workersLost
    a.linesBroken += b.linesBroken
    a.linksBroken += b.linksBroken
    a.membersSlow += b.membersSlow
    a.disconnected += b.disconnected
    a.restartsNoticed += b.restartsNoticed
    a.failures += b.failures
    a.quarantined += b.quarantined
    a.twins += b.twins
    a.speculated += b.speculated
    a.stuck += b.stuck
    a.stepsAborted += b.stepsAborted
    a.stepTimeouts += b.stepTimeouts
    a.stepsBack += b.stepsBack
    a.earlyStops += b.earlyStops
    a.statesLoaded += b.statesLoaded
    a.weightsSent += b.weightsSent
    a.momentsSent += b.momentsSent
    a.changesSent += b.changesSent
  }

  mutating func count(_ note: Note) {
    switch note {
    case .observerStalled: stalls += 1
    case .left(_, .silent): workersLost += 1
    case .left(_, .disconnected): disconnected += 1
    case .left(_, .replaced): restartsNoticed += 1
    case .failed: failures += 1
    case .quarantined: quarantined += 1
    case .speculated: speculated += 1
    case .stuck: stuck += 1
    case .stepAborted(_, _, _, .timedOut): stepTimeouts += 1
    case .unreachable: linksBroken += 1
    case .slowMember: membersSlow += 1
    case .stepAborted: stepsAborted += 1
    case .steppedBack: stepsBack += 1
    case .validated(_, _, _, let stops): earlyStops += stops ? 1 : 0
    case .trainingFailed: trainingFailures += 1
    case .aborted: aborted += 1
    case .corruptsResults: faultyWorkers += 1
    case .joined, .refused, .suspected, .disconnected, .recovered, .left, .duplicateResultMismatch,
      .invalidMessage, .reachable, .sumsDiffer, .gradientsDiffer, .weightsDiffer, .membersChanged,
      .retryingNonFinite, .otherLayout, .answersSkipped, .engineWarning, .phase:
      break
    }
  }
}
