import ComdModelTypes

/// A mean over validation questions, with its 95 % confidence interval.
///
/// Questions about the same image are not independent. Each interval is therefore that of a smaller
/// sample of independent questions, whose size follows from the variance between the images.
///
/// - Source: Korn and Graubard 1998, Survey Methodology 24.
public struct Estimate: Codable, Equatable, Sendable {
  public var value: Double
  public var lower: Double
  public var upper: Double

  private static let tail = 0.025

  /// - Parameter credits: for each image, the agreement on each of its questions, from 0 to 1.
  /// - Precondition: there is at least one question.
  init(ofCredits credits: [[Double]]) {
    value = mean(of: credits.joined())
    let size = effectiveSize(of: credits)
    let interval = exactInterval(value * size, of: size, tail: Self.tail)
    lower = interval.lowerBound
    upper = interval.upperBound
  }

  /// - Parameter changes: for each image, the change in agreement on each of its questions.
  /// - Precondition: there is at least one question.
  init(ofChanges changes: [[Double]]) {
    value = mean(of: changes.joined())
    let size = effectiveSize(of: changes)
    let wins = size * mean(of: changes.joined().map { max(0, $0) })
    let losses = size * mean(of: changes.joined().map { max(0, -$0) })
    let interval = pairedInterval(wins: wins, losses: losses, of: size, tail: Self.tail)
    lower = interval.lowerBound
    upper = interval.upperBound
  }
}

private func mean(of values: some Collection<Double>) -> Double {
  values.reduce(0, +) / Double(values.count)
}

/// How many independent values are as informative as these groups of values.
private func effectiveSize(of groups: [[Double]]) -> Double {
  let count = Double(groups.joined().count)
  let average = mean(of: groups.joined())
  let valueSquares = groups.joined().reduce(0) { $0 + ($1 - average).squared }
  let groupSquares = groups.reduce(0) { sum, group in
    sum + (group.reduce(0, +) - Double(group.count) * average).squared
  }
  // The size if the values of a group are all alike (Kish 1965), which is the worst case.
  let least = count * count / groups.reduce(0) { $0 + Double($1.count).squared }
  // In simulations, fewer groups than this underestimated their variance too often.
  let groupsMin = 10.0
  guard least >= groupsMin, valueSquares > 1e-12 else { return least }

  let designEffect = max(1, groupSquares / valueSquares * least / (least - 1))
  // That variance is itself uncertain.
  let correction = (tQuantile(degrees: count - 1) / tQuantile(degrees: least - 1)).squared
  return max(least, count / designEffect * correction)
}

/// The 97.5th percentile of Student's t-distribution.
private func tQuantile(degrees: Double) -> Double {
  bisect(0...13) { betaCDF(degrees / (degrees + $0 * $0), degrees / 2, 0.5) < 0.05 }
}
