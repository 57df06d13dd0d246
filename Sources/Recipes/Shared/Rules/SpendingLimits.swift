/// What a run's teacher costs and may be sent, over all commands on the run.
public struct SpendingLimits: Codable, Equatable, Sendable {
  package var maxRequests: Int?
  package var budget: Double?
  package var inputPrice: Double?
  package var outputPrice: Double?

  /// - Parameters:
  ///   - budget: in the currency of the prices.
  ///   - inputPrice: the teacher's price per million tokens, as is `outputPrice`.
  public init(
    maxRequests: Int?, budget: Double? = nil, inputPrice: Double? = nil, outputPrice: Double? = nil
  ) {
    self.maxRequests = maxRequests
    self.budget = budget
    self.inputPrice = inputPrice
    self.outputPrice = outputPrice
  }
}
