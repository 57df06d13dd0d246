public import Foundation

/// An event in the run's history, for reports and people. It is not part of the run's state.
public struct HistoryEvent: Hashable, Sendable {
  /// Kinds of events: a phase began; a training run's members changed.
  public static let phase = "phase"
  public static let training = "training"
  /// A worker was found to be faulty; the subject is its name.
  public static let faultyWorker = "wrong worker"
  /// A job was quarantined; the subject is its phase.
  public static let quarantine = "given up"

  public var at: Date
  public var kind: String
  public var subject: String
  public var words: String
  public init(at: Date = Date(), kind: String, subject: String, words: String) {
    self.at = at
    self.kind = kind
    self.subject = subject
    self.words = words
  }
}
