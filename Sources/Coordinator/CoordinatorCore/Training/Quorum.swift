public import ComdMessages

/// Why the next training step is not open.
public enum QuorumWait: Hashable, Sendable, CustomStringConvertible {
  case paused
  /// The coordinator has just restarted, and its workers are reconnecting.
  case reconnecting
  case noWorkers
  /// No worker has the model, the samples and a state yet.
  case nobodyReady(preparing: [WorkerID])
  /// Some workers are ready; the missing ones are given time to get ready.
  case gathering(missing: [WorkerID])
  /// Workers have just found that they cannot reach others.
  case testingLinks
  /// Part of the state after the committed step is only on workers that are away and may return.
  case stateMissing(committed: Int, best: Int)

  public var description: String {
    switch self {
    case .paused: "the run is paused"
    case .reconnecting: "workers are reconnecting after the coordinator's restart"
    case .noWorkers: "no worker is available for training"
    case .nobodyReady(let preparing):
      "no worker is ready; fetching model, samples or state: "
        + (preparing.isEmpty ? "nobody" : preparing.map(\.description).joined(separator: ", "))
    case .gathering(let missing):
      "still preparing: " + missing.map(\.description).joined(separator: ", ")
    case .testingLinks: "workers are testing their connections to each other"
    case .stateMissing(let committed, let best):
      "the state after step \(committed) is on disconnected workers; "
        + "the latest stored state is after step \(best)"
    }
  }
}

/// The workers that could take part in the next step, in id order.
struct Quorum: Hashable, Sendable {
  /// All available workers.
  var there: [WorkerID] = []
  /// Still fetching model or samples.
  var preparing: [WorkerID] = []
  /// Have the model and the samples.
  var members: [WorkerID] = []
  /// Also have the weights for the step.
  var whole: [WorkerID] = []
  /// Whether the moments of every shard are available, from a member or from the stored state.
  var isCovered = false
}

/// The members of the next step, or why it does not begin.
enum QuorumDecision: Hashable, Sendable {
  case go([WorkerID])
  case wait(QuorumWait)
  /// Roll back to the stored state.
  case rollBack
}

/// Decides on the members of the next step.
///
/// - Parameters:
///   - position: the next step of the training run.
///   - best: committed steps in the stored state.
///   - isReconnecting: the coordinator restarted so recently that workers are still reconnecting.
///   - mayWaitForOthers: workers that are not ready are given time.
///   - mayStepBack: the wait for workers that hold the state at `position` is over.
/// - Source: the form of torchft's lighthouse: a pure function that returns its reason.
func decideQuorum(
  _ quorum: Quorum, position: Int, best: Int, isPaused: Bool, isReconnecting: Bool,
  mayWaitForOthers: Bool, mayStepBack: Bool
) -> QuorumDecision {
  if isPaused { return .wait(.paused) }
  if isReconnecting { return .wait(.reconnecting) }
  if quorum.there.isEmpty { return .wait(.noWorkers) }
  if !quorum.isCovered || quorum.whole.isEmpty {
    if quorum.members.isEmpty { return .wait(.nobodyReady(preparing: quorum.preparing)) }
    return mayStepBack ? .rollBack : .wait(.stateMissing(committed: position, best: best))
  }
  if mayWaitForOthers, !quorum.preparing.isEmpty {
    return .wait(.gathering(missing: quorum.preparing))
  }
  return .go(quorum.members)
}
