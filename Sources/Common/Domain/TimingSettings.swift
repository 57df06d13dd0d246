/// The cluster's intervals and timeouts.
public struct TimingSettings: Hashable, Sendable {
  public var heartbeat = Duration.milliseconds(500)
  /// The heartbeat timeout after which a worker gets no new work.
  public var suspectAfter = Duration.milliseconds(1500)
  /// The heartbeat timeout after which a worker's work is reassigned. It is extended for a worker
  /// that has previously recovered from a longer outage.
  public var goneAfter = Duration.milliseconds(2500)
  /// How long a job stays assigned to a worker whose heartbeats do not list it.
  public var lease = Duration.seconds(12)
  /// The timeout for the first step of a training run.
  public var firstStep = Duration.seconds(300)
  public init() {}
}
