/// The token usage reported by a role's endpoint over a whole run, for the report and status.
public struct ServerTokens: Codable, Hashable, Sendable {
  public var role: String
  /// The model's name and its server; in reports only.
  public var model: String?
  public var requests: Int
  public var promptTokens: Int
  public var replyTokens: Int
  /// The cost in the currency of the configured prices, or nil if no prices are set.
  public var cost: Double?

  public init(
    role: String, model: String? = nil, requests: Int, promptTokens: Int, replyTokens: Int,
    cost: Double?
  ) {
    self.role = role
    self.model = model
    self.requests = requests
    self.promptTokens = promptTokens
    self.replyTokens = replyTokens
    self.cost = cost
  }
}
