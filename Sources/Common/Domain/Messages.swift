/// A worker's identity and resources, sent when it connects.
public struct WorkerHello: Hashable, Sendable {
  public var protocolVersion: Int
  public var worker: WorkerID
  /// That compute; 1 if it only asks a server.
  public var threads: Int
  public var memoryBytes: Int64
  /// Names the CPU features and libraries on which the bits of its results depend; `none` if it
  /// computes nothing itself. Begins with `externalAnswers` if a server on its machine answers.
  public var kernelSet: String
  /// Where peers reach its mesh, and the mesh's public key (Z85).
  public var peerEndpoint: String
  public var peerPublicKey: String
  /// Models whose files are all in its cache; `ExternalFineTuning.model` if it can tune by a command.
  public var models: [Digest]
  /// Models that it does not compute but asks a server for. Then it takes jobs of these models
  /// only, and no part in trainings.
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

/// The beginning of the kernel set of a worker that has a server of its machine answer, by
/// `engine.serve`. Answers to the same question may differ then.
public let externalAnswers = "server+"

/// Shows that a worker is alive, and what it is working on.
public struct Heartbeat: Hashable, Sendable {
  public var sequence: UInt64
  /// Jobs that it was assigned and has not reported; their leases are renewed.
  public var holding: [JobID]
  /// How many more jobs it is willing to hold.
  public var credit: Int
  /// Milliseconds of compute since its start.
  public var busyMilliseconds: Int64
  public var training: TrainingID?
  public var trainingStatus: TrainingStatus?
  /// What people should know of its work: that a model is being loaded, why it is slow. Empty if
  /// there is nothing to say.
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
  /// SHA-256 of the trained vector in f32, little-endian: equal on every worker.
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
  /// Like "tcp://10.0.0.7:7702: Connection refused".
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
  /// Results, in any number; each stays in the spool until acknowledged.
  case reports([JobReport])
  case trainingStatus(TrainingID, TrainingStatus)
  case vote(StepVote)
  /// A shard of the state after `step` steps has been uploaded.
  case shardSaved(TrainingID, step: Int, SavedShard)
  case exported(TrainingExport)
  /// All workers of the training that it cannot connect to; it can connect to the others.
  case unreachable(TrainingID, [UnreachablePeer])
  /// The worker wants to leave, and asks to be drained.
  case leaving
  /// The worker leaves voluntarily and returns its jobs.
  case goodbye
}

/// Why a worker may not take part.
public enum Refusal: Hashable, Sendable {
  case protocolVersion(ours: Int, yours: Int)
  case kernelSet(ours: String, yours: String)
  case revoked
  /// Another process with the same access file is working, and connects from this address.
  case nameInUse(at: String)
}

/// The reply to a worker that is accepted.
public struct Welcome: Hashable, Sendable {
  public var run: String
  public var heartbeatEvery: Duration
  /// Jobs that a worker may hold at most.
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
  /// The coordinator does not know this worker, because it restarted or had declared the worker
  /// lost: say hello again.
  case helloWanted
  case assign([Assignment])
  /// The results of these attempts are durable: the worker may delete them, but no results of other
  /// attempts at the same jobs.
  case acknowledge([JobAttempt])
  /// These jobs are no longer wanted.
  case cancel([JobID])
  case prepareTraining(TrainingPlan)
  /// These workers may become members of the same steps: test now and then whether they can be
  /// reached.
  case testLinks(TrainingID, [StepMember])
  /// Begin this step. Ignore everything from older epochs; all earlier steps are committed.
  case openStep(StepPlan)
  /// The step is durable: apply it. Then, when `isSaved`, upload the shards that you own.
  case commitStep(TrainingID, step: Int, StepTotals, isSaved: Bool)
  /// All steps are committed: save the student, upload it and report its digests.
  case export(TrainingID)
  case endTraining(TrainingID)
  /// Accept no more work, finish the current jobs and leave.
  case drain(isRunOver: Bool)
}

/// The version of the wire protocol; raised with every change that an older peer would misread.
public let protocolVersion = 13

/// The most workers that the coordinator names as sources of one blob.
public let blobSourcesMax = 4
