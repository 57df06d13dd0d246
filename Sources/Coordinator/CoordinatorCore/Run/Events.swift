public import ComdMessages

/// An input to the run's state machine.
///
/// The process turns messages, timers, commands and the recipe's calls into events. It passes them
/// on one at a time, each with the moment at which it happened.
public enum Event: Hashable, Sendable {
  // From the recipe.

  /// The recipe enters a phase. No job is handed out before the first such event.
  ///
  /// After a restart, the stored jobs continue if this is the stored phase and `keepsJobs` is true.
  /// In every other case, unfinished jobs are discarded.
  case phaseBegan(RunPhase, keepsJobs: Bool = true)
  /// New requests, which may be none, and what is still to come. Each of the requests is answered
  /// by `Request.deliver`.
  case submitted([LabeledRequest], JobOutlook)
  /// Runs a training plan, or continues the stored plan with its id. It is answered by
  /// `Request.deliverStudent`.
  case trainingRequested(TrainingPlan)

  // From workers, the clock and the operator.

  /// A message. The transport has verified that the key belongs to the sender's name.
  case received(WorkerMessage, from: WorkerID)
  /// A worker's connection has ended. All messages received on it have already been delivered.
  case disconnected(WorkerID)
  /// Time has passed. The process sends this at least every `timing.tickEvery`, because time limits
  /// are checked only when an event arrives.
  case tick
  case command(Command)
  /// A limit does not allow the requests of these jobs. That is no failure: the jobs are discarded,
  /// and delivered without a result.
  case declined([JobID], ReachedLimit)

  // From the store.

  /// The answer to `Request.lookUp`. Jobs that are missing in `found` have no known result.
  case lookedUp(asked: [JobID], found: [KnownResult])
  /// The answer to `Request.recall`; not sent for a job without a result.
  case recalled(JobReport, from: WorkerID, AcceptedResult)
  /// The answer to `Request.writeManifest`.
  case manifestWritten(TrainingID, TrainingCheckpoint)
}

/// A recipe's request, from which the state machine makes a job.
public struct LabeledRequest: Hashable, Sendable {
  public var label: JobLabel
  public var request: GenerationRequest
  /// SHA-256 of the request's canonical bytes.
  public var address: Digest

  public init(_ label: JobLabel, _ request: GenerationRequest, address: Digest) {
    self.label = label
    self.request = request
    self.address = address
  }
}

/// What a recipe has not submitted yet. It submits a window of requests at a time, so that a phase
/// with millions of them does not fill the memory.
public struct JobOutlook: Hashable, Sendable {
  /// The requests that only wait for room in the window.
  public var unsubmitted: Int
  /// The expected number of further requests, which depend on results that have not arrived.
  public var dependent: Int
  /// Whether any number of jobs may be quarantined. Otherwise too many abort the run.
  public var toleratesFailures: Bool
  /// The names of the job arrays that have work left. When one is done, the rate is measured anew,
  /// because one model's rate says nothing about another's.
  public var activeArrays: Set<String>
  /// Whether the recipe may now read the results of all jobs so far. Until it does, a faulty
  /// worker's results can still be replaced.
  public var usesResults: Bool
  /// How many of the phase's jobs only occupy idle workers. The phase does not wait for them.
  public var optional = 0

  public init(
    unsubmitted: Int = 0, dependent: Int = 0, toleratesFailures: Bool = false,
    activeArrays: Set<String> = [], usesResults: Bool = false
  ) {
    self.unsubmitted = unsubmitted
    self.dependent = dependent
    self.toleratesFailures = toleratesFailures
    self.activeArrays = activeArrays
    self.usesResults = usesResults
  }

  /// Until the recipe has said how many jobs a phase has, no number of failures is too large.
  static let unknown = JobOutlook(toleratesFailures: true)

  var toCome: Int { unsubmitted + dependent }
}

/// A job that has got its result, or was quarantined or declined.
public struct EndedJob: Hashable, Sendable {
  public var id: JobID
  public var label: JobLabel
  public var address: Digest
  /// Nil if the job was quarantined or declined. If the state machine is not durable, a quarantined
  /// job has its last failure instead.
  public var outcome: JobOutcome?
  /// Nil unless the job was declined.
  public var limit: ReachedLimit?

  public init(_ job: Job, _ outcome: JobOutcome?, declinedAt limit: ReachedLimit? = nil) {
    id = job.id
    label = job.label
    address = job.address
    self.outcome = outcome
    self.limit = limit
  }
}

/// A result from earlier in this run, or from another run.
public struct KnownResult: Hashable, Sendable {
  public var job: JobID
  public var result: GenerationResult
  public init(job: JobID, result: GenerationResult) {
    self.job = job
    self.result = result
  }
}

/// A command of the operator, possible at any time.
public enum Command: Hashable, Codable, Sendable {
  /// Hand out no more jobs and begin no more steps; those in progress are finished.
  case pause
  case resume
  /// The worker finishes its jobs, gets no new ones, and leaves.
  case drain(worker: String)
  /// The worker is excluded at once: its jobs go to others, and its messages are ignored.
  case revoke(worker: String)
  /// The worker may come back after a revocation.
  case unrevoke(worker: String)
}

/// An action for the process to perform. For each event, it first commits all `.persist` effects in
/// one transaction, then performs the others in the order given.
public enum Effect: Hashable, Sendable {
  case persist(Change)
  case send(WorkerID, CoordinatorMessage)
  case request(Request)
  /// Information for the log and the dashboard.
  case note(Note)
}

/// Work that only the process can do. Requests are idempotent and may be repeated after a restart.
public enum Request: Hashable, Sendable {
  /// Look for results with these addresses, from this run or an earlier one. Answered by
  /// `.lookedUp`; the jobs are not handed out before. Sent only if `settings.reuse` is on.
  case lookUp([AddressQuery])
  /// A worker reported a job that already has a result: read that result from the store. Answered
  /// by `.recalled`.
  case recall(JobReport, from: WorkerID)
  /// All shards of a checkpoint are stored: store its manifest, which names them, and answer with
  /// `.manifestWritten`.
  case writeManifest(TrainingID, step: Int, [SavedShard])
  /// Give these jobs to the recipe. Their results are durable.
  case deliver([EndedJob])
  /// Give the recipe the student of the training run that it has requested.
  case deliverStudent(TrainingExport)
  /// The run cannot continue: report the reason and stop, as if the operator had asked for it. No
  /// effects follow this one.
  case fail(RunFailure)
  /// A faulty worker has been excluded. Continue as after a crash: restore a new state machine from
  /// the store, and run the recipe from the top. No effects follow this one.
  case startAgain
}

public struct AddressQuery: Hashable, Sendable {
  public var job: JobID
  public var address: Digest
}
