import ComdHTTPClient
public import ComdDomain
import Foundation

/// The outcome of one request. Each error reason begins with the request's URL.
public enum ChatReply: Hashable, Sendable {
  case answer(GenerationResult, TokenUsage)
  /// The server rejected this request; it may accept others.
  case refused(String, TokenUsage = TokenUsage(requests: 1))
  /// The model has given no answer, and would do so again: it refused, or only reasoned.
  case unusable(String, TokenUsage)
  /// The answer has broken off, or has ended for an unknown reason.
  case incomplete(String, TokenUsage)
  /// The server is overloaded or rate-limited, and may have sent `Retry-After`.
  case busy(String, retryAfter: Duration?)
  /// The server received the request and failed.
  case trouble(String)
  /// There is no connection to the server.
  case away(String)
  /// No request can succeed until the user fixes the URL, the API key, the model name or the
  /// account.
  case denied(String)

  /// What counts toward the limits. A request that was rate-limited or not delivered does not, and
  /// neither do the checks during an outage.
  ///
  /// - Parameter wasSlow: a request that failed on the server may still have been computed.
  func usage(wasSlow: Bool, isCheck: Bool) -> TokenUsage {
    switch self {
    case .answer(_, let usage), .refused(_, let usage), .unusable(_, let usage),
      .incomplete(_, let usage):
      usage
    case .busy, .away: TokenUsage()
    case .trouble where wasSlow && !isCheck: .unreported
    case .trouble, .denied: TokenUsage(requests: isCheck ? 0 : 1)
    }
  }

  /// This reply with the URL prepended to its reason.
  func from(_ address: String) -> ChatReply {
    func named(_ reason: String) -> String { "\(address): \(reason)" }
    switch self {
    case .answer: return self
    case .refused(let reason, let usage): return .refused(named(reason), usage)
    case .unusable(let reason, let usage): return .unusable(named(reason), usage)
    case .incomplete(let reason, let usage): return .incomplete(named(reason), usage)
    case .busy(let reason, let time): return .busy(named(reason), retryAfter: time)
    case .trouble(let reason): return .trouble(named(reason))
    case .away(let reason): return .away(named(reason))
    case .denied(let reason): return .denied(named(reason))
    }
  }
}

/// Parses an HTTP response.
///
/// - Parameters:
///   - asked: the request, whose reply format determines the parsing.
///   - maxTokens: the token limit that was sent with the request; nil if there was none.
func readReply(_ reply: HTTPReply, to asked: GenerationRequest, maxTokens: Int?) -> ChatReply {
  let status = reply.status
  let data = reply.data
  // Users often omit the end of the URL; the response then does not come from the API.
  let remedy =
    reply.address.contains("/v1") ? "" : "; is /v1 missing at the end of `endpoint`?"
  if status == 200 {
    if data.first(where: { $0 > 0x20 }) == UInt8(ascii: "<") {
      return .denied("got a web page instead of a chat completion\(remedy)")
    }
    return readAnswer(data, to: asked, maxTokens: maxTokens)
  }
  let text = String(decoding: data.prefix(2_000), as: UTF8.self)
  if status == 402 || text.contains("insufficient_quota") || text.contains("credit balance") {
    return .denied("the account has no credit left (\(status)): \(reason(data))")
  }
  switch status {
  case 300..<400:
    let place = reply.location.map { " to \($0)" } ?? ""
    return .denied("the server has moved\(place) (\(status)): update `endpoint`")
  // OpenAI answers so for models whose logprobs it withholds.
  case 403 where text.contains("logprobs"):
    return .refused("the server rejected the request (\(status)): \(reason(data))")
  case 400 where text.contains("output limit was reached"):
    return .unusable(reasoningUsedAllTokens, TokenUsage(requests: 1))
  case 401, 403, 407: return .denied("the API key was rejected (\(status)): \(reason(data))")
  case 404, 405: return .denied("not found (\(status)): \(reason(data))\(remedy)")
  // Waiting does not help a request that is too large.
  case 429 where !text.contains("too large"), 503, 529:
    return .busy(
      "too many requests (\(status)): \(reason(data))",
      retryAfter: reply.retryAfter.flatMap(readRetryAfter))
  case 400..<500 where status != 408:
    return .refused("the server rejected the request (\(status)): \(reason(data))")
  case _: return .trouble("status \(status): \(reason(data))")
  }
}

