import ComdBasics

/// A mean over questions or images, with its confidence interval. This is comd's one interval for
/// an accuracy, an agreement, or the difference of two.
///
/// Related questions, such as those about one image, are not independent. Each interval is
/// therefore that of a smaller sample of independent questions: see `effectiveSize(of:)`.
public struct Estimate: Codable, Equatable, Sendable {
  /// The result on one question.
  public struct Observation: Sendable {
    public var value: Double
    /// Related questions have the same group; nil for a question that is related to none.
    public var group: Int?
    /// How many questions it stands for, if only a sample of its kind is measured.
    public var weight: Double

    public init(_ value: Double, group: Int? = nil, weight: Double = 1) {
      self.value = value
      self.group = group
      self.weight = weight
    }
  }

  /// The probability with which each end of a 95 % interval errs.
  public static let standardTail = 0.025

  public var value: Double
  public var lower: Double
  public var upper: Double

  public var interval: ClosedRange<Double> { lower...max(lower, upper) }

  public init(value: Double, lower: Double, upper: Double) {
    self.value = value
    self.lower = lower
    self.upper = upper
  }

  /// A fraction of `size` independent questions, with the interval of Clopper and Pearson.
  public init(fraction: Double, of size: Double, tail: Double = standardTail) {
    let interval = exactInterval(fraction * size, of: size, tail: tail)
    self.init(value: fraction, lower: interval.lowerBound, upper: interval.upperBound)
  }

  /// - Parameter credits: the credit of each question, from 0 to 1.
  /// - Precondition: there is at least one question.
  public init(ofCredits credits: [Observation], tail: Double = standardTail) {
    self.init(fraction: credits.mean(\.value), of: effectiveSize(of: credits), tail: tail)
  }

  /// The paired difference of two models, with the interval of Tango.
  ///
  /// - Parameter changes: the difference of their credits on each question, from -1 to 1.
  /// - Precondition: there is at least one question.
  public init(ofChanges changes: [Observation], tail: Double = standardTail) {
    let size = effectiveSize(of: changes)
    let wins = size * changes.mean { max(0, $0.value) }
    let losses = size * changes.mean { max(0, -$0.value) }
    let interval = pairedInterval(wins: wins, losses: losses, of: size, tail: tail)
    self.init(value: changes.mean(\.value), lower: interval.lowerBound, upper: interval.upperBound)
  }
}

extension Estimate {
  /// The mean of scores that vary by degrees, such as ROUGE-L, or of their paired differences. It
  /// has Student's t interval, with the variance between the groups.
  ///
  /// - Returns: nil if there are fewer than two groups.
  public init?(ofScores scores: [Observation], tail: Double = standardTail) {
    let groups = scores.byGroup
    guard groups.count > 1 else { return nil }
    let mean = scores.mean(\.value)
    let total = scores.reduce(0) { $0 + $1.weight }
    let squares = groups.reduce(0.0) { sum, group in
      sum + group.reduce(0) { $0 + $1.weight * ($1.value - mean) }.squared
    }
    let degrees = Double(groups.count - 1)
    let standardError = (squares * (degrees + 1) / degrees).squareRoot() / total
    let margin = tQuantile(degrees: degrees, tail: tail) * standardError
    self.init(value: mean, lower: mean - margin, upper: mean + margin)
  }

  /// The ratio of two mean scores on the same questions, with the interval of the delta method.
  ///
  /// - Returns: nil if there are fewer than two groups.
  /// - Precondition: the mean of `baseline` is positive.
  public init?(ofScores scores: [Observation], over baseline: [Double], tail: Double = standardTail)
  {
    self.init(ofScores: ratioTerms(of: scores, over: baseline), tail: tail)
  }

  /// The mean of independent values, such as losses, with Student's t interval.
  ///
  /// - Precondition: there are at least two values.
  init(meanOf values: [Double]) {
    let margin = tQuantile(degrees: Double(values.count - 1)) * values.varianceOfMean.squareRoot()
    self.init(value: values.mean, lower: values.mean - margin, upper: values.mean + margin)
  }

