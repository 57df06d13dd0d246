public import Schemas

/// One prompt that is asked about every image, and the type of its answer.
public struct ImageTask: Hashable, Sendable {
  public enum AnswerType: Hashable, Sendable {
    case text
    case choice(Choices)
    case json(JSONSchema)
  }

  public var prompt: String
  public var answer: AnswerType

  public init(prompt: String, answer: AnswerType) { (self.prompt, self.answer) = (prompt, answer) }
}
