/// How many of the teacher's answers calibration has replaced with another choice.
///
/// Whatever presents such answers as the teacher's has to say so.
public struct Corrections: Codable, Equatable, Sendable {
  public var count: Int
  /// The number of all answers, corrected or not.
  public var total: Int

  /// Nil if no answer is corrected.
  public init?(count: Int, of total: Int) {
    guard count > 0 else { return nil }
    self.count = count
    self.total = total
  }

  public var sentence: String {
    "Calibration has corrected \(count) of the teacher's \(total) answers for its bias toward some "
      + "choices."
  }
}
