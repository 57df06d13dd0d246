/// The phases of a run, in order. Iterations count from 1; evaluation 0 follows pretraining.
public enum RunPhase: Hashable, Sendable {
  /// Models and data are loaded into the store.
  case preparing
  /// The teacher generates the first instructions, in a run that has only images.
  case bootstrapping
  /// The student is trained before the first iteration: its projector on filtered captions, or its
  /// vision encoder by distillation.
  case pretraining
  /// The teacher answers the tuning pool.
  case answering(iteration: Int)
  /// For a classifier: vision encoders compute features, and linear probes are fitted on them.
  case probing(iteration: Int)
  /// The student is fine-tuned on the teacher's answers.
  case fineTuning(iteration: Int)
  /// The student (and once the teacher) answers the evaluation sets.
  case evaluating(iteration: Int)
  /// The judge is tested on pairs whose better answer is known, before the first assessment.
  case checkingJudge
  /// The student answers candidates, to choose those that the teacher answers next.
  case selecting(iteration: Int)
  /// Both models' answers to the cache pool are judged in both orders.
  case assessing(iteration: Int)
  /// The augmentor writes new instructions.
  case augmenting(iteration: Int)
  case finished
}

/// A fact that must be durable before any message that depends on it is sent.
///
/// The state machines emit changes; the store applies all changes of a turn in one transaction and
/// can restore them as a `RestoredRun`. Each change is idempotent.
public enum Change: Hashable, Sendable {
  case phase(RunPhase)
  /// New instructions; they enter the cache pool and the tuning pool of `iteration`.
  case instructionsAdded([Instruction], iteration: Int)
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
  case assessed(InstructionID, iteration: Int, Assessment)
  case proposed(from: InstructionID, iteration: Int, ProposalOutcome)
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
  case trainingFinished(TrainingExport)
  /// An evaluation set was scored: a model's accuracy, overall and by category.
  case evaluated(EvaluationScore)
  case workerJoined(WorkerID, kernelSet: String)
  case workerLeft(WorkerID, reason: String)
  /// The compute time of a worker so far.
  case workerBusy(WorkerID, milliseconds: Int64)
  /// The worker is faulty (silent data corruption) and is revoked. Its unconfirmed results are
  /// discarded. If there are any, the run rolls back to the end of its last finished training run,
  /// so that nothing derived from them remains.
  case distrusted(worker: String)
}

extension RunPhase {
  /// The display name, for logs and messages.
  public var title: String { phaseTitle(name) }

  /// The stable name, in JSON, metrics and the database.
  public var name: String {
    switch self {
    case .preparing: "preparing"
    case .bootstrapping: "bootstrapping"
    case .pretraining: "pretraining"
    case .answering(let iteration): "answering \(iteration)"
    case .probing(let iteration): "probing \(iteration)"
    case .fineTuning(let iteration): "tuning \(iteration)"
    case .evaluating(let iteration): "evaluating \(iteration)"
    case .checkingJudge: "judge-check"
    case .selecting(let iteration): "selecting \(iteration)"
    case .assessing(let iteration): "assessing \(iteration)"
    case .augmenting(let iteration): "augmenting \(iteration)"
    case .finished: "finished"
    }
  }

  /// Whether the first instructions are in the pools.
  public var hasPool: Bool { self != .preparing && self != .bootstrapping }

  /// The first phase after the last finished training run; nil if no answer has been used since.
  public var afterLastTraining: RunPhase? {
    switch self {
    case .preparing, .pretraining, .finished: nil
    case .bootstrapping: .bootstrapping
    case .answering(let iteration), .probing(let iteration), .fineTuning(let iteration):
      .evaluating(iteration: iteration - 1)
    case .checkingJudge: .evaluating(iteration: 1)
    case .evaluating(let iteration), .selecting(let iteration), .assessing(let iteration),
      .augmenting(let iteration):
      .evaluating(iteration: iteration)
    }
  }
}

/// The score of a model on one evaluation set.
public struct EvaluationScore: Hashable, Codable, Sendable {
  /// `teacher`, `student`, or `student-blind`: the student without the images.
  public var subject: String
  public var set: Int
  public var iteration: Int
  public var items: Int
  public var correct: Int
  /// Items and correct answers for each category, sorted by name.
  public var categories: [CategoryScore]
  /// The credit of each item in percent, for paired comparisons. Only the student's scores on the
  /// validation set have it.
  public var credits: [UInt8]?

  public init(
    subject: String, set: Int, iteration: Int, items: Int, correct: Int,
    categories: [CategoryScore]
  ) {
    self.subject = subject
    self.set = set
    self.iteration = iteration
    self.items = items
    self.correct = correct
    self.categories = categories
  }
}

