import ComdCoordinatorRuntime
import ComdMessages
import ComdTaskRules

/// A kind of student for a task, such as `ClassifierKind` or `VLMKind`. docs/extending.md adds a
/// third.
///
/// A student is a model folder in the run's store, and is identified by the digest of its manifest.
/// The methods are called again when a run resumes, so they do their work in `RunContext.phase`.
protocol StudentKind {
  /// The student before it has seen any answer; nil if there is none that could be evaluated.
  func initialStudent(_ run: RunContext) async throws -> Digest?

  /// Returns the student of an iteration. It has to end with `RunContext.train` or
  /// `PlannedTask.adopt`, because these make the student one of the run's results.
  ///
  /// - Parameter previous: the student of the iteration before, or the initial one.
  func train(_ previous: Digest?, on answered: TrainingSet, _ run: RunContext) async throws
    -> Digest

  /// How a student is asked about an image. The request goes to a worker, unless the ledger already
  /// has its answer: see `PlannedTask.keep`.
  func prompt(isTrained: Bool) -> TaskPrompt

  /// What the verdict and the model card say about an iteration's student.
  func describeStudent(of iteration: Int) throws -> StudentDescription
}

/// A kind of student that can be refitted in seconds, and so selects its own training images before
/// it is trained in full: see `distillTaskActively`.
protocol ActiveLearner: StudentKind {
  /// Returns the candidates that the teacher should answer next, in their order. It is called
  /// inside `RunContext.once`, and enters a phase before it sends requests.
  ///
  /// - Parameter batchSize: decides how many to select, given how unsure the student is.
  func select(
    from candidates: [TaskSplit.Item], given answered: TrainingSet, _ run: RunContext,
    batchSize: (StudentUncertainty) throws -> Int
  ) async throws -> [TaskSplit.Item]
}

/// How unsure a student that is fitted on the answers so far is of the candidates.
package struct StudentUncertainty {
  /// For each candidate, the probability that the teacher disagrees with the student.
  package var errors: [Float]
  /// The estimated fraction of the teacher's answers that nothing in the image predicts.
  package var noise: Double
  /// The number of examples that the student is fitted on.
  package var examples: Int
}

/// What is particular to one kind of student in a verdict and a model card.
struct StudentDescription {
  /// The start of the model card's first sentence, such as "Fine-tuned from X", in Markdown.
  var origin: String
  /// The `pipeline_tag` of the Hugging Face Hub.
  var pipelineTag = "image-classification"
  /// Markdown that follows the commands in the card's section "Use".
  var usage = ""
  /// The answers about the validation images before fine-tuning; nil if nothing was fine-tuned.
  var baseline: [Digest: TaskAnswer]?
  /// Nil if workers have measured the speed while they evaluated the student.
  var speed: (imagesPerSecond: Double?, peakBytes: Int?)?
  /// How the encoder of a classifier was chosen.
  var classifier: ClassifierReport?
  /// A drop in agreement on unseen folders or series, if cross-validation has found one.
  var gap: AgreementGap?
  /// Nil unless the class names often contradict the teacher.
  var secondOpinion: SecondOpinion?
  /// Where the run's ledger has the features from which `comd predict` can compute answers.
  var features: StoredFeatures?
}
