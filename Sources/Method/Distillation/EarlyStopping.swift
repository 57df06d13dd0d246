public import ComdDomain

// Which student is kept, and when the loop stops. Both compare students item by item on the
// validation set, and act only on a one-sided 90 % confidence bound.

/// The loop stops once this many iterations together have gained less than `gainMin`.
private let earlyStoppingPatience = 2
private let gainMin = 0.02

extension Collection<EvaluationScore> {
  /// The latest iteration whose student is not significantly worse than the one with the highest
  /// score; nil until the first iteration is evaluated.
  public func bestIteration(on set: Int) -> Int? {
    let scores = students(on: set)
    guard let top = scores.highest else { return nil }
    return scores.last { $0.gainMax(over: top) >= 0 }?.iteration
  }

  /// Whether the last iterations, up to this one, are shown to have gained next to nothing.
  public func hasPlateaued(in iteration: Int, on set: Int) -> Bool {
    let scores = students(on: set).filter { $0.iteration <= iteration }
    guard let before = scores.dropLast(earlyStoppingPatience).highest else { return false }
    return scores.suffix(earlyStoppingPatience).allSatisfy { $0.gainMax(over: before) < gainMin }
  }

  private func students(on set: Int) -> [EvaluationScore] {
    filter { $0.set == set && $0.iteration > 0 && $0.subject == EvaluationSubject.student.rawValue }
      .sorted { $0.iteration < $1.iteration }
  }

  private var highest: EvaluationScore? { self.max { $0.correct < $1.correct } }
}

extension EvaluationScore {
  /// The upper confidence bound of the gain, as a fraction.
  fileprivate func gainMax(over other: EvaluationScore) -> Double {
    let both = [other, self].map { ($0.credits ?? []).map { Optional(Double($0) / 100) } }
    guard let (mean, margin) = pairedDifference(both[0], both[1]) else { return 1 }
    // Even if no item differs, a fraction of 2.3 / n may: (1 - 2.3 / n)ⁿ ≈ 0.1.
    return mean + max(margin * 1.281552 / 1.959964, 2.3 / Double(both[0].count))
  }
}

/// The mean paired difference between two subjects on the same items (second minus first), with the
/// half-width of its 95 % confidence interval.
///
/// - Parameters:
///   - first: the credit of each item, 0…1; nil if it is not graded.
///   - second: the same for the other subject.
/// - Returns: nil with fewer than two items.
public func pairedDifference(
  _ first: [Double?], _ second: [Double?]
) -> (mean: Double, margin: Double)? {
  let differences = zip(first, second).compactMap { one, other in
    one.flatMap { one in other.map { $0 - one } }
  }
  guard differences.count > 1 else { return nil }
  let count = Double(differences.count)
  let mean = differences.reduce(0, +) / count
  let variance = differences.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / (count - 1)
  return (mean, 1.959964 * (variance / count).squareRoot())
}
