/// The token usage reported by a role's endpoint over a whole run, for the report and status.
public struct ServerTokens: Codable, Hashable, Sendable {
  public var role: String
  /// The model's name and its server; in reports only.
  public var model: String?
  public var requests: Int
  public var promptTokens: Int
  public var replyTokens: Int
  /// In the currency of the configured prices; nil if none are set.
  public var cost: Double?

  public init(
    role: String, model: String? = nil, requests: Int, promptTokens: Int, replyTokens: Int,
    cost: Double?
  ) {
    (self.role, self.model, self.requests) = (role, model, requests)
    (self.promptTokens, self.replyTokens, self.cost) = (promptTokens, replyTokens, cost)
  }
}
