public import Domain
public import Foundation

/// The numbers in a run's report, all of them read from the tables.
public struct ReportFacts: Hashable, Sendable {
  public var phase: RunPhase
  /// Stage 1; nil before it is planned.
  public var pretraining: TrainingFacts?
  /// By index, from 1.
  public var iterations: [IterationFacts]
  /// Scores before the first iteration: the student's after stage 1, and the teacher's.
  public var firstEvaluations: [EvaluationScore]
  public var jobs: JobFacts
  /// One entry for each start of a worker's process, in the order in which they joined.
  public var workers: [WorkerFacts]
}

public struct TrainingFacts: Hashable, Sendable {
  /// Steps committed.
  public var steps: Int
  public var lossFirst: Double?
  public var lossLast: Double?
  /// The finished student; nil during the training.
  public var export: TrainingExport?
}

public struct IterationFacts: Hashable, Sendable {
  public var index: Int
  public var tuning: TrainingFacts?
  public var assessment: AssessmentFacts
  public var augmentation: AugmentationFacts
  /// Size of this iteration's tuning pool.
  public var tuningPool: Int
  /// Size of the cache pool after this iteration, with the instructions that it added.
  public var cachePool: Int
  public var evaluations: [EvaluationScore]
}

public struct AssessmentFacts: Hashable, Sendable {
  /// `judged` and `unparsed` together.
  public var instructions: Int
  public var judged: Int
  public var unparsed: Int
  /// Judged instructions without those whose answers have the highest scores in both orders: equal
  /// answers get them without a judge.
  public var compared: Int
  /// Those of them for which both orders prefer the same answer, or neither prefers one.
  public var orderConsistent: Int
  public var difficult: Int
  public var easy: Int
}

public struct AugmentationFacts: Hashable, Sendable {
  public var asked: Int
  public var accepted: Int
  public var rejectedRougeL: Int
  public var rejectedEmpty: Int
  public var rejectedForm: Int
  public var failed: Int
}

public struct JobFacts: Hashable, Sendable {
  public var created: Int
  /// Finished by a worker's result.
  public var accepted: Int
  /// Finished by a result that was known already.
  public var reused: Int
  public var attempts: Int
  /// Attempts after the first one of their job.
  public var reassigned: Int
  public var failures: Int
  public var duplicatesCompared: Int
  public var duplicatesDiffering: Int
  /// Training steps of which two workers computed each gradient.
  public var stepsConfirmed = 0
  public var quarantined: Int
  /// Finished jobs without a stored result and, in a finished run, unfinished jobs: always 0 unless
  /// something is wrong.
  public var lost: Int
}

public struct WorkerFacts: Hashable, Sendable {
  public var worker: WorkerID
  public var kernelSet: String?
  public var joined: Date?
  public var left: Date?
  public var reason: String?
  /// Results accepted from it.
  public var jobs: Int
  public var busy: Duration
}

/// An event in the run's history, for reports and people. It is not part of the run's state.
public struct HistoryEvent: Hashable, Sendable {
  /// Kinds of events: a phase began; a training's members changed.
  public static let phase = "phase"
  public static let training = "training"
  /// A worker was found to compute wrongly; the subject is its name.
  public static let wrongWorker = "wrong worker"

  public var at: Date
  public var kind: String
  public var subject: String
  public var words: String
  public init(at: Date = Date(), kind: String, subject: String, words: String) {
    self.at = at
    self.kind = kind
    self.subject = subject
    self.words = words
  }
}

/// A history event with its number, from 1.
public struct HistoryEntry: Hashable, Sendable {
  public var number: Int64
  public var event: HistoryEvent
}

/// The teacher's answer to an instruction.
public struct StoredAnswer: Hashable, Sendable {
  public var instruction: Instruction
  public var answer: String
  /// It ended because no more tokens were allowed.
  public var isCutOff: Bool
}

/// Both models' answers to one instruction, and the judge's scores.
public struct JudgedAnswers: Hashable, Sendable {
  public var instruction: InstructionID
  public var question: String
  public var teacher: String
  public var student: String
  /// The scores in both orders.
  public var teacherFirst: ScorePair
  public var studentFirst: ScorePair
}
