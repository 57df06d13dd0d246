/// The loss of a batch of samples, summed over their unmasked tokens, in nats.
public struct LossSum: Hashable, Sendable {
  public var loss: Double
  public var tokens: Int
  public init(loss: Double, tokens: Int) {
    self.loss = loss
    self.tokens = tokens
  }

  /// Mean loss per token; 0 if none is counted.
  public var mean: Double { tokens == 0 ? 0 : loss / Double(tokens) }
}
