public import ComdTaskRules

/// What the teacher has said about an image.
public enum TeacherReply: Equatable, Sendable {
  /// The values are those of a `TaskAnswer`.
  case answer(String, isTruncated: Bool = false, isCorrected: Bool = false)
  /// The teacher refused, failed, or wrote something that is not of the task's type.
  case unanswered

  /// The answer's text, or nil if there is no answer.
  public var text: String? {
    switch self {
    case .answer(let text, _, _): text
    case .unanswered: nil
    }
  }
}

/// The answers that take the place of the student's, from all commands on a run.
public struct KnownAnswers: Sendable {
  /// The replies of the run's own teacher.
  public var teacher: [ContentID: TeacherReply] = [:]
  /// Human labels and the decisions of a review. No certificate counts these images.
  public var labels: [ContentID: String] = [:]
  /// The images that the teacher did not answer completely while the student was trained. Their
  /// replies are fetched first, so that the output can mark them.
  public var incomplete: Set<ContentID> = []

  public init() {}

  /// Whether the teacher need not be asked about an image.
  func covers(_ content: ContentID) -> Bool { teacher[content] != nil || labels[content] != nil }
}
