public import ComdMessages

/// The model that is evaluated. The raw value is the name in reports.
public enum EvaluationSubject: String, Hashable, Sendable, CaseIterable {
  case teacher, student
  /// The student without the images: a text-only baseline.
  case studentBlind = "student-blind"
  /// The student with another validation image in the place of each question's own.
  case studentControl = "student-control"

  public var role: ModelRole { self == .teacher ? .teacher : .student }
}

/// The score of a model on one evaluation set.
public struct EvaluationScore: Hashable, Codable, Sendable {
  /// The raw value of an `EvaluationSubject`.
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
