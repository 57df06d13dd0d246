public import Distillation
public import Domain

/// An input to the run's state machine.
///
/// The process turns messages, timers, results of its own work and commands into events. It passes
/// them on one at a time, each with the moment at which it happened.
public enum Event: Hashable, Sendable {
  /// Models and data have been read and stored. The run does not proceed before this event, which
  /// is also sent after a restart.
  ///
  /// `pool` is the imported pool, with ids from 1 without gaps. It is ignored after a restart, when
  /// the restored run already has its instructions. It is empty if `RunInput.bootstrap` is set;
  /// then a second such event answers `Request.importInstructions`.
  case prepared(RunInput, pool: [Instruction])
  /// A message. The transport has verified that the key belongs to the sender's name.
  case received(WorkerMessage, from: WorkerID)
  /// A worker's connection has ended. All messages received on it have already been delivered.
  case disconnected(WorkerID)
  /// Time has passed. The process sends this at least every `timing.tickEvery`, because time limits
  /// are checked only when an event arrives.
  case tick
  /// The answer to `Request.lookUp`. Jobs that are missing in `found` have no known result.
  case lookedUp(asked: [JobID], found: [KnownResult])
  /// The answer to `Request.recall`; not sent for a job without a result.
  case recalled(JobReport, from: WorkerID, AcceptedResult)
  /// The answer to `Request.buildDataset`. `dataset` is the blob with the encoded samples. Without
  /// samples, the run fails. `classifier` is the student that probing has left, from which training
  /// starts.
  case datasetBuilt(TrainingID, dataset: Digest, samples: Int, classifier: Digest? = nil)
  /// The answer to `Request.probe`: the features that it needs next, or nil if it has finished.
  case probed(iteration: Int, needs: FeatureJobs?)
  /// Also an answer to `Request.probe`: before a classifier is stored, the teacher is to answer
  /// these of the `RequestPlan`'s candidates.
  case selected(iteration: Int, candidates: [Int])
  /// The answer to `Request.writeManifest`.
  case manifestWritten(TrainingID, TrainingCheckpoint)
  /// The answer to `Request.scoreEvaluation`.
  case evaluationScored(EvaluationScore)
  case command(Command)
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
  /// Save the admitted first instructions as the instructions file, unless it exists, read the
  /// inputs again, and answer with `.prepared`.
  case importInstructions([FirstDecision])
  /// Build the training data from the store (`pretraining`: the filtered captions; fine-tuning `i`:
  /// the instructions of tuning pool `i` with their accepted teacher answers, in id order), store
  /// it as a blob, and answer with `.datasetBuilt`.
  case buildDataset(TrainingID)
  /// Choose a classifier's encoder and fit its heads, as far as the stored features allow, and
  /// answer with `.probed`. No worker could compute the features of the `failed` images.
  case probe(iteration: Int, failed: Set<Digest>)
  /// All shards of a checkpoint are stored: store its manifest, which names them, and answer with
  /// `.manifestWritten`.
  case writeManifest(TrainingID, step: Int, [SavedShard])
  /// All answers of this subject to this set are in the store: score them.
  case scoreEvaluation(EvaluationSubject, set: Int, iteration: Int)
  /// The run is over and its phase is durable: write the report, tell the workers, stop.
  case finish(Completion)
  /// The run cannot continue: report the reason and stop, as if the operator had asked for it. No
  /// effects follow this one.
  case fail(RunFailure)
  /// The store was rolled back to an earlier phase: continue with a new state machine restored from
  /// it, as after a restart. No effects follow this one.
  case startAgain
}

public struct AddressQuery: Hashable, Sendable {
  public var job: JobID
  public var address: Digest
}