  /// The difference of two independent means, with Welch's interval. It takes the degrees of
  /// freedom of the smaller sample, which is conservative.
  ///
  /// - Precondition: each sample has at least two values.
  init(meanOf values: [Double], minusMeanOf others: [Double]) {
    let difference = values.mean - others.mean
    let standardError = (values.varianceOfMean + others.varianceOfMean).squareRoot()
    let margin = tQuantile(degrees: Double(min(values.count, others.count) - 1)) * standardError
    self.init(value: difference, lower: difference - margin, upper: difference + margin)
  }
}

extension [Double] {
  fileprivate var mean: Double { reduce(0, +) / Double(count) }

  fileprivate var varianceOfMean: Double {
    let mean = mean
    return reduce(0) { $0 + ($1 - mean).squared } / Double(count * (count - 1))
  }
}

/// Terms whose mean is the ratio of two mean scores, and which vary as that ratio does.
///
/// - Precondition: the mean of `baseline` is positive.
public func ratioTerms(of scores: [Estimate.Observation], over baseline: [Double])
  -> [Estimate.Observation]
{
  let weighted = zip(scores, baseline).map { Estimate.Observation($1, weight: $0.weight) }
  let baselineMean = weighted.mean(\.value)
  let ratio = scores.mean(\.value) / baselineMean
  return zip(scores, baseline).map { score, other in
    let term = ratio + (score.value - ratio * other) / baselineMean
    return Estimate.Observation(term, group: score.group, weight: score.weight)
  }
}

/// How many independent questions are as informative as these, by the variance between their
/// groups. If all values are equal, it assumes the worst: that a group's values always are.
///
/// - Source: Korn and Graubard 1998, Survey Methodology 24; Kish 1965 for the weights.
public func effectiveSize(of observations: [Estimate.Observation]) -> Double {
  let groups = observations.byGroup
  let total = observations.reduce(0) { $0 + $1.weight }
  if total == 0 { return 0 }
  // The sizes if the values are all independent, and if those of a group are all alike.
  let most = total.squared / observations.reduce(0) { $0 + $1.weight.squared }
  let least =
    total.squared
    / groups.reduce(0) { sum, group in sum + group.reduce(0) { $0 + $1.weight }.squared }
  let average = observations.mean(\.value)
  let variance = observations.mean { ($0.value - average).squared }
  // In simulations, fewer groups than this underestimated their variance too often.
  let groupsMin = 10.0
  guard least >= groupsMin, least < most, variance > 1e-12 else { return least }

  let groupSquares = groups.reduce(0) { sum, group in
    sum + group.reduce(0) { $0 + $1.weight * ($1.value - average) }.squared
  }
  let varianceOfMean = groupSquares / total.squared * least / (least - 1)
  let size = min(most, variance / max(1e-300, varianceOfMean))
  // That variance is itself uncertain.
  let correction = (tQuantile(degrees: most - 1) / tQuantile(degrees: least - 1)).squared
  return max(least, size * correction)
}

/// Numbers the groups of related questions: those with the same images. A question without an
/// image has no group.
public func groups<Image: Hashable>(ofImages images: [[Image]]) -> [Int?] {
  var numbers: [[Image]: Int] = [:]
  return images.map { shown in
    if shown.isEmpty { return nil }
    let number = numbers[shown] ?? numbers.count
    numbers[shown] = number
    return number
  }
}

extension [Estimate.Observation] {
  fileprivate func mean(_ value: (Element) -> Double) -> Double {
    reduce(0) { $0 + $1.weight * value($1) } / reduce(0) { $0 + $1.weight }
  }

  /// In the order of their first questions, so that sums are rounded alike in every run.
  fileprivate var byGroup: [[Element]] {
    var groups: [[Element]] = []
    var positions: [Int: Int] = [:]
    for observation in self {
      if let position = observation.group.flatMap({ positions[$0] }) {
        groups[position].append(observation)
      } else {
        if let group = observation.group { positions[group] = groups.count }
        groups.append([observation])
      }
    }
    return groups
  }
}

/// The value that Student's t-distribution exceeds with the probability `tail`.
private func tQuantile(degrees: Double, tail: Double = Estimate.standardTail) -> Double {
  // With one degree of freedom it is largest, and just below 1 / (π tail).
  bisect(0...0.325 / tail) { betaCDF(degrees / (degrees + $0 * $0), degrees / 2, 0.5) < 2 * tail }
}
