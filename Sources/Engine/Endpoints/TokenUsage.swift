/// Token usage as reported by a server, for cost accounting.
public struct TokenUsage: Hashable, Codable, Sendable {
  public private(set) var requests: Int
  public private(set) var promptTokens: Int
  public private(set) var replyTokens: Int
  /// Requests without reported usage. Each is costed as if it had used as many tokens as the
  /// largest other request.
  public private(set) var uncounted: Int
  public private(set) var promptTokensMost: Int
  public private(set) var replyTokensMost: Int

  /// Reported usage above this for one request is treated as invalid.
  static let requestMax = 100_000_000
  /// Sums saturate here, far below integer overflow.
  private static let sumMax = 1 << 60

  public init(requests: Int = 0, promptTokens: Int = 0, replyTokens: Int = 0, uncounted: Int = 0) {
    func bounded(_ value: Int) -> Int { min(max(value, 0), Self.sumMax) }
    self.requests = bounded(requests)
    self.promptTokens = bounded(promptTokens)
    self.replyTokens = bounded(replyTokens)
    self.uncounted = bounded(uncounted)
    (promptTokensMost, replyTokensMost) = (self.promptTokens, self.replyTokens)
  }

  /// Whether more than a few requests were made and none reported its usage.
  public var isUnknown: Bool { uncounted >= 10 && promptTokensMost == 0 }

  public static func += (a: inout TokenUsage, b: TokenUsage) {
    let most = (
      max(a.promptTokensMost, b.promptTokensMost), max(a.replyTokensMost, b.replyTokensMost)
    )
    a = TokenUsage(
      requests: a.requests + b.requests, promptTokens: a.promptTokens + b.promptTokens,
      replyTokens: a.replyTokens + b.replyTokens, uncounted: a.uncounted + b.uncounted)
    (a.promptTokensMost, a.replyTokensMost) = most
  }

  /// Decodes a stored sum. Implausible numbers are treated as unreported usage.
  public init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    func sum(_ key: CodingKeys) -> Int? { fields.integer(key, in: 0...Self.sumMax) }
    let requests = sum(.requests) ?? 0
    guard let prompt = sum(.promptTokens), let reply = sum(.replyTokens) else {
      self.init(requests: requests, uncounted: requests)
      return
    }
    self.init(
      requests: requests, promptTokens: prompt, replyTokens: reply, uncounted: sum(.uncounted) ?? 0)
    promptTokensMost = sum(.promptTokensMost) ?? prompt / max(requests, 1)
    replyTokensMost = sum(.replyTokensMost) ?? reply / max(requests, 1)
  }
}

extension KeyedDecodingContainer {
  /// An integer within these bounds; nil if the value is missing or invalid.
  func integer(_ key: Key, in bounds: ClosedRange<Int>) -> Int? {
    guard let number = try? decodeIfPresent(Int.self, forKey: key) else { return nil }
    return bounds.contains(number) ? number : nil
  }
}
