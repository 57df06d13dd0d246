public import ComdMessages

/// The settings on which the state machine's decisions depend. They are the same after a restart.
public struct MachineSettings: Hashable, Sendable {
  /// The run's name, which is sent to workers.
  public var run: String
  /// The kernel set that the run is pinned to; nil until its first worker decides it.
  public var kernelSet: String?
  /// False if the caller keeps the results itself. Nothing is then stored, and nothing is kept
  /// about a job that has ended, so any number of jobs fit in bounded memory and disk space.
  public var isDurable = true
  /// Whether results are looked up by address before jobs are handed out.
  public var reuse = true
  public var timing = Timing()
  public var limits = Limits()
  /// The fraction of a phase's jobs that may be quarantined. The run aborts if more than this
  /// fraction, and more than `alwaysToleratedFailures`, are.
  public var toleratedFailureShare = 0.01
  /// The protocol version that workers have to use.
  public private(set) var protocolVersion = ComdMessages.protocolVersion
  /// The models that endpoints serve. No other worker is given their jobs.
  public var servedModels: [Digest] = []
  /// The engine that workers need.
  public var engine = WorkerEngine.native
  /// Whether any result depends bitwise on the workers' kernels.
  public var dependsOnKernels = true
  /// Which results a second worker has to confirm; nil for none.
  public var verification: Verification?
  /// The external command that fine-tunes the student on one worker; nil for the built-in
  /// data-parallel training.
  public var fineTuningCommand: String?

  /// This many jobs of a phase may always be quarantined, however small the phase is.
  static let alwaysToleratedFailures = 10

  public init(run: String) { self.run = run }

  /// For the predictions of one model, which belong to no run.
  public static var prediction: MachineSettings {
    var settings = MachineSettings(run: "predict")
    settings.isDurable = false
    settings.reuse = false
    // An image that cannot be decoded should not be tried six times.
    settings.limits.failuresMax = 2
    // Two batches: a worker computes one while the next is on its way.
    settings.limits.heldJobsMax = 64
    // The window depends only on the number of workers.
    settings.limits.askedAheadMax = 0
    return settings
  }
}

/// Limits, and what happens when each is reached.
public struct Limits: Hashable, Sendable {
  /// Jobs that one worker may hold, even if it is willing to hold more.
  public var heldJobsMax: Int = 16
  /// Jobs that a recipe submits in advance, so that a phase with millions of jobs does not
  /// fill the memory. The limit rises with the number of workers.
  public var askedAheadMax: Int = 4096
  /// A job that failed on this many workers (by name) is quarantined.
  public var failedWorkersMax: Int = 3
  /// A job that failed this often, on any workers, is quarantined.
  public var failuresMax: Int = 6
  /// After this many workers were lost while they held a job, it is given only to workers that hold
  /// no other job.
  public var lostWithMax: Int = 2
  /// A job is quarantined after this many workers were lost while holding only that job, because it
  /// crashes them.
  public var lostAloneMax: Int = 3
  /// A job that was handed out this often without a result is quarantined.
  public var attemptsMax: Int = 64

  public init() {}
}
