import ComdMessages

/// The students' scores on the validation set, which decide which student is kept and when the loop
/// stops. Both decisions compare students item by item, and act only on a one-sided 90 % confidence
/// bound.
public struct ValidationHistory: Sendable {
  /// The loop stops once this many iterations together have gained less than `gainMin`.
  private static let patience = 2
  private static let gainMin = 0.02
  private static let tail = 0.1

  /// Those of the fine-tuned students, by iteration.
  private let scores: [EvaluationScore]
  private let groups: [Int?]

  /// - Parameters:
  ///   - set: the index of the validation set among the evaluation sets.
  ///   - groups: `Estimate.Observation.group` for each of a score's credits.
  public init(_ scores: some Sequence<EvaluationScore>, on set: Int, groups: [Int?] = []) {
    self.scores = scores.filter {
      $0.set == set && $0.iteration > 0 && $0.subject == EvaluationSubject.student.rawValue
    }.sorted { $0.iteration < $1.iteration }
    self.groups = groups
  }

  /// The latest iteration whose student is not significantly worse than the one with the highest
  /// score; nil until the first iteration is evaluated.
  public var bestIteration: Int? {
    guard let top = highest(of: scores) else { return nil }
    return scores.last { gainMax(of: $0, over: top) >= 0 }?.iteration
  }

  /// Whether the last iterations, up to this one, are shown to have gained next to nothing.
  public func hasPlateaued(in iteration: Int) -> Bool {
    let known = scores.filter { $0.iteration <= iteration }
    guard let before = highest(of: known.dropLast(Self.patience)) else { return false }
    return known.suffix(Self.patience).allSatisfy { gainMax(of: $0, over: before) < Self.gainMin }
  }

  private func highest(of scores: [EvaluationScore]) -> EvaluationScore? {
    scores.max { $0.correct < $1.correct }
  }

  /// The upper confidence bound of the gain, as a fraction.
  private func gainMax(of score: EvaluationScore, over other: EvaluationScore) -> Double {
    let changes = zip(score.credits ?? [], other.credits ?? []).enumerated().map { item, credits in
      let change = (Double(min(100, credits.0)) - Double(min(100, credits.1))) / 100
      return Estimate.Observation(change, group: item < groups.count ? groups[item] : nil)
    }
    return changes.count < 2 ? 1 : Estimate(ofChanges: changes, tail: Self.tail).upper
  }
}
