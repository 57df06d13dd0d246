public import ComdMessages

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
  /// The task type of the instruction that this question was made from.
  public var type: InstructionType?

  public var images: [Digest] { messages.flatMap(\.images) }
  /// As `Instruction.text`.
  public var text: String { messages.question }

  /// The question with an instruction's prompt.
  public init(_ instruction: Instruction) {
    messages = instruction.messages
    reference = instruction.reference
    type = instruction.type
  }

  /// The same question about other images. An image without a replacement stays.
  public func replacingImages(by replacements: [Digest: Digest]) -> EvaluationQuestion {
    var question = self
    question.messages = messages.map { $0.mapImages { replacements[$0] ?? $0 } }
    return question
  }

  public init(images: [Digest], text: String, answerPrefix: String? = nil) {
    messages = [.user(text, images: images)]
    self.answerPrefix = answerPrefix
  }
}

/// How far a subject agrees with the teacher on the validation set.
public struct ValidationCredits: Hashable, Sendable {
  /// The agreement on each item, from 0 to 1. An item that does not count has no entry.
  public var credits: [Int: Double]
  /// Messages for the run's log.
  public var note: String?
  public var warning: String?

  public init(_ credits: [Int: Double]) { self.credits = credits }
}
