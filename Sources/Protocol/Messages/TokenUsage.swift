/// Token usage as reported by a server, for cost accounting.
public struct TokenUsage: Hashable, Sendable {
  public private(set) var requests: Int
  public private(set) var promptTokens: Int
  public private(set) var replyTokens: Int
  /// Requests without reported usage. Each is costed as if it had used as many tokens as the
  /// largest other request.
  public private(set) var uncounted: Int
  public private(set) var promptTokensMost: Int
  public private(set) var replyTokensMost: Int

  /// Reported usage above this for one request is treated as invalid.
  public static let requestMax = 100_000_000
  /// Sums saturate here, far below integer overflow.
  private static let sumMax = 1 << 60

  /// - Parameter most: for a sum, the tokens of its largest requests.
  public init(
    requests: Int = 0, promptTokens: Int = 0, replyTokens: Int = 0, uncounted: Int = 0,
    most: (prompt: Int, reply: Int)? = nil
  ) {
    func bounded(_ value: Int) -> Int { min(max(value, 0), Self.sumMax) }
    self.requests = bounded(requests)
    self.promptTokens = bounded(promptTokens)
    self.replyTokens = bounded(replyTokens)
    self.uncounted = bounded(uncounted)
    promptTokensMost = bounded(most?.prompt ?? promptTokens)
    replyTokensMost = bounded(most?.reply ?? replyTokens)
  }

  /// One request whose tokens are not known, or not yet.
  public static let unreported = TokenUsage(requests: 1, uncounted: 1)

  /// Takes back one `unreported` request.
  public mutating func release() {
    requests = max(0, requests - 1)
    uncounted = max(0, uncounted - 1)
  }

  /// Whether more than a few requests were made and none reported its usage.
  public var isUnknown: Bool { uncounted >= 10 && promptTokensMost == 0 }

  public static func += (a: inout TokenUsage, b: TokenUsage) {
    let most = (
      max(a.promptTokensMost, b.promptTokensMost), max(a.replyTokensMost, b.replyTokensMost)
    )
    a = TokenUsage(
      requests: a.requests + b.requests, promptTokens: a.promptTokens + b.promptTokens,
      replyTokens: a.replyTokens + b.replyTokens, uncounted: a.uncounted + b.uncounted,
      most: most)
  }
}
