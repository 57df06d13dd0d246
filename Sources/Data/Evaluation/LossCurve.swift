/// The learning curve of a student that is fine-tuned only once.
///
/// In the first epoch, each batch is new to the student when its loss is measured. The training
/// loss is then a held-out loss that costs nothing, on far more answers than a validation set has.
/// An image with more answers than fit in a sample occurs again, but with other questions.
///
/// - Source: progressive validation: Blum, Kalai and Langford 1999, "Beating the hold-out".
public struct LossCurve: Codable, Equatable, Sendable {
  /// A quarter of the epoch.
  public struct Point: Codable, Equatable, Sendable {
    /// How many answers the student has been trained on at its end.
    public var answers: Int
    /// The mean of its steps' losses, in nats per token.
    public var loss: Estimate
  }

  public enum Trend: Sendable {
    case falling
    /// Any decrease is too small to matter.
    case flat
    /// The losses are too noisy to tell.
    case unclear
  }

  /// In fewer steps than this, the second quarter still shows the student learning the style of the
  /// answers.
  public static let stepsMin = 40
  /// The decay of the learning rate lowers the loss a little even if nothing is left to learn. A
  /// decrease therefore matters only above this fraction of the loss, and above this many nats.
  private static let negligibleDecrease = (fraction: 0.1, nats: 0.02)

  public var quarters: [Point]
  /// The loss of the second quarter minus that of the last, in nats per token. The first quarter
  /// does not count, because it is spent on the style of the answers.
  public var decrease: Estimate

  /// Nil with fewer than `stepsMin` steps, or if a loss is negative or absurdly high.
  ///
  /// - Parameters:
  ///   - losses: of each step of the first epoch, in nats per token.
  ///   - answers: how many that epoch trains on.
  public init?(losses: [Double], answers: Int) {
    guard losses.count >= Self.stepsMin, losses.allSatisfy((0...1e6).contains) else { return nil }
    let parts = (0..<4).map { Array(losses[$0 * losses.count / 4..<($0 + 1) * losses.count / 4]) }
    quarters = parts.enumerated().map { index, part in
      Point(answers: answers - answers / 4 * (3 - index), loss: Estimate(meanOf: part))
    }
    decrease = Estimate(meanOf: parts[1], minusMeanOf: parts[3])
  }

  /// The losses that `decrease` compares, in nats per token.
  public var earlierLoss: Double { lastLoss + decrease.value }
  public var lastLoss: Double { quarters.last?.loss.value ?? 0 }

  public var trend: Trend {
    let negligible = max(
      Self.negligibleDecrease.nats, Self.negligibleDecrease.fraction * earlierLoss)
    if decrease.upper < negligible { return .flat }
    return decrease.lower > 0 && decrease.value >= negligible ? .falling : .unclear
  }
}
