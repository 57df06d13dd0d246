import ComdBasics
import ComdData

/// How a student's confidence relates to its agreement with the teacher, on the validation set.
public struct ConfidenceRecord: Hashable, Codable, Sendable {
  /// The confidences of the answers that agreed with the teacher's, and those of the other answers.
  public var agreed: [Double]
  public var disagreed: [Double]
  /// How many independent images the answers are worth, or nil if no two are in one group.
  public var effective: Double?
  /// How many students were measured on these images, or nil for one. See `Verdict.Proportion`.
  public var students: Int?

  public var count: Int { agreed.count + disagreed.count }

  /// The bound on the agreement is one-sided, at this confidence level.
  private static let level = 0.9

  /// An answer of less confidence than this always goes to the teacher, unless the validation set
  /// has such answers.
  private static let floor = 0.5

  /// The fewest independent validation images that can show this agreement, even without a
  /// disagreement.
  public static func imagesNeeded(for agreement: Double, students: Int? = nil) -> Int {
    Int(
      (PortableMath.log((1 - level) / Double(students ?? 1)) / PortableMath.log(agreement)).rounded(
        .up))
  }

  /// The confidence below which images go to the teacher: the lowest at which the one-sided 90 %
  /// bound on the resulting agreement reaches `agreement`.
  ///
  /// - Parameter agreement: above 0 and below 1. The teacher's own answers count as agreeing.
  /// - Returns: nil with fewer images than `imagesNeeded(for:)`.
  /// - Source: the exact binomial bound, Clopper and Pearson 1934.
  public func threshold(for agreement: Double) -> Double? {
    let weight = effective.map { $0 / Double(count) } ?? 1
    let risk = (1 - Self.level) / Double(students ?? 1)
    let tolerableCounts = (0..<min(count, disagreed.count + 1)).prefix { errors in
      betaCDF(agreement, weight * Double(count - errors), weight * Double(errors) + 1) <= risk
    }
    guard let allowedErrors = tolerableCounts.last else { return nil }
    // The most confident errors may stay. The teacher has to get the next one, and all below it.
    let firstErrorToSend = disagreed.sorted(by: >).dropFirst(allowedErrors).first
    let needed = firstErrorToSend?.nextUp ?? 0
    let lowestKnown = (agreed + disagreed).reduce(Self.floor, min)
    return max(needed, lowestKnown)
  }

  /// The fraction of the validation set whose confidence is below a threshold.
  public func share(below threshold: Double) -> Double {
    Double((agreed + disagreed).count { $0 < threshold }) / Double(max(1, count))
  }
}

/// Turns a student's confidence into the probability that the teacher gives the same answer.
///
/// - Source: logistic regression on the logit, Platt 1999. A weak prior toward the identity keeps
///   it finite for a validation set without disagreements.
public struct PlattScaling: Hashable, Sendable {
  /// The result is sigmoid(`slope` · logit(confidence) + `offset`).
  public private(set) var slope = 1.0
  public private(set) var offset = 0.0

  private static let prior = 0.25
  /// A positive slope keeps the order of the answers even where the confidence predicts nothing.
  private static let slopeMin = 0.01

  public init(_ record: ConfidenceRecord) {
    let samples =
      record.agreed.map { (x: logit($0), y: 1.0) } + record.disagreed.map { (x: logit($0), y: 0.0) }
    // Coordinate descent, by Newton steps of at most `step`.
    let step = 0.25
    for _ in 0..<400 {
      for isSlope in [true, false] {
        var gradient = Self.prior * (isSlope ? slope - 1 : offset)
        var curvature = Self.prior
        for (x, y) in samples {
          let p = sigmoid(slope * x + offset)
          let feature = isSlope ? x : 1
          gradient += (p - y) * feature
          curvature += p * (1 - p) * feature * feature
        }
        let change = max(-step, min(step, gradient / curvature))
        if isSlope { slope = max(Self.slopeMin, slope - change) } else { offset -= change }
      }
    }
  }

  public func callAsFunction(_ confidence: Double) -> Double {
    sigmoid(slope * logit(confidence) + offset)
  }

  public func inverse(_ scaled: Double) -> Double { sigmoid((logit(scaled) - offset) / slope) }
}

private func sigmoid(_ x: Double) -> Double { 1 / (1 + PortableMath.exp(-x)) }

private func logit(_ probability: Double) -> Double {
  let p = max(1e-6, min(1 - 1e-6, probability))
  return PortableMath.log(p / (1 - p))
}
