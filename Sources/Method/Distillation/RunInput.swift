public import Domain

/// The recipe, models and data of a run, which the coordinator reads and stores before it begins.
public struct RunInput: Hashable, Codable, Sendable {
  @AnyRecipe public var recipe: any Recipe
  public var teacher: Digest
  /// The student before projector pretraining.
  public var student: Digest
  /// Whether there are captions or an `encoderTeacher`; otherwise pretraining is skipped.
  public var hasPretraining: Bool
  public var evaluationSets: [EvaluationQuestions]
  /// The validation set, taken from the user's own instructions; nil if there is none.
  public var validation: Int?
  /// Images that no instruction uses yet, available for new instructions.
  public var freshImages: [Digest]?
  /// Judge and augmentor, if they are not the teacher.
  public var judge: Digest?
  public var augmentor: Digest?
  /// The model whose image tokens the student learns in pretraining, instead of captions.
  public var encoderTeacher: Digest?
  /// Models that are served by endpoints.
  public var served: [Digest] = []
  /// The first instructions that the teacher has to generate; nil once the run has instructions.
  public var bootstrap: BootstrapPlan?
  /// Nil if the run has no limit on requests.
  public var requestPlan: RequestPlan?

  /// Whether later iterations have instructions to select from.
  public var hasCandidates: Bool { requestPlan?.candidates.isEmpty == false }

  /// Whether the numbers are in a valid range; a journal is untrusted input.
  public var isSound: Bool {
    BootstrapPlan.perImageRange.contains(bootstrap?.perImage ?? 1)
      && (0...1 << 32).contains(requestPlan?.perIteration ?? 0)
  }

  public init(
    recipe: any Recipe, teacher: Digest, student: Digest, hasPretraining: Bool,
    evaluationSets: [EvaluationQuestions]
  ) {
    self.recipe = recipe
    self.teacher = teacher
    self.student = student
    self.hasPretraining = hasPretraining
    self.evaluationSets = evaluationSets
  }
}

/// An evaluation set: questions with known answers, formatted as prompts.
public struct EvaluationQuestions: Hashable, Codable, Sendable {
  public var name: String
  public var items: [EvaluationQuestion]
  /// The same questions as the teacher is asked them; nil if its wording is the student's.
  public var teacherItems: [EvaluationQuestion]?
  public var sampling: RoleSampling
  public init(name: String, items: [EvaluationQuestion], sampling: RoleSampling) {
    self.name = name
    self.items = items
    self.sampling = sampling
  }
}

public struct EvaluationQuestion: Hashable, Codable, Sendable {
  public var messages: [Message<Digest>]
  /// Prefilled at the start of the answer.
  public var answerPrefix: String?
  /// The answer is the most likely of these; nil: free-form generation.
  public var choices: [String]?
  /// See `Instruction.reference`.
  public var reference: String?

  public var images: [Digest] { messages.flatMap(\.images) }
  /// As `Instruction.text`.
  public var text: String { messages.question }

  /// The question with an instruction's prompt.
  public init(_ instruction: Instruction) {
    (messages, reference) = (instruction.messages, instruction.reference)
  }

  public init(images: [Digest], text: String, answerPrefix: String? = nil) {
    (messages, self.answerPrefix) = ([.user(text, images: images)], answerPrefix)
  }
}
