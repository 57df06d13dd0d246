import Distillation
import Domain

/// An answer, or the fact that there will be none.
enum Answer: Hashable, Sendable {
  case text(String)
  /// Its job was quarantined.
  case unavailable
}

/// One evaluation of one model on one set.
struct EvaluationRun: Hashable, Comparable, Sendable {
  var subject: EvaluationSubject
  var set: Int
  static func < (a: EvaluationRun, b: EvaluationRun) -> Bool {
    (a.set, a.subject.rawValue) < (b.set, b.subject.rawValue)
  }
}

/// Warns early that the teacher's answers exceed `max_new_tokens`, before all of them are paid for.
struct TruncatedAnswers: Sendable {
  private var all = 0
  private var truncated = 0
  private var isTold = false

  /// - Returns: a note once, as soon as one answer in ten is truncated.
  mutating func add(isTruncated: Bool) -> Note? {
    all += 1
    truncated += isTruncated ? 1 : 0
    guard !isTold, truncated >= 10, truncated * 10 >= all else { return nil }
    isTold = true
    return .answersTruncated(truncated, of: all)
  }
}

/// The progress of the method: phase, pools, and what the current phase has collected.
///
/// It is independent of workers and leases. Jobs may end in any order; the state kept for later
/// phases does not depend on it.
struct RunState: Sendable {
  var phase: RunPhase
  var pools: Pools
  /// The teacher's replies while bootstrapping.
  var firstReplies: [JobKind: FirstReply] = [:]
  /// `Request.importInstructions` has not been answered yet.
  var isAwaitingPool = false
  /// Answers to the instructions of all tuning pools so far; `keep` adds one.
  var teacherAnswers: [InstructionID: Answer] = [:]
  var truncatedAnswers = TruncatedAnswers()
  /// Answers in the current assessment.
  var studentAnswers: [InstructionID: Answer] = [:]
  var judgements: [InstructionID: JudgementProgress] = [:]
  /// `assess` adds one.
  private(set) var assessments: [InstructionID: Assessment] = [:]
  private(set) var assessmentCounts = AssessmentCounts()
  /// The image of each new instruction, where it differs from its source's.
  var freshImages: [InstructionID: Digest] = [:]
  /// Replies of the augmentor in the current phase.
  var proposals: [InstructionID: Proposal] = [:]
  /// The instructions that the augmentor is given in the current phase.
  var sources: [InstructionID] = []
  /// What the next tuning pool is selected from, and the student's margins by index; nil for a
  /// quarantined job.
  var candidates: [InstructionDraft] = []
  var margins: [Int: Float?] = [:]
  var judgeTrial: JudgeTrial
  var judgePairs: [JudgeTrial.Pair] = []
  /// The source of scores, which the judge's trial may have changed.
  var scores: ScoreSource
  /// The number of tuning pools so far.
  var begunIterations: Int
  /// Number of jobs that each current evaluation still waits for; `scoring`: evaluations that are
  /// being scored.
  var answersMissing: [EvaluationRun: Int] = [:]
  var scoring: Set<EvaluationRun> = []
  var evaluations: [EvaluationScore]
  /// The student that each training run exported, by iteration; none if the run had no steps.
  var exports: [Int: TrainingExport] = [:]
  /// Training runs that were in the store when the coordinator started.
  var begun: [TrainingID: RestoredTraining] = [:]
  /// Purposes for which the phase already has a job after a restart; empty once these are
  /// processed.
  var asked: Set<JobKind> = []
  var awaitingDataset: TrainingID?
  /// The current phase's training is finished, or there is nothing to train.
  var trainingDone = false
  let seeds: Seeds
  private let usesReferences: Bool

  init(settings: RunSettings, restored: RestoredRun) {
    phase = restored.phase
    seeds = Seeds(run: settings.method.seed)
    usesReferences = settings.answers == .references
    pools = Pools(
      restoring: restored.instructions, tuningIteration: restored.tuningIteration,
      iteration: max(1, restored.phase.numbers.iteration))
    evaluations = restored.evaluations
    begunIterations = restored.tuningIteration.last ?? 1
    judgeTrial = JudgeTrial(settings.scores)
    for job in restored.ended { judgeTrial.receive(job.text, scores: job.scores, to: job.purpose) }
    for job in restored.jobs where job.state == .quarantined {
      judgeTrial.receive(nil, scores: nil, to: job.job.purpose)
    }
    scores = judgeTrial.outcome?.used ?? settings.scores
    for training in restored.trainings {
      begun[training.plan.training] = training
      if let export = training.export { exports[export.training.iteration] = export }
    }
    keepReferences()
  }

  mutating func importPool(_ pool: [Instruction]) {
    pools = Pools(
      restoring: pool, tuningIteration: Array(repeating: 1, count: pool.count), iteration: 1)
    keepReferences()
  }

  /// A reference takes the place of the teacher's answer, for training and for the judge.
  private mutating func keepReferences() {
    guard usesReferences else { return }
    for instruction in pools.cache {
      if let reference = instruction.reference { keep(.text(reference), to: instruction.id) }
    }
  }

  /// The student after projector pretraining (0) or after the fine-tuning of `iteration`.
  func student(after iteration: Int, base: Digest) -> Digest {
    for earlier in stride(from: iteration, through: 0, by: -1) {
      if let export = exports[earlier] { return export.model }
    }
    return base
  }

  /// Whether this training run is finished or was rolled back.
  func isOver(_ id: TrainingID) -> Bool {
    if begun[id]?.isVoid == true { return true }
    return switch phase {
    case .preparing, .bootstrapping: false
    case .pretraining: id == .pretraining && trainingDone
    case .fineTuning(let present):
      id.iteration < present || (id.iteration == present && trainingDone)
    case .answering(let present): id.iteration < present
    case .evaluating, .checkingJudge, .selecting, .assessing, .augmenting:
      id.iteration <= iteration
    case .finished: true
    }
  }

  /// Keeps the teacher's answer to an instruction that has none yet.
  mutating func keep(_ answer: Answer, to id: InstructionID) { teacherAnswers[id] = answer }

  /// Keeps the assessment of an instruction that has none yet in this iteration.
  mutating func assess(_ id: InstructionID, _ assessment: Assessment) {
    assessments[id] = assessment
    switch assessment {
    case .judged(_, _, _, let difficult):
      assessmentCounts.judged += 1
      assessmentCounts.difficult += difficult ? 1 : 0
    case .unjudged: break
    }
  }

  /// Enters a phase and clears what only the previous one needed.
  mutating func enter(_ phase: RunPhase) {
    self.phase = phase
    asked = []
    answersMissing = [:]
    scoring = []
    trainingDone = false
    awaitingDataset = nil
    switch phase {
    case .augmenting: break
    case .preparing, .bootstrapping, .pretraining, .answering, .fineTuning, .evaluating, .assessing,
      .checkingJudge, .selecting, .finished:
      assessments = [:]
      assessmentCounts = AssessmentCounts()
    }
    truncatedAnswers = TruncatedAnswers()
    studentAnswers = [:]
    judgements = [:]
    proposals = [:]
    (sources, candidates, margins) = ([], [], [:])
    firstReplies = [:]
  }
}