/// Reads the header `Retry-After`, which has seconds, or a date as in `Fri, 31 Dec 1999 23:59:59
/// GMT`.
func readRetryAfter(_ text: String) -> Duration? {
  if let seconds = Double(text), seconds >= 0 { return .seconds(min(seconds, 3600)) }
  // `DateFormatter` is avoided because it leaks memory on some invalid dates.
  let format = Date.ParseStrategy(
    format: """
      \(weekday: .abbreviated), \(day: .twoDigits) \(month: .abbreviated) \(year: .defaultDigits) \
      \(hour: .twoDigits(clock: .twentyFourHour, hourCycle: .zeroBased)):\(minute: .twoDigits):\
      \(second: .twoDigits) GMT
      """, locale: Locale(identifier: "en_US_POSIX"), timeZone: .gmt)
  guard text.utf8.count == 29, let date = try? format.parse(text) else { return nil }
  return .seconds(min(max(date.timeIntervalSinceNow, 0), 3600))
}

/// The finish reasons of a complete answer, in lower case.
private let completeEndings: Set = [
  "", "stop", "end", "end_turn", "eos", "eos_token", "stop_sequence", "complete", "completed",
]

private let reasoningUsedAllTokens =
  "reasoning used all tokens, which are billed: raise --max-new-tokens, or limit the reasoning "
  + "in a new run, with --teacher-extra-body (`extra_body`), such as "
  + #"'{"reasoning_effort": "minimal"}'"#

private func readAnswer(
  _ data: Data, to asked: GenerationRequest, maxTokens: Int?
) -> ChatReply {
  let object = (try? JSONSerialization.jsonObject(with: data)) as? [String: Any]
  // Some servers report errors with status 200.
  if let error = object?["error"], !(error is NSNull) { return .trouble(reason(data)) }
  let decoder = JSONDecoder()
  // Some servers write `-Infinity`.
  decoder.allowsJSON5 = true
  // The JSON parser crashes on invalid UTF-8.
  let unicode = Data(String(decoding: data, as: UTF8.self).utf8)
  guard let reply = try? decoder.decode(Completion.self, from: unicode),
    let choice = reply.choices.first
  else { return .denied("expected a chat completion, got \(beginning(of: data))") }
  let usage = reply.usage?.tokens ?? .unreported
  let ending = choice.finishReason?.lowercased() ?? ""
  if choice.message.hasRefused || ending.contains(/filter|safety|refus|recit|block|prohib|sensit/) {
    return .unusable("the model has refused to answer, or a content filter has", usage)
  }
  let written = reply.usage?.written ?? 0
  let hidden = reply.usage?.hidden ?? 0
  // Some servers always report `stop`.
  let reachesLimit = maxTokens.map { written >= $0 } ?? false
  let isTruncated = ending.contains(/length|max_/) || reachesLimit
  guard !choice.hasError, isTruncated || completeEndings.contains(ending) else {
    let shown = String(ending.prefix(40)).debugDescription
    return .incomplete("the answer has broken off, with the finish reason \(shown)", usage)
  }
  let spoken = withoutReasoning(choice.message.text)
  let hasReasoned = choice.message.hasReasoned || hidden > 0 || isTruncated
  let isMostlyReasoning = isTruncated && 2 * hidden > usage.replyTokens
  guard let text = spoken, !(trimmed(text).isEmpty && hasReasoned), !isMostlyReasoning else {
    return .unusable(
      isTruncated ? reasoningUsedAllTokens : "the model returned reasoning but no answer", usage)
  }
  if choice.message.isMissing { return .incomplete("the reply has no content", usage) }
  var result = GenerationResult(
    text: text, tokens: [], stop: isTruncated ? .maxTokens : .stopToken,
    promptTokens: usage.promptTokens)
  let tokens = choice.logprobs?.content ?? []
  let form = asked.form
  let temperature = asked.sampling.temperature
  result.text = form.canonical(text) ?? text
  if case .classification(let names, _) = form {
    let probabilities = classProbabilities(tokens, of: names, chosen: result.text) ?? []
    result.choiceLogprobs = probabilities.map { Float(logprob: PortableMath.log($0)) }
  } else if let probabilities = replyProbabilities(tokens, form, temperature: temperature) {
    (result.text, result.scores) = form.reply(probabilities)
    let reported =
      temperature > 0 ? probabilities : replyProbabilities(tokens, form, temperature: 1)
    result.choiceLogprobs = (reported ?? []).map { Float(logprob: PortableMath.log($0)) }
  } else if let written = writtenPreference(text, form) {
    (result.text, result.scores) = form.reply(written)
  } else if tokens.allSatisfy({ $0.logprob != nil }) {
    result.logprobs = tokens.compactMap(\.logprob)
  }
  return .answer(result, usage)
}

