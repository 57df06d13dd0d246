/// A worker's identity and resources, sent when it connects.
public struct WorkerHello: Hashable, Sendable {
  public var protocolVersion: Int
  public var worker: WorkerID
  /// Compute threads; 1 if the worker only calls an endpoint.
  public var threads: Int
  public var memoryBytes: Int64
  /// Identifies the CPU features and libraries that determine its results bit for bit; `none` if it
  /// does no computation itself. It starts with the prefix of its `WorkerEngine`.
  public var kernelSet: String
  /// The address of its mesh socket, and the mesh's public key (Z85).
  public var peerEndpoint: String
  public var peerPublicKey: String
  /// Fully cached models, plus `ExternalFineTuning.model` if it has an external trainer.
  public var models: [Digest]
  /// Models that it serves through an endpoint. If there are any, it accepts only jobs for these
  /// models and does not train.
  public var served: [Digest]

  public init(
    protocolVersion: Int, worker: WorkerID, threads: Int, memoryBytes: Int64, kernelSet: String,
    peerEndpoint: String, peerPublicKey: String, models: [Digest], served: [Digest] = []
  ) {
    self.protocolVersion = protocolVersion
    self.worker = worker
    self.threads = threads
    self.memoryBytes = memoryBytes
    self.kernelSet = kernelSet
    self.peerEndpoint = peerEndpoint
    self.peerPublicKey = peerPublicKey
    self.models = models
    self.served = served
  }
}

/// Shows that a worker is alive, and what it is working on.
public struct Heartbeat: Hashable, Sendable {
  public var sequence: UInt64
  /// Jobs that it was assigned and has not reported; their leases are renewed.
  public var holding: [JobID]
  /// The number of additional jobs that it can accept.
  public var credit: Int
  /// Milliseconds of compute since its start.
  public var busyMilliseconds: Int64
  public var training: TrainingID?
  public var trainingStatus: TrainingStatus?
  /// A status message for the user, such as a model being loaded or why it is slow; may be empty.
  public var activity: String

  public init(
    sequence: UInt64, holding: [JobID], credit: Int, busyMilliseconds: Int64,
    training: TrainingID?, trainingStatus: TrainingStatus?, activity: String = ""
  ) {
    self.sequence = sequence
    self.holding = holding
    self.credit = credit
    self.busyMilliseconds = busyMilliseconds
    self.training = training
    self.trainingStatus = trainingStatus
    self.activity = activity
  }
}

/// The finished student, as exported by a worker.
public struct TrainingExport: Hashable, Sendable {
  public var training: TrainingID
  /// The manifest blob of the new student's folder: its digest is the model's digest.
  public var model: Digest
  /// SHA-256 of the trained parameters in f32, little-endian; identical on every worker.
  public var weights: Digest
  public init(training: TrainingID, model: Digest, weights: Digest) {
    self.training = training
    self.model = model
    self.weights = weights
  }
}

/// A worker that another one cannot connect to.
public struct UnreachablePeer: Hashable, Sendable {
  public var worker: WorkerID
  /// Why the link has failed, such as "tcp://10.0.0.7:7702: Connection refused".
  public var reason: String
  public init(worker: WorkerID, reason: String) {
    self.worker = worker
    self.reason = reason
  }
}

/// From a worker to the coordinator, on the control socket.
public enum WorkerMessage: Hashable, Sendable {
  case hello(WorkerHello)
  case heartbeat(Heartbeat)
  /// A batch of results; each stays in the spool until acknowledged.
  case reports([JobReport])
  case trainingStatus(TrainingID, TrainingStatus)
  case vote(StepVote)
  /// A shard of the state after `step` steps has been uploaded.
  case shardSaved(TrainingID, step: Int, SavedShard)
  case exported(TrainingExport)
  /// All training peers that it cannot connect to; the others are reachable.
  case unreachable(TrainingID, [UnreachablePeer])
  /// What the user should know about its PyTorch engine, such as a smaller micro-batch.
  case warning(String)
  /// The worker wants to leave, and asks to be drained.
  case leaving
  /// The worker leaves voluntarily and returns its jobs.
  case goodbye
}

/// Why a worker is refused.
public enum Refusal: Hashable, Sendable {
  case protocolVersion(ours: Int, yours: Int)
  case kernelSet(ours: String, yours: String)
  case revoked
  /// Another process with the same access file is already connected from this address.
  case nameInUse(at: String)
}

/// The reply to a worker that is accepted.
public struct Welcome: Hashable, Sendable {
  public var run: String
  public var heartbeatEvery: Duration
  /// The maximum number of jobs that a worker may hold.
  public var heldJobsMax: Int
  public init(run: String, heartbeatEvery: Duration, heldJobsMax: Int) {
    self.run = run
    self.heartbeatEvery = heartbeatEvery
    self.heldJobsMax = heldJobsMax
  }
}

/// From the coordinator to a worker, on the control socket.
public enum CoordinatorMessage: Hashable, Sendable {
  case welcome(Welcome)
  case refused(Refusal)
  /// The worker must resend its hello, because the coordinator has restarted or has declared the
  /// worker lost.
  case helloWanted
  case assign([Assignment])
  /// The results of these attempts are durable: the worker may delete them, but no results of other
  /// attempts at the same jobs.
  case acknowledge([JobAttempt])
  /// These jobs are no longer wanted.
  case cancel([JobID])
  case prepareTraining(TrainingPlan)
  /// These workers may join the same steps: periodically test whether they are reachable.
  case testLinks(TrainingID, [StepMember])
  /// Begin this step. Ignore everything from older attempts; all earlier steps are committed.
  case openStep(StepPlan)
  /// The step is durable: apply it. Then, if `isSaved`, upload the shards that you own.
  case commitStep(TrainingID, step: Int, StepTotals, isSaved: Bool)
  /// Training ends after these steps: save the student, upload it and report its digests.
  case export(TrainingID, steps: Int)
  case endTraining(TrainingID)
  /// Accept no more work, finish the current jobs and leave.
  case drain(isRunOver: Bool)
}

/// The wire protocol version; incremented with every incompatible change.
public let protocolVersion = 22

/// The maximum number of workers that the coordinator lists as sources of one blob.
public let blobSourcesMax = 4
