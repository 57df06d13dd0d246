import ComdData
import ComdMessages
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules

/// Reads the models' answers to a task from the run's ledger, which is the only place that has
/// them.
struct TaskAnswerReader {
  let plan: TaskPlan
  let validation: TaskValidation
  /// The iteration whose student is saved.
  let savedIteration: Int
  /// The teacher's replies about `validation.images`, by index.
  let teacher: [Int: GenerationResult]
  private let store: RunStore
  private let validationIndex: Int

  /// - Parameter validationIndex: the index of the validation set among the evaluation sets.
  init(
    to task: ImageTask, plan: TaskPlan, in store: RunStore, validationIndex: Int,
    savedIteration: Int
  )
    throws
  {
    self.plan = plan
    self.store = store
    self.validationIndex = validationIndex
    self.savedIteration = savedIteration
    validation = plan.validation(of: task)
    teacher = try store.results(of: .evaluation(.teacher, set: validationIndex, iteration: 0))
  }

  var teacherPrior: (prior: [Double]?, note: String?) { validation.teacherPrior(teacher) }

  /// The answers of the teacher and the saved student about the images that are not trained on.
  ///
  /// - Parameter baseline: the student's answers before fine-tuning; nil if it was not fine-tuned.
  func evaluatedImages(baseline: [Digest: TaskAnswer]? = nil) throws -> [EvaluatedImage] {
    let replies = try store.results(
      of: .evaluation(.student, set: validationIndex, iteration: savedIteration))
    let student = validation.answers(in: replies, isZeroShot: false)
    return validation.evaluatedImages(
      teacher: teacher, untrained: baseline ?? student, student: student)
  }

  /// The teacher's valid answers that are published, by image: those about the evaluated images,
  /// and about the training images of the iterations up to this one.
  func teacherAnswers(upTo iteration: Int = .max) throws -> [Digest: TaskAnswer] {
    var replies: [Digest: GenerationResult] = [:]
    for (item, image) in plan.split.evaluation.enumerated() {
      replies[image.digest] = teacher[item]
    }
    let trainingReplies = try store.results(of: .imageAnswers)
    for image in try store.trainingImages(upTo: iteration) {
      replies[image.digest] = trainingReplies[image.number]
    }
    let prior = teacherPrior.prior
    return replies.compactMapValues { validation.task.answer(in: $0, prior: prior) }
  }

  /// The images whose answer calibration has corrected.
  func correctedImages() throws -> Set<Digest> {
    if teacherPrior.prior == nil { return [] }
    return try Set(teacherAnswers().filter(\.value.isCorrected).keys)
  }

  /// The teacher's valid answers about the training images of the iterations up to this one. An
  /// image with a label has none.
  func teacherExamples(upTo iteration: Int = .max) throws -> [TaskExample] {
    let replies = try store.results(of: .imageAnswers)
    let prior = teacherPrior.prior
    return try store.trainingImages(upTo: iteration).compactMap { image in
      replies[image.number].flatMap {
        TaskExample(image, reply: $0, to: validation.task, prior: prior)
      }
    }
  }
}
