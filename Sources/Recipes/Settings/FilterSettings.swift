import ComdSharedRules

/// The filters between the teacher's answers and the training data: `filters` in `cluster.yaml`.
///
/// They are not pinned: a user can correct them and resume without paying for answers again.
public struct FilterSettings: Hashable, Sendable {
  /// The threshold of each enabled `AnswerFilter`, by name; 0 if it has none.
  public var thresholds = AnswerFilter.defaults
  /// A shell command that filters the answers which have passed the built-in filters.
  public var command: String?
  /// The folder in which the command runs: that of the config file.
  public var commandFolder = "."
  public init() {}

  /// The value of `filters.command`.
  struct Command: Hashable, Sendable {
    var line: String
    var folder: String
  }
}
