import ComdMessages

/// What an error response means. Providers use different statuses for the same cause, and the same
/// status for different ones, so `rules` also looks at their codes and messages.
enum FailureKind: Equatable {
  /// Credit is reserved for the requests in flight, and is released when they end.
  case creditReserved
  case noCredit
  case spendingLimit
  case wrongKey
  case moved
  case notFound
  /// A content filter has blocked the input.
  case flagged
  /// The model has reached the token limit before it began its answer.
  case outOfTokens
  case overloaded
  /// Something is wrong with this request, such as a parameter or its size.
  case rejected
  case serverFault

  /// The first rule that matches decides. Codes and phrases are in lower case.
  private static let rules: [Rule] = [
    // OpenRouter.
    Rule(.creditReserved, [402], needsRetryAfter: true),
    Rule(
      .creditReserved, [402], codes: ["in_flight_budget_exhausted", "openrouter_in_flight_budget"]),
    // LiteLLM, OpenAI, Anthropic, OpenRouter and others, with statuses from 400 to 429.
    Rule(
      .spendingLimit, 200..<600, codes: ["budget_exceeded", "billing_hard_limit_reached"],
      phrases: [
        "budget has been exceeded", "exceededbudget", "crossed budget", "api usage limits",
        "key limit exceeded", "spending cap", "spending limit", "spend limit",
      ]),
    Rule(
      .noCredit, 200..<600, codes: ["insufficient_quota"],
      phrases: ["insufficient_quota", "credit balance"]),
    Rule(.noCredit, [402]),
    // OpenRouter, Azure, OpenAI and LiteLLM.
    Rule(
      .flagged, 400..<500, codes: ["flagged_input", "content_filter", "content_policy_violation"],
      phrases: ["input was flagged", "contentpolicyviolation", "prohibited_content"]),
    // Gemini.
    Rule(
      .wrongKey, [400], codes: ["api_key_invalid", "invalid_api_key"],
      phrases: ["valid api key", "api key not valid", "api key expired", "incorrect api key"]),
    // OpenAI, for its reasoning models and for those whose logprobs it withholds.
    Rule(.outOfTokens, [400], phrases: ["output limit was reached"]),
    Rule(.rejected, [403], phrases: ["logprobs"]),
    // Waiting does not help a request that exceeds the limit on tokens per minute by itself.
    Rule(.rejected, [429], phrases: ["too large"]),

    Rule(.moved, 300..<400),
    Rule(.wrongKey, [401, 403, 407]),
    Rule(.notFound, [404, 405]),
    Rule(.serverFault, [408]),
    Rule(.overloaded, [429, 503, 529]),
    Rule(.rejected, 400..<500),
  ]

  init(of error: ServerError) {
    self = Self.rules.first { $0.matches(error) }?.kind ?? .serverFault
  }

  /// The outcome of the request, whose reason quotes the server.
  func reply(_ error: ServerError, in response: HTTPReply) -> ChatReply {
    let message = String(error.message.unicodeScalars.prefix(400))
    let quote = "(\(error.status)): \(message)"
    switch self {
    case .creditReserved:
      return .busy(
        "credit is reserved for other requests \(quote)", retryAfter: error.retryAfter)
    case .overloaded: return .busy("too many requests \(quote)", retryAfter: error.retryAfter)
    case .noCredit: return .unpaid("the account has no credit left \(quote)")
    case .spendingLimit: return .unpaid("the account has reached its spending limit \(quote)")
    case .wrongKey: return .denied("the API key was rejected \(quote)")
    case .moved:
      let place = response.location.map { " to \($0)" } ?? ""
      return .denied("the server has moved\(place) (\(error.status)): update `endpoint`")
    case .notFound: return .denied("not found \(quote)\(response.remedyForAddress)")
    case .flagged:
      // A server sends status 200 once the model has begun.
      let usage = TokenUsage(requests: response.status == 200 ? 1 : 0)
      return .unusable("a content filter has blocked the request \(quote)", usage)
    case .outOfTokens: return .unusable(reasoningUsedAllTokens, TokenUsage(requests: 1))
    case .rejected: return .refused("the server rejected the request \(quote)")
    case .serverFault: return .trouble("status \(error.status): \(message)")
    }
  }
}

/// Matches an error that has one of the statuses, and one of the codes or phrases if there are any.
private struct Rule {
  let kind: FailureKind
  private let statuses: Set<Int>
  private let codes: Set<String>
  private let phrases: [String]
  private let needsRetryAfter: Bool

  init(
    _ kind: FailureKind, _ statuses: some Sequence<Int>, codes: Set<String> = [],
    phrases: [String] = [], needsRetryAfter: Bool = false
  ) {
    self.kind = kind
    self.statuses = Set(statuses)
    self.codes = codes
    self.phrases = phrases
    self.needsRetryAfter = needsRetryAfter
  }

  func matches(_ error: ServerError) -> Bool {
    guard statuses.contains(error.status), !needsRetryAfter || error.retryAfter != nil else {
      return false
    }
    if codes.isEmpty, phrases.isEmpty { return true }
    let message = error.message.lowercased()
    return !codes.isDisjoint(with: error.codes) || phrases.contains { message.contains($0) }
  }
}
