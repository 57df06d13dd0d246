public import ComdData
public import ComdMessages

// The names that the recipes give to their phases and requests. They are stored in a run's
// database, where reports and the dashboard look them up, so a change needs a new format version.

extension RunPhase {
  /// The teacher generates the first instructions, in a run that has only images.
  public static let bootstrapping = RunPhase("bootstrapping")
  /// The student's projector is trained on captions.
  public static let pretraining = RunPhase("pretraining")
  /// The judge is tested on pairs whose better answer is known.
  public static let checkingJudge = RunPhase("judge-check")
  /// The student answers every image of a folder that is to be labeled.
  public static let predicting = RunPhase("predicting")
  /// The teacher replaces the student's most likely errors, and checks a random sample.
  public static let certifying = RunPhase("certifying")

  /// The teacher answers the iteration's new instructions or images. In iteration 0, it writes
  /// instructions with their answers, which complete the user's own.
  public static func answering(_ iteration: Int) -> RunPhase {
    RunPhase("answering", iteration: iteration)
  }

  /// Vision encoders compute features, and a classifier's heads are fitted on them.
  public static func probing(_ iteration: Int) -> RunPhase {
    RunPhase("probing", iteration: iteration)
  }

  /// The untrained student answers other instructions about the training images.
  public static func replaying(_ iteration: Int) -> RunPhase {
    RunPhase("replaying", iteration: iteration)
  }

  /// The student is fine-tuned on the teacher's answers.
  public static func fineTuning(_ iteration: Int) -> RunPhase {
    RunPhase("tuning", iteration: iteration)
  }

  /// The student answers the evaluation sets. Iteration 0 is the student before fine-tuning, and
  /// includes the teacher.
  public static func evaluating(_ iteration: Int) -> RunPhase {
    RunPhase("evaluating", iteration: iteration)
  }

  /// The judge compares the validation answers that only a reader can compare, after the last
  /// iteration. In iteration 0, it is only tested.
  public static func judging(_ iteration: Int) -> RunPhase {
    RunPhase("judging", iteration: iteration)
  }

  /// The student answers candidates, to choose those that the teacher answers next.
  public static func selecting(_ iteration: Int) -> RunPhase {
    RunPhase("selecting", iteration: iteration)
  }

  /// Both models' answers are judged in both orders. If the student selects its instructions, this
  /// precedes the iteration's fine-tuning.
  public static func assessing(_ iteration: Int) -> RunPhase {
    RunPhase("assessing", iteration: iteration)
  }

  /// The augmentor writes new instructions. Those of iteration 0 complete the user's own.
  public static func augmenting(_ iteration: Int) -> RunPhase {
    RunPhase("augmenting", iteration: iteration)
  }
}

extension JobArray {
  /// The one request for the PyTorch engine's test of the student.
  public static let selfTest = JobArray("self-test", role: .student)
  /// Indexed by `BootstrapPlan.Item.index`.
  public static let firstInstructions = JobArray("first instructions", role: .teacher, unit: .image)
  /// The teacher's answers to the instructions of all iterations.
  public static let teacherAnswers = JobArray("teacher answers", role: .teacher, unit: .instruction)
  /// The teacher's answers about a task's training images, indexed by the images' numbers.
  public static let imageAnswers = JobArray("answers about images", role: .teacher, unit: .image)
  /// The teacher's answers for the certificates of a folder, indexed by the images' contents.
  public static let certificateAnswers = JobArray(
    "answers for certificates", role: .teacher, unit: .image)
  /// The requests that complete a small validation set, indexed by `AugmentorRequest.index`.
  public static let validationInstructions = JobArray("validation instructions", role: .augmentor)
  /// The questions of a `ListTrial` that are asked again singly, indexed by their position.
  public static let listTrial = JobArray("list trial", role: .teacher)
  /// Indexed by `JudgeTrial.Question.index`.
  public static let judgeTrial = JobArray("judge trial", role: .judge)
  /// The same, with answers to validation questions.
  public static let validationJudgeTrial = JobArray("judge trial on validation", role: .judge)
  /// The untrained student's answers, indexed by the taught instructions that bring them.
  public static let replayedAnswers = JobArray("replayed answers", role: .student)

  /// Requests that only make the student encode an image, indexed by its `Digest.jobIndex`.
  public static let encodedImages = JobArray("encoded images", role: .student, unit: .image)

  /// The student's answers to the instructions of `FormCheck`, indexed by their position.
  public static func formChecks(iteration: Int) -> JobArray {
    JobArray("form checks \(iteration)", role: .student)
  }

  /// The judgments for the verdict after an iteration.
  public static func validationJudgments(iteration: Int, order: PresentationOrder) -> JobArray {
    let first = order == .teacherFirst ? "teacher" : "student"
    return JobArray("validation judgments \(iteration), \(first) first", role: .judge)
  }

  public static func studentAnswers(iteration: Int) -> JobArray {
    JobArray("student answers \(iteration)", role: .student, unit: .instruction)
  }

  /// - Parameter attempt: starts at 1, and increases whenever the judge's reply has no scores.
  public static func judgments(iteration: Int, order: PresentationOrder, attempt: Int) -> JobArray {
    let first = order == .teacherFirst ? "teacher" : "student"
    let name = "judgments \(iteration), \(first) first, attempt \(attempt)"
    return JobArray(name, role: .judge, unit: .instruction)
  }

  /// The student's answers to an iteration's candidates.
  public static func candidates(iteration: Int) -> JobArray {
    JobArray("candidates \(iteration)", role: .student)
  }

  /// Indexed by `AugmentorRequest.index`.
  public static func newInstructions(iteration: Int) -> JobArray {
    JobArray("new instructions \(iteration)", role: .augmentor)
  }

  /// Like `newInstructions`, if the teacher also writes the answers.
  public static func answeredInstructions(iteration: Int) -> JobArray {
    JobArray("answered instructions \(iteration)", role: .augmentor)
  }

  /// The teacher's answers to one turn of the validation set's conversations, counted from 1.
  public static func validationTurns(_ turn: Int) -> JobArray {
    JobArray("validation turn \(turn)", role: .teacher)
  }

  /// Indexed by `QuestionList.index`.
  public static func listedAnswers(iteration: Int) -> JobArray {
    JobArray("listed answers \(iteration)", role: .teacher)
  }

  /// A model's answers to the evaluation set at index `set`. The teacher's have iteration 0.
  public static func evaluation(_ subject: EvaluationSubject, set: Int, iteration: Int) -> JobArray
  {
    JobArray("evaluation \(iteration) of the \(subject.rawValue) on set \(set)", role: subject.role)
  }

  /// The feature vectors from one vision encoder, indexed by `Digest.jobIndex` of the image.
  public static func features(of extractor: Digest) -> JobArray {
    JobArray("features \(extractor.hex.prefix(16))", role: .student, unit: .image)
  }
}

extension Digest {
  /// An index in a `JobArray` that depends only on this content.
  public var jobIndex: Int { Int(words.0 >> 1) }
}

extension InstructionID {
  /// The instruction's index in a `JobArray`.
  public var jobIndex: Int { Int(number) }
}