public struct CategoryScore: Hashable, Codable, Sendable {
  public var name: String
  public var items: Int
  public var correct: Int
  public init(name: String, items: Int, correct: Int) {
    self.name = name
    self.items = items
    self.correct = correct
  }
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

/// A job that finished before a restart, with only the fields that are still needed.
public struct EndedJob: Hashable, Sendable {
  public var id: JobID
  public var purpose: JobKind
  public var text: String
  /// The output was truncated at the token limit.
  public var isTruncated: Bool
  /// The scores of a judgement, unless the judge wrote free text.
  public var scores: JudgeScores?
  /// `GenerationResult.margin`, of an answer to a candidate.
  public var margin: Float?
  public init(
    id: JobID, purpose: JobKind, text: String, isTruncated: Bool = false,
    scores: JudgeScores? = nil,
    margin: Float? = nil
  ) {
    self.id = id
    self.purpose = purpose
    self.text = text
    self.isTruncated = isTruncated
    self.scores = scores
    self.margin = margin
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
  /// The run has rolled back to before this training run. It will be planned again, and its next
  /// attempt number must be higher than `attempt`.
  public var isVoid = false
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
  /// In id order: the cache pool.
  public var instructions: [Instruction]
  /// For each of `instructions`, the first iteration whose tuning pool contains it.
  public var tuningIteration: [Int]
  /// Jobs without results, in id order; none from finished iterations.
  public var jobs: [RestoredJob]
  /// Jobs with results, in id order; from finished iterations only those that are still needed.
  public var ended: [EndedJob]
  /// How many jobs were ever created: the highest job number in use, restored or not.
  public var jobsCreated: Int64
  public var assessments: [AssessedInstruction]
  public var proposals: [Proposal]
  public var trainings: [RestoredTraining]
  public var evaluations: [EvaluationScore]
  /// The sorted names of the workers that were members when the coordinator stopped. They may still
  /// be running.
  public var present: [String]

  /// Whether the instructions are numbered without gaps, in the order of their iterations.
  public var isPoolWhole: Bool {
    zip(instructions, 1...).allSatisfy { $0.id.number == $1 }
      && zip(tuningIteration, tuningIteration.dropFirst()).allSatisfy { $0 <= $1 }
  }

  public struct AssessedInstruction: Hashable, Sendable {
    public var instruction: InstructionID
    public var iteration: Int
    public var assessment: Assessment
    public init(instruction: InstructionID, iteration: Int, assessment: Assessment) {
      self.instruction = instruction
      self.iteration = iteration
      self.assessment = assessment
    }
  }

  public struct Proposal: Hashable, Sendable {
    public var from: InstructionID
    public var iteration: Int
    public var outcome: ProposalOutcome
    public init(from: InstructionID, iteration: Int, outcome: ProposalOutcome) {
      self.from = from
      self.iteration = iteration
      self.outcome = outcome
    }
  }

  public init(
    phase: RunPhase = .preparing, instructions: [Instruction] = [], tuningIteration: [Int] = [],
    jobs: [RestoredJob] = [], ended: [EndedJob] = [], jobsCreated: Int64 = 0,
    assessments: [AssessedInstruction] = [], proposals: [Proposal] = [],
    trainings: [RestoredTraining] = [], evaluations: [EvaluationScore] = [],
    present: [String] = []
  ) {
    self.phase = phase
    self.instructions = instructions
    self.tuningIteration = tuningIteration
    self.jobs = jobs
    self.ended = ended
    self.jobsCreated = jobsCreated
    self.assessments = assessments
    self.proposals = proposals
    self.trainings = trainings
    self.evaluations = evaluations
    self.present = present
  }
}

extension RunPhase {
  /// The phase and its iteration (0 if it has none) as numbers. These are persisted in stores and
  /// journals: add new ones, but never change existing ones.
  public var numbers: (phase: Int, iteration: Int) {
    switch self {
    case .preparing: (0, 0)
    case .pretraining: (1, 0)
    case .answering(let iteration): (2, iteration)
    case .fineTuning(let iteration): (3, iteration)
    case .evaluating(let iteration): (4, iteration)
    case .assessing(let iteration): (5, iteration)
    case .augmenting(let iteration): (6, iteration)
    case .finished: (7, 0)
    case .bootstrapping: (8, 0)
    case .selecting(let iteration): (9, iteration)
    case .checkingJudge: (10, 1)
    case .probing(let iteration): (11, iteration)
    }
  }

  /// Nil for an unknown phase number.
  public init?(phase: Int, iteration: Int) {
    let all: [RunPhase] = [
      .preparing, .bootstrapping, .pretraining, .answering(iteration: iteration),
      .probing(iteration: iteration), .fineTuning(iteration: iteration),
      .evaluating(iteration: iteration), .checkingJudge, .selecting(iteration: iteration),
      .assessing(iteration: iteration), .augmenting(iteration: iteration), .finished,
    ]
    guard let found = all.first(where: { $0.numbers.phase == phase }) else { return nil }
    self = found
  }
}

/// `RunPhase.title` of the phase with this `name`.
public func phaseTitle(_ name: String) -> String {
  name.hasPrefix("tuning") ? "fine-" + name : name
}
