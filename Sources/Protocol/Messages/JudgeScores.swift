/// Which model's answer comes first in the judge's prompt.
public enum PresentationOrder: Int, Hashable, Sendable, CaseIterable {
  case teacherFirst, studentFirst
}

/// The judge's score scale, from worst to best.
public let scoreScale = 1...10
/// `scoreScale` as a continuous range, for means and expected values.
public let scoreRange = Double(scoreScale.lowerBound)...Double(scoreScale.upperBound)

/// A judge's scores of the first and the second answer in its prompt, with two decimals.
public struct JudgeScores: Hashable, Sendable, CustomStringConvertible {
  /// The valid range of a score in hundredths.
  public static let hundredthsRange = 100 * scoreScale.lowerBound...100 * scoreScale.upperBound

  public let firstHundredths: Int
  public let secondHundredths: Int

  /// - Precondition: both are within `hundredthsRange`.
  public init(hundredths first: Int, _ second: Int) {
    precondition(Self.hundredthsRange ~= first && Self.hundredthsRange ~= second)
    firstHundredths = first
    secondHundredths = second
  }

  /// Clamps two scores to `scoreRange` and rounds them; NaN becomes the lowest score.
  public init(_ first: Double, _ second: Double) {
    func hundredths(_ score: Double) -> Int {
      Int((100 * min(.maximum(score, scoreRange.lowerBound), scoreRange.upperBound)).rounded())
    }
    self.init(hundredths: hundredths(first), hundredths(second))
  }

  /// Assigns the scores to teacher and student.
  public func pair(in order: PresentationOrder) -> ScorePair {
    let first = Double(firstHundredths) / 100
    let second = Double(secondHundredths) / 100
    return switch order {
    case .teacherFirst: ScorePair(teacher: first, student: second)
    case .studentFirst: ScorePair(teacher: second, student: first)
    }
  }

  /// The two scores, as in `7.43 2.08`.
  public var description: String {
    [firstHundredths, secondHundredths].map { "\($0 / 100).\($0 / 10 % 10)\($0 % 10)" }
      .joined(separator: " ")
  }
}

/// The two scores from one judgement, each within `scoreRange`: eq. 5 in one order.
public struct ScorePair: Hashable, Sendable {
  public var teacher: Double
  public var student: Double
  public init(teacher: Double, student: Double) {
    self.teacher = teacher
    self.student = student
  }
}
