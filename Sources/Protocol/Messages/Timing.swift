/// Time limits. They bound how long a fault can delay the run; no result depends on them.
public struct Timing: Hashable, Codable, Sendable {
  /// How often the process promises to send `Event.tick`.
  public var tickEvery: Duration = .milliseconds(250)
  public var heartbeatEvery: Duration = .milliseconds(500)
  /// Silence after which a worker gets no new work.
  public var suspectAfter: Duration = .milliseconds(1500)
  /// Silence after which a worker's jobs go to others. It is longer for a worker that has returned
  /// from a longer silence before.
  public var goneAfter: Duration = .milliseconds(2500)
  /// How long a worker may be disconnected; long enough to reconnect.
  public var reconnectPatience: Duration = .milliseconds(500)
  /// How long a worker keeps a job without confirming that it holds it.
  public var leaseDuration: Duration = .seconds(12)
  /// No worker counts as stuck in a job earlier than this, however short its jobs usually are.
  public var stuckAfter: Duration = .seconds(60)
  /// How long an external fine-tuning job waits for the lost worker that has its checkpoints.
  public var fineTuningPatience: Duration { .seconds(600) }
  /// The delay before the last attempt, after which a job may be quarantined for crashing workers.
  /// Unrelated crashes and preemptions often happen within a minute of each other.
  public var lastAttemptPause: Duration { .seconds(120) }
  /// How long a result waits for a lost worker that could confirm it.
  public var confirmationPatience: Duration { .seconds(10) }
  /// No job is given to a second worker earlier than this.
  public var speculateAfter: Duration = .seconds(2)
  /// How long to wait for the answer to a training message before it is sent again.
  public var resendAfter: Duration = .seconds(3)
  /// How long a new training run waits for workers that are still fetching files.
  public var gatherPatience: Duration = .seconds(30)
  /// The same after a restart of the coordinator, when workers already have the files.
  public var regatherPatience: Duration = .seconds(5)
  /// How long after a restart of the coordinator no step begins, because workers reconnect one by
  /// one.
  public var reconnectAllPatience: Duration = .seconds(3)
  /// How long to wait for workers that have the newest training state, before an older one is used.
  public var statePatience: Duration = .seconds(30)
  /// Timeout of the first step. Later timeouts are estimated from earlier steps.
  public var firstStepPatience: Duration = .seconds(300)
  /// No step times out earlier than this.
  public var stepPatienceMin: Duration = .seconds(5)
  /// How long a worker may take to upload its part of a checkpoint, or the student.
  public var uploadPatience: Duration = .seconds(180)
  /// A member that computes this many times slower than the others may be excluded from training.
  public var slowFactor = 4.0

  public init() {}
}