/// The preference as the model wrote it, as probabilities 0 and 1, for servers without logprobs;
/// nil if the text contains any other number, or a different format was requested.
private func writtenPreference(_ text: String, _ form: ReplyForm) -> [Double]? {
  guard case .preference = form else { return nil }
  switch Set(text.split { !$0.isNumber }) {
  case ["1"]: return [1, 0]
  case ["2"]: return [0, 1]
  default: return nil
  }
}

/// The server's error message, if there is one.
private func reason(_ data: Data) -> String {
  let document = try? JSONSerialization.jsonObject(with: data)
  // Some servers wrap it in an array.
  let object = ((document as? [Any])?.first ?? document) as? [String: Any]
  let error = object?["error"] as? [String: Any]
  let words = error?["message"] ?? object?["error"] ?? object?["message"] ?? object?["detail"]
  guard var text = words as? String else { return beginning(of: data) }
  if let name = error?["param"] as? String, !text.contains(name) { text = "\(name): \(text)" }
  return String(text.unicodeScalars.prefix(300))
}

private func beginning(of data: Data) -> String {
  if data.isEmpty { return "an empty reply" }
  let text = String(decoding: data.prefix(200), as: UTF8.self)
  if text.unicodeScalars.contains(where: { $0.value < 9 }) {
    return "\(data.count) bytes of binary data"
  }
  return "`\(text.split(whereSeparator: \.isWhitespace).joined(separator: " ").prefix(120))`"
}

// MARK: Response schema

struct ChatToken: Decodable {
  struct Alternative: Decodable {
    var token: String
    /// At most 0; that of an impossible token is minus infinity.
    var logprob: Double

    enum CodingKeys: CodingKey { case token, logprob }

    init(from decoder: any Decoder) throws {
      let fields = try decoder.container(keyedBy: CodingKeys.self)
      token = try fields.decode(String.self, forKey: .token)
      let value = try fields.decode(Double.self, forKey: .logprob)
      logprob = value.isNaN ? -.infinity : min(value, 0)
    }
  }
  var token: String
  /// Nil if it is missing, or is no log probability.
  var logprob: Float?
  var alternatives: [Alternative]?

  enum CodingKeys: String, CodingKey {
    case token, logprob
    case alternatives = "top_logprobs"
  }

  init(from decoder: any Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    token = try fields.decode(String.self, forKey: .token)
    alternatives = try fields.decodeIfPresent([Alternative].self, forKey: .alternatives)
    // Rounding may give a certain token a small positive value.
    if let value = try? fields.decode(Double.self, forKey: .logprob), value < 0.001 {
      logprob = Float(logprob: value)
    }
  }
}

