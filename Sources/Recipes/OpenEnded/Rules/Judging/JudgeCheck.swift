public import ComdMessages

/// How well a judge distinguishes correct answers from incorrect ones.
public struct JudgeCheck: Hashable, Codable, Sendable {
  public private(set) var pairs = 0
  /// Pairs whose correct answer got the higher mean score over both orders.
  public private(set) var agreed = 0
  /// Pairs with equal mean scores.
  public private(set) var tied = 0
  /// Pairs whose verdict was unchanged when the answers were swapped.
  public private(set) var consistent = 0
  /// Pairs with a reply that could not be parsed.
  public private(set) var unread = 0

  public init() {}

  /// Adds the scores of both orders, with the correct answer in the teacher's place; nil if a reply
  /// could not be parsed.
  public mutating func add(teacherFirst: ScorePair?, studentFirst: ScorePair?) {
    pairs += 1
    guard let teacherFirst, let studentFirst else {
      unread += 1
      return
    }
    let mean = meanScores(teacherFirst: teacherFirst, studentFirst: studentFirst)
    if mean.teacher == mean.student { tied += 1 }
    if mean.teacher > mean.student { agreed += 1 }
    if isOrderConsistent(teacherFirst: teacherFirst, studentFirst: studentFirst) { consistent += 1 }
  }

  /// The judge's accuracy on the pairs. Ties and unparsable replies count half, like a coin toss.
  public var agreement: Double {
    pairs == 0 ? 0 : (Double(agreed) + Double(tied + unread) / 2) / Double(pairs)
  }
}
