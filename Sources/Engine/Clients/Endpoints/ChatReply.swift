import ComdBasics
public import ComdMessages
import Foundation

/// The outcome of one request. Each error reason begins with the request's URL.
public enum ChatReply: Hashable, Sendable {
  case answer(GenerationResult, TokenUsage)
  /// The server rejected this request; it may accept others. A request whose image cannot be read
  /// is not sent at all.
  case refused(String, wasSent: Bool = true)
  /// There is no answer, and there would be none again: the model refused or only reasoned, or a
  /// content filter blocked the request.
  case unusable(String, TokenUsage)
  /// The answer has broken off, or has ended for an unknown reason.
  case incomplete(String, TokenUsage)
  /// The server is overloaded or rate-limited, and may have sent `Retry-After`.
  case busy(String, retryAfter: Duration?)
  /// The server received the request and failed.
  case trouble(String)
  /// There is no connection to the server.
  case away(String)
  /// No request can succeed until the user fixes the URL, the API key or the model name.
  case denied(String)
  /// The account has no credit left, or has reached a spending limit.
  case unpaid(String)

  /// What counts toward the limits: every request that may have reached a model, except for the
  /// checks during an outage.
  ///
  /// - Parameters:
  ///   - wasSlow: a request that failed on the server may still have been computed.
  ///   - isGarbled: the response cannot be read, so it may have been an answer.
  func usage(wasSlow: Bool, isGarbled: Bool, isCheck: Bool) -> TokenUsage {
    switch self {
    case .answer(_, let usage), .unusable(_, let usage), .incomplete(_, let usage): usage
    case .refused, .busy, .away, .unpaid: TokenUsage()
    case .trouble where wasSlow && !isCheck: .unreported
    case .trouble: TokenUsage(requests: isCheck ? 0 : 1)
    case .denied: TokenUsage(requests: isGarbled && !isCheck ? 1 : 0)
    }
  }

  /// Whether the request counts as an attempt at an endpoint that gives no valid answer. Rejections
  /// do, although they cost nothing, so that they end too.
  func isAttempt(isCheck: Bool) -> Bool {
    switch self {
    case .answer, .refused, .unusable, .incomplete: true
    case .trouble, .denied: !isCheck
    case .busy, .away, .unpaid: false
    }
  }

  /// This reply with the URL prepended to its reason.
  func from(_ address: String) -> ChatReply {
    func named(_ reason: String) -> String { "\(address): \(reason)" }
    switch self {
    case .answer: return self
    case .refused(let reason, let wasSent): return .refused(named(reason), wasSent: wasSent)
    case .unusable(let reason, let usage): return .unusable(named(reason), usage)
    case .incomplete(let reason, let usage): return .incomplete(named(reason), usage)
    case .busy(let reason, let time): return .busy(named(reason), retryAfter: time)
    case .trouble(let reason): return .trouble(named(reason))
    case .away(let reason): return .away(named(reason))
    case .denied(let reason): return .denied(named(reason))
    case .unpaid(let reason): return .unpaid(named(reason))
    }
  }
}

/// Parses an HTTP response.
///
/// - Parameters:
///   - asked: the request, whose reply format determines the parsing.
///   - maxTokens: the token limit that was sent with the request; nil if there was none.
func readReply(_ reply: HTTPReply, to asked: GenerationRequest, maxTokens: Int?) -> ChatReply {
  if let error = ServerError(reply) { return FailureKind(of: error).reply(error, in: reply) }
  if reply.isWebPage {
    return .denied("got a web page instead of a chat completion\(reply.remedyForAddress)")
  }
  return readAnswer(reply.data, to: asked, maxTokens: maxTokens)
}

extension HTTPReply {
  var isWebPage: Bool { data.first { $0 > 0x20 } == UInt8(ascii: "<") }

  /// Users often omit the end of the URL; the response then does not come from the API.
  var remedyForAddress: String {
    address.contains("/v1") ? "" : "; is /v1 missing at the end of `endpoint`?"
  }
}

/// The finish reasons of a complete answer, in lower case.
private let completeEndings: Set = [
  "", "stop", "end", "end_turn", "eos", "eos_token", "stop_sequence", "complete", "completed",
]
private let filteredEnding = SharedRegex(/filter|safety|refus|recit|block|prohib|sensit|spii/)
private let truncatedEnding = SharedRegex(/length|max_/)

let reasoningUsedAllTokens =
  "reasoning used all tokens, which are billed: raise --max-new-tokens, or limit the reasoning "
  + "in a new run, with --teacher-extra-body (`extra_body`), such as "
  + #"'{"reasoning_effort": "minimal"}'"#

private func readAnswer(
  _ data: Data, to asked: GenerationRequest, maxTokens: Int?
) -> ChatReply {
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
  let isFiltered = ending.contains(filteredEnding)
  if choice.message.hasRefused || isFiltered {
    return .unusable("the model has refused to answer, or a content filter has", usage)
  }
  let written = reply.usage?.written ?? 0
  let hidden = reply.usage?.hidden ?? 0
  // Some servers always report `stop`.
  let reachesLimit = maxTokens.map { written >= $0 } ?? false
  let isTruncated = ending.contains(truncatedEnding) || reachesLimit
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
      // These fields are optional: a response is valid without them.
      finishReason = try? fields.decodeIfPresent(String.self, forKey: .finishReason)
      logprobs = try? fields.decodeIfPresent(Logprobs.self, forKey: .logprobs)
      hasError = (try? fields.decodeNil(forKey: .error)) == false
      // A choice that was filtered or has failed may have no message.
      if hasError || !completeEndings.contains(finishReason?.lowercased() ?? "") {
        message = try fields.decodeIfPresent(Message.self, forKey: .message) ?? Message()
      } else {
        message = try fields.decode(Message.self, forKey: .message)
      }
    }
  }

  struct Message: Decodable {
    /// Whether the server returned reasoning in a separate field.
    var hasReasoned = false
    var hasRefused = false
    var isMissing = true
    var text = ""

    enum CodingKeys: String, CodingKey {
      case content, reasoning, refusal
      case reasoningContent = "reasoning_content"
    }

    init() {}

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