private struct Completion: Decodable {
  struct Choice: Decodable {
    struct Logprobs: Decodable { var content: [ChatToken]? }
    var message: Message
    var finishReason: String?
    var logprobs: Logprobs?
    var hasError: Bool

    enum CodingKeys: String, CodingKey {
      case message, logprobs, error
      case finishReason = "finish_reason"
    }

    init(from decoder: any Decoder) throws {
      let fields = try decoder.container(keyedBy: CodingKeys.self)
      message = try fields.decode(Message.self, forKey: .message)
      // These fields are optional: a response is valid without them.
      finishReason = try? fields.decodeIfPresent(String.self, forKey: .finishReason)
      logprobs = try? fields.decodeIfPresent(Logprobs.self, forKey: .logprobs)
      hasError = (try? fields.decodeNil(forKey: .error)) == false
    }
  }

  struct Message: Decodable {
    /// Whether the server returned reasoning in a separate field.
    var hasReasoned: Bool
    var hasRefused: Bool
    var isMissing: Bool
    var text: String

    enum CodingKeys: String, CodingKey {
      case content, reasoning, refusal
      case reasoningContent = "reasoning_content"
    }

    init(from decoder: any Decoder) throws {
      struct Part: Decodable { var text: String? }
      let fields = try decoder.container(keyedBy: CodingKeys.self)
      if let text = try? fields.decodeIfPresent(String.self, forKey: .content) {
        self.text = text
      } else {
        let parts = try fields.decodeIfPresent([Part].self, forKey: .content)
        text = (parts ?? []).compactMap(\.text).joined()
      }
      isMissing = (try? fields.decodeNil(forKey: .content)) ?? true
      func has(_ key: CodingKeys) -> Bool {
        (try? fields.decodeIfPresent(String.self, forKey: key))?.isEmpty == false
      }
      hasReasoned = has(.reasoning) || has(.reasoningContent)
      hasRefused = has(.refusal)
    }
  }

  struct Usage: Decodable {
    /// Nil if the server reported no usage, or implausible numbers.
    var tokens: TokenUsage?
    /// The tokens that count toward the limit.
    var written = 0
    /// The tokens of reasoning that the server does not show.
    var hidden = 0

    enum CodingKeys: String, CodingKey {
      case promptTokens = "prompt_tokens"
      case replyTokens = "completion_tokens"
      case totalTokens = "total_tokens"
      case details = "completion_tokens_details"
      case reasoningTokens = "reasoning_tokens"
    }

    init(from decoder: any Decoder) throws {
      let counts = 0...TokenUsage.requestMax
      // Every prompt has tokens.
      guard let fields = try? decoder.container(keyedBy: CodingKeys.self),
        let prompt = fields.integer(.promptTokens, in: 1...TokenUsage.requestMax),
        let reply = fields.integer(.replyTokens, in: counts)
      else { return }
      // Some servers bill reasoning as output, but include it only in the total.
      let billed = max(reply, (fields.integer(.totalTokens, in: counts) ?? 0) - prompt)
      let details = try? fields.nestedContainer(keyedBy: CodingKeys.self, forKey: .details)
      written = reply
      hidden = details?.integer(.reasoningTokens, in: counts) ?? billed - reply
      tokens = TokenUsage(requests: 1, promptTokens: prompt, replyTokens: billed)
    }
  }

  var choices: [Choice]
  var usage: Usage?
}

extension KeyedDecodingContainer {
  /// An integer within these bounds; nil if the value is missing or invalid.
  func integer(_ key: Key, in bounds: ClosedRange<Int>) -> Int? {
    guard let number = try? decodeIfPresent(Int.self, forKey: key) else { return nil }
    return bounds.contains(number) ? number : nil
  }
}
