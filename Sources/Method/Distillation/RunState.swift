public import Domain

/// An answer, or the fact that there will be none.
public enum SettledAnswer: Hashable, Sendable {
  case text(String)
  /// Its job was quarantined.
  case unavailable
}

/// One evaluation of one model on one set.
public struct EvaluationRun: Hashable, Comparable, Sendable {
  public var subject: EvaluationSubject
  public var set: Int

  public init(subject: EvaluationSubject, set: Int) { (self.subject, self.set) = (subject, set) }

  public static func < (a: EvaluationRun, b: EvaluationRun) -> Bool {
    (a.set, a.subject.rawValue) < (b.set, b.subject.rawValue)
  }
}

/// The phase `probing`, in which jobs for features alternate with `Request.probe`.
public struct ProbingProgress: Sendable {
  /// What was asked for last, without its images.
  public var jobs: FeatureJobs?
  /// The images whose job was quarantined.
  public var failed: Set<Digest> = []
  public var isAwaited = false
  public var isDone = false
}

/// The settings of the method and its progress: phase, pools, and what the current phase has
/// collected. The coordinator updates it, and a `Recipe` decides from it.
///
/// It is independent of workers and leases. Jobs may end in any order; the state kept for later
/// phases does not depend on it.
public struct RunState: Sendable {
  public let method: Method
  public let prompts: PromptSet
  public let roles: Roles
  public var phase: RunPhase
  public var pools: Pools
  /// The teacher's replies while bootstrapping.
  public var firstReplies: [JobKind: FirstReply] = [:]
  /// `Request.importInstructions` has not been answered yet.
  public var isAwaitingPool = false
  /// Answers to the instructions of all tuning pools so far.
  public var teacherAnswers: [InstructionID: SettledAnswer] = [:]
  /// Answers in the current assessment.
  public var studentAnswers: [InstructionID: SettledAnswer] = [:]
  public var judgements: [InstructionID: JudgementProgress] = [:]
  /// `assess` adds one.
  public private(set) var assessments: [InstructionID: Assessment] = [:]
  public private(set) var assessmentCounts = (judged: 0, difficult: 0)
  /// The image of each new instruction, where it differs from its source's.
  public var freshImages: [InstructionID: Digest] = [:]
  /// Replies of the augmentor in the current phase.
  public var proposals: [InstructionID: Proposal] = [:]
  /// The instructions that the augmentor is given in the current phase.
  public var sources: [InstructionID] = []
  /// What the next tuning pool is selected from, and the student's margins by index; nil for a
  /// quarantined job.
  public var candidates: [InstructionDraft] = []
  public var margins: [Int: Float?] = [:]
  public var probing = ProbingProgress()
  public var judgeTrial: JudgeTrial
  public var judgePairs: [JudgeTrial.Pair] = []
  /// The source of scores, which the judge's trial may have changed.
  public var scores: ScoreSource
  /// The number of tuning pools so far.
  public var begunIterations: Int
  /// Number of jobs that each current evaluation still waits for; `scoring`: evaluations that are
  /// being scored.
  public var answersMissing: [EvaluationRun: Int] = [:]
  public var scoring: Set<EvaluationRun> = []
  public var evaluations: [EvaluationScore]
  /// The student that each training run exported, by iteration; none if the run had no steps.
  public var exports: [Int: TrainingExport] = [:]
  /// Training runs that were in the store when the coordinator started.
  public var begun: [TrainingID: RestoredTraining] = [:]
  /// Purposes for which the phase already has a job after a restart; empty once these are
  /// processed.
  public var asked: Set<JobKind> = []
  public var awaitingDataset: TrainingID?
  /// The current phase's training is finished, or there is nothing to train.
  public var trainingDone = false
  public let seeds: Seeds
  private let usesReferences: Bool
  private let testsJudge: Bool

