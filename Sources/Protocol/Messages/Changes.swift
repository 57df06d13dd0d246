/// A fact that must be durable before any message that depends on it is sent.
///
/// The state machines emit changes; the store applies all changes of a turn in one transaction and
/// can restore them as a `RestoredRun`. Each change is idempotent.
public enum Change: Hashable, Sendable {
  /// A phase begins. Its jobs are those from `firstJob` on, and all earlier results count as used.
  case phase(RunPhase, firstJob: JobID)
  case jobsCreated([Job])
  /// The job is leased; the attempt number is never used again.
  case leased(JobID, attempt: Int, to: WorkerID)
  /// The accepted report of a job; there is only one for each job.
  case accepted(JobReport, from: WorkerID)
  /// A result that counts only once another worker reproduces it; the job stays open.
  case unconfirmed(JobReport, from: WorkerID)
  /// The job needed no worker, because a result for its content address was already known.
  case reused(JobID, address: Digest)
  /// A failure was reported; the job is open again.
  case failed(JobReport, from: WorkerID)
  /// A further result arrived for a finished job. If it differs from the accepted one, both are
  /// kept.
  case duplicate(JobReport, from: WorkerID, equal: Bool)
  /// The job failed on too many workers and is quarantined.
  case quarantined(JobID)
  /// The job has no result and is no longer needed.
  case discarded(JobID)
  /// From now on, the recipe may read the results of all jobs up to this one.
  case resultsUsed(throughJob: JobID)
  /// A worker has completed a job with this model, so later failures are not the fault of its
  /// files.
  case modelWorked(Digest)

  case trainingPlanned(TrainingPlan)
  /// An attempt number was used; the next one must be higher, even after a crash.
  case attemptOpened(TrainingID, attempt: UInt64)
  /// Training restarts from its checkpoint, or from the beginning, which also invalidates its
  /// checkpoints. Worker state from before this attempt is invalid.
  case rolledBack(TrainingID, attempt: UInt64, toBeginning: Bool)
  /// If a step was recomputed, the commit with the highest attempt number counts.
  case stepCommitted(TrainingID, step: Int, StepTotals)
  /// The members' total cost for an attempt at a step, once all of them have voted.
  case stepCost(TrainingID, attempt: UInt64, WorkCost)
  /// Each gradient of this committed step was computed by two members, with identical results.
  case stepConfirmed(TrainingID, step: Int)
  /// A shard of the state after `step` steps is stored; it counts once all of them are.
  case shardSaved(TrainingID, step: Int, SavedShard)
  case checkpointed(TrainingID, TrainingCheckpoint)
  /// The training run that is finishing has unconfirmed gradients from these workers.
  case gradientsUsed(from: [String])
  case trainingFinished(TrainingExport)
  case workerJoined(WorkerID, kernelSet: String)
  case workerLeft(WorkerID, reason: String)
  /// The compute time of a worker so far.
  case workerBusy(WorkerID, milliseconds: Int64)
  /// The worker is faulty (silent data corruption) and is revoked. Its unconfirmed results are
  /// removed. If any of its unconfirmed results or gradients are used, the run is tainted.
  case distrusted(worker: String)
}

/// An unfinished job, restored from the store after a restart.
public struct RestoredJob: Hashable, Sendable {
  public enum State: Hashable, Sendable {
    case open
    case leased(to: WorkerID)
    case quarantined
  }
  public var job: Job
  /// The worker that each attempt was assigned to, by name.
  public var givenTo: [String]
  /// Names of the workers on which it failed, one entry each.
  public var failedOn: [String]
  public var state: State
  /// Ordered by attempt.
  public var unconfirmed: [UnconfirmedResult]
  public init(
    job: Job, givenTo: [String], failedOn: [String], state: State,
    unconfirmed: [UnconfirmedResult] = []
  ) {
    self.job = job
    self.givenTo = givenTo
    self.failedOn = failedOn
    self.state = state
    self.unconfirmed = unconfirmed
  }
}

/// A worker's result of a job that another worker has to confirm.
public struct UnconfirmedResult: Hashable, Sendable {
  public var worker: WorkerID
  public var attempt: Int
  public var result: GenerationResult
  public init(worker: WorkerID, attempt: Int, result: GenerationResult) {
    self.worker = worker
    self.attempt = attempt
    self.result = result
  }
}

/// A job's result in the store.
public struct AcceptedResult: Hashable, Sendable {
  public var address: Digest
  /// The attempt that produced it; 0 if the job was never assigned to a worker.
  public var attempt: Int
  /// The worker that each attempt was assigned to, by name.
  public var givenTo: [String]
  public var result: GenerationResult
  public init(address: Digest, attempt: Int, givenTo: [String], result: GenerationResult) {
    self.address = address
    self.attempt = attempt
    self.givenTo = givenTo
    self.result = result
  }
}

/// A training run, restored from the store after a restart.
public struct RestoredTraining: Hashable, Sendable {
  public var plan: TrainingPlan
  /// The highest attempt number ever opened.
  public var attempt: UInt64
  public var stepsCommitted: Int
  /// Steps committed since the last rollback, counting those in its checkpoint; nil means all.
  public var position: Int?
  /// The totals of the last of these steps; nil if no step was committed since the rollback.
  public var lastTotals: StepTotals?
  /// The losses of the committed validation steps, in order.
  public var validationLosses: [Double] = []
  public var export: TrainingExport?
  /// The first committed step whose gradients only one worker has computed, if any.
  public var firstUnconfirmed: Int?
  /// Names of the workers that may have computed it: all that had joined the run.
  public var workers: Set<String> = []
  public init(
    plan: TrainingPlan, attempt: UInt64, stepsCommitted: Int, lastTotals: StepTotals?,
    export: TrainingExport?
  ) {
    self.plan = plan
    self.attempt = attempt
    self.stepsCommitted = stepsCommitted
    self.lastTotals = lastTotals
    self.export = export
  }
}

/// Everything that the state machines need to resume a run.
public struct RestoredRun: Hashable, Sendable {
  public var phase: RunPhase
  /// The unfinished jobs, and those that were quarantined in this phase, in id order.
  public var jobs: [RestoredJob]
  /// The number of jobs that have got a result in this phase.
  public var jobsDone: Int
  /// How many jobs were ever created: the highest job number in use, restored or not.
  public var jobsCreated: Int64
  public var trainings: [RestoredTraining]
  /// The models with which some worker has completed a job.
  public var workingModels: [Digest]
  /// The sorted names of the workers that were members when the coordinator stopped. They may still
  /// be running.
  public var present: [String]
  /// The faulty workers whose unconfirmed work the run has used.
  public var taintedBy: [String]

  public init(
    phase: RunPhase = .preparing, jobs: [RestoredJob] = [], jobsDone: Int = 0,
    jobsCreated: Int64 = 0, trainings: [RestoredTraining] = [], workingModels: [Digest] = [],
    present: [String] = [], taintedBy: [String] = []
  ) {
    self.phase = phase
    self.jobs = jobs
    self.jobsDone = jobsDone
    self.jobsCreated = jobsCreated
    self.trainings = trainings
    self.workingModels = workingModels
    self.present = present
    self.taintedBy = taintedBy
  }
}
