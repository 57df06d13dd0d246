/// A limit of the user that allows no further request.
public enum ReachedLimit: Hashable, Sendable, CustomStringConvertible {
  /// More than `limit` requests have been sent only if the limit was lowered afterwards.
  case requests(sent: Int, limit: Int)
  case budget(spent: Double, limit: Double)

  /// The limit as a part of a sentence, such as `its limit of 500 requests`.
  public var name: String {
    switch self {
    case .requests(_, let limit): "its limit of \(limit) requests"
    case .budget(_, let limit): "its budget of \(limit)"
    }
  }

  /// The error of a command that cannot continue without another request.
  public var description: String {
    switch self {
    case .requests(let sent, let limit):
      "the teacher has been sent \(sent) requests, and the limit is \(limit): raise "
        + "--max-teacher-requests (`max_teacher_requests`) and rerun the command to resume"
    case .budget(let spent, let limit):
      "API usage has cost up to \(rounded(spent, 4)), and another request may exceed the budget "
        + "of \(limit): raise --budget (`budget`) and rerun the command to resume"
    }
  }
}
