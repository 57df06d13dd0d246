/// The name of a part of a run, such as `answering 2`. Recipes choose the names, and the
/// coordinator shows them in the status, the log and the report.
public struct RunPhase: Hashable, Sendable {
  /// What the run does in this phase, as one word.
  public var kind: String
  /// Nil for a phase that occurs only once.
  public var iteration: Int?

  public init(_ kind: String, iteration: Int? = nil) {
    self.kind = kind
    self.iteration = iteration
  }

  /// Every run begins here: its models and data are read and checked.
  public static let preparing = RunPhase("preparing")
  /// Every run ends here.
  public static let finished = RunPhase("finished")

  /// The stable name, in JSON, metrics and the database.
  public var name: String { iteration.map { "\(kind) \($0)" } ?? kind }

  /// The display name, for logs and messages.
  public var title: String { phaseTitle(name) }
}

/// Returns `RunPhase.title` of the phase with this `name`.
public func phaseTitle(_ name: String) -> String {
  name.hasPrefix("tuning") ? "fine-" + name : name
}