  public init(
    method: Method, prompts: PromptSet, roles: Roles, scores: ScoreSource, answers: AnswerSource,
    restored: RestoredRun
  ) {
    (self.method, self.prompts, self.roles) = (method, prompts, roles)
    testsJudge = method.checksJudge && scores != .agreement
    phase = restored.phase
    seeds = Seeds(run: method.seed)
    usesReferences = answers == .references
    pools = Pools(
      restoring: restored.instructions, tuningIteration: restored.tuningIteration,
      iteration: max(1, restored.phase.numbers.iteration))
    evaluations = restored.evaluations
    begunIterations = restored.tuningIteration.last ?? 1
    judgeTrial = JudgeTrial(scores)
    for job in restored.ended { judgeTrial.receive(job.text, scores: job.scores, to: job.purpose) }
    for job in restored.jobs where job.state == .quarantined {
      judgeTrial.receive(nil, scores: nil, to: job.job.purpose)
    }
    self.scores = judgeTrial.outcome?.used ?? scores
    for training in restored.trainings {
      begun[training.plan.training] = training
      if let export = training.export { exports[export.training.iteration] = export }
    }
    keepReferences()
  }

  public mutating func importPool(_ pool: [Instruction]) {
    pools = Pools(
      restoring: pool, tuningIteration: Array(repeating: 1, count: pool.count), iteration: 1)
    keepReferences()
  }

  /// A reference takes the place of the teacher's answer, for training and for the judge.
  private mutating func keepReferences() {
    guard usesReferences else { return }
    for instruction in pools.cache {
      if let reference = instruction.reference { teacherAnswers[instruction.id] = .text(reference) }
    }
  }

  /// The student after projector pretraining (0) or after the fine-tuning of `iteration`.
  public func student(after iteration: Int, base: Digest) -> Digest {
    for earlier in stride(from: iteration, through: 0, by: -1) {
      if let export = exports[earlier] { return export.model }
    }
    return base
  }

  public var iteration: Int { phase.numbers.iteration }

  /// The model that has this role in the current phase.
  public func model(of role: ModelRole, in input: RunInput) -> Digest {
    switch role {
    case .teacher: input.teacher
    case .judge: input.judge ?? input.teacher
    case .augmentor: input.augmentor ?? input.teacher
    case .student: student(after: iteration, base: input.student)
    }
  }

  /// The pairs on which the judge is tested; empty if it is not.
  public func drawJudgePairs() -> [JudgeTrial.Pair] {
    guard testsJudge else { return [] }
    return JudgeTrial.pairs(of: pools.cache, seed: method.seed) { id in
      if case .text(let answer) = teacherAnswers[id] { answer } else { nil }
    }
  }

  /// Whether this training run is finished or was rolled back.
  public func isOver(_ id: TrainingID) -> Bool {
    if begun[id]?.isVoid == true { return true }
    return switch phase {
    case .preparing, .bootstrapping: false
    case .pretraining: id == .pretraining && trainingDone
    case .fineTuning(let present):
      id.iteration < present || (id.iteration == present && trainingDone)
    case .answering(let present), .probing(let present): id.iteration < present
    case .evaluating, .checkingJudge, .selecting, .assessing, .augmenting:
      id.iteration <= iteration
    case .finished: true
    }
  }

  /// Keeps the assessment of an instruction that has none yet in this iteration.
  public mutating func assess(_ id: InstructionID, _ assessment: Assessment) {
    assessments[id] = assessment
    guard case .judged(_, _, _, let difficult) = assessment else { return }
    assessmentCounts.judged += 1
    assessmentCounts.difficult += difficult ? 1 : 0
  }

  /// Enters a phase and clears what only the previous one needed.
  public mutating func enter(_ phase: RunPhase) {
    self.phase = phase
    asked = []
    answersMissing = [:]
    scoring = []
    trainingDone = false
    awaitingDataset = nil
    switch phase {
    case .augmenting: break
    case .preparing, .bootstrapping, .pretraining, .answering, .probing, .fineTuning, .evaluating,
      .assessing, .checkingJudge, .selecting, .finished:
      assessments = [:]
      assessmentCounts = (0, 0)
    }
    studentAnswers = [:]
    judgements = [:]
    proposals = [:]
    (sources, candidates, margins) = ([], [], [:])
    (firstReplies, probing) = ([:], ProbingProgress())
  }
}
