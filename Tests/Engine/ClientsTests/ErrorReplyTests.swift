import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdClients

/// An error response of a hosted API. None was recorded from a service: each is written here after
/// the source that its comment names, or is marked as invented.
struct ErrorSample: Sendable, CustomTestStringConvertible {
  var kind: FailureKind
  var status: Int
  var body: String
  /// What the user is shown.
  var shown: String
  var retryAfter: String?

  var testDescription: String { "\(status): \(shown)" }

  var response: ScriptedServer.Response {
    .json(body, status: status, headers: retryAfter.map { ["Retry-After: \($0)"] } ?? [])
  }

  init(
    _ kind: FailureKind, _ status: Int, _ error: String, shown: String, retryAfter: String? = nil,
    isInArray: Bool = false
  ) {
    self.kind = kind
    self.status = status
    body = isInArray ? #"[{"error": \#(error)}]"# : #"{"error": \#(error)}"#
    self.shown = shown
    self.retryAfter = retryAfter
  }

  /// How OpenRouter passes on a provider's error, as in github.com/reVrost/go-openrouter/pull/21.
  static func routed(_ error: String, code: Int = 400) -> String {
    let raw = "\"" + #"{"error": \#(error)}"#.replacing("\"", with: #"\""#) + "\""
    return
      #"{"message": "Provider returned error", "code": \#(code), "metadata": {"raw": \#(raw)}}"#
  }

  // OpenRouter: openrouter.ai/docs/api_reference/errors-and-debugging has the header, and
  // github.com/aiosbrain/aios-team-brain/pull/658 the reason.
  static let reserved = Self(
    .creditReserved, 402, #"{"code": 402, "message": "Retry after in-flight requests settle"}"#,
    shown: "credit is reserved", retryAfter: "1")
  // OpenRouter: github.com/astrio-labs/forall/issues/76.
  static let unaffordable = Self(
    .noCredit, 402,
    #"{"code": 402, "message": "This request requires more credits, or fewer max_tokens."}"#,
    shown: "no credit left (402): This request requires more credits")
  // Anthropic: github.com/anthropics/claude-code/issues/2127.
  static let capped = Self(
    .spendingLimit, 400,
    """
    {"type": "invalid_request_error",
     "message": "You have reached your specified API usage limits."}
    """, shown: "spending limit (400): You have reached")
  // Gemini: github.com/cequence-io/openai-scala-client/issues/109.
  static let wrongKey = Self(
    .wrongKey, 400,
    """
    {"code": 400, "message": "API key not valid.", "status": "INVALID_ARGUMENT",
     "details": [{"reason": "API_KEY_INVALID", "domain": "googleapis.com"}]}
    """, shown: "the API key was rejected (400)", isInArray: true)
  // OpenRouter documents the status and the metadata. The input and the message are invented.
  static let flagged = Self(
    .flagged, 403,
    """
    {"code": 403, "message": "m requires moderation",
     "metadata": {"reasons": ["violence"], "flagged_input": "What is my credit balance?"}}
    """, shown: "content filter has blocked the request (403): m requires moderation")

  static let all: [Self] = [
    reserved, unaffordable, capped, wrongKey, flagged,
    Self(
      .creditReserved, 402,
      #"{"message": "wait", "metadata": {"reason": "in_flight_budget_exhausted"}}"#,
      shown: "credit is reserved for other requests (402): wait"),
    // LiteLLM: github.com/BerriAI/litellm/issues/14144 and 36729. The sample with 422 is invented.
    Self(
      .spendingLimit, 400,
      #"{"message": "OpenAIException - Budget has been exceeded!", "type": null, "code": "400"}"#,
      shown: "spending limit (400)"),
    Self(
      .spendingLimit, 429, #"{"message": "Ask the AI team.", "type": "budget_exceeded"}"#,
      shown: "spending limit (429): Ask the AI team."),
    Self(
      .spendingLimit, 422, #"{"message": "over", "type": "budget_exceeded", "code": "422"}"#,
      shown: "spending limit (422)"),
    // OpenRouter: github.com/open-webui/computer/issues/293.
    Self(
      .overloaded, 429,
      """
      {"message": "Provider returned error", "code": 429,
       "metadata": {"raw": "m is temporarily rate-limited upstream."}}
      """, shown: "Provider returned error: m is temporarily rate-limited"),
    // The remaining ones are invented.
    Self(
      .rejected, 400, routed(#"{"message": "Only 1 is allowed.", "param": "temperature"}"#),
      shown: "Provider returned error: temperature: Only 1 is allowed."),
    Self(
      .noCredit, 429, routed(#"{"message": "pay", "code": "insufficient_quota"}"#, code: 429),
      shown: "no credit left (429): Provider returned error: pay"),
    Self(.noCredit, 400, #"{"message": "Your credit balance is too low"}"#, shown: "no credit"),
    Self(.flagged, 400, #"{"message": "filtered", "code": "content_filter"}"#, shown: "filtered"),
    Self(.overloaded, 200, #"{"code": 429, "message": "slow down"}"#, shown: "(429): slow down"),
    Self(.serverFault, 200, #""CUDA error""#, shown: "status 200: CUDA error"),
    Self(.outOfTokens, 400, #""the output limit was reached""#, shown: "reasoning used all"),
    Self(.rejected, 403, #""no logprobs for this model""#, shown: "rejected the request (403)"),
    Self(.rejected, 429, #""Request too large""#, shown: "rejected the request (429)"),
    Self(.rejected, 413, #""big""#, shown: "rejected the request (413): big"),
    Self(.moved, 301, #""gone""#, shown: "has moved"),
    Self(.wrongKey, 403, #""forbidden""#, shown: "the API key was rejected (403)"),
    Self(.notFound, 404, #""no such model""#, shown: "not found (404): no such model"),
    Self(.overloaded, 529, #""overloaded""#, shown: "too many requests (529)"),
    Self(.serverFault, 408, #""late""#, shown: "status 408: late"),
    Self(.serverFault, 502, #""bad gateway""#, shown: "status 502: bad gateway"),
  ]
}

private func question(_ text: String = "how many?", form: ReplyForm = .text) -> GenerationRequest {
  GenerationRequest(
    model: digest(1), prompt: Prompt([.special("user"), .text(text)]),
    sampling: Sampling(temperature: 0, maxTokens: 16, seed: 0), form: form)
}

@Suite("An error of a hosted API", .timeLimit(.minutes(20)))
struct ErrorReplyTests {
  private let tally = Tally()

  private func client(_ server: ScriptedServer) -> ChatClient {
    var options = tally.options
    options.stopsEarly = true
    return ChatClient(ChatEndpoint(url: server.url, model: "m"), options)
  }

  /// The text of the answer; nil if the request has failed.
  private func ask(_ client: ChatClient, _ request: GenerationRequest = question()) async throws
    -> String?
  {
    let reply = try await $requestMeter.withValue(tally) { try await client.answer(request) }
    if case .success(let result) = reply.outcome { return result.text } else { return nil }
  }

  @Test("is understood, and counts only if it may come from a model", arguments: ErrorSample.all)
  func understood(sample: ErrorSample) async throws {
    let response = HTTPReply(
      address: "http://a/v1", status: sample.status, retryAfter: sample.retryAfter,
      data: Data(sample.body.utf8))
    #expect(FailureKind(of: try #require(ServerError(response))) == sample.kind)
    let server = try ScriptedServer { _, _ in sample.response }
    defer { server.close() }
    let asked = client(server)
    let reply = try await $requestMeter.withValue(tally) {
      try await asked.send(question(), [], .plain, within: .seconds(600))
    }
    #expect("\(reply)".contains(sample.shown), "\(reply)")
    let counts = sample.kind == .serverFault || sample.kind == .outOfTokens
    #expect(tally.usage == TokenUsage(requests: counts ? 1 : 0))
  }

  @Test(
    "about money makes a request wait, even if a check is still affordable",
    arguments: [ErrorSample.reserved, .unaffordable, .capped])
  func waiting(sample: ErrorSample) async throws {
    let server = try ScriptedServer { number, body in
      (2...4).contains(number) && !body.contains("Hello") ? sample.response : .json(completion("3"))
    }
    defer { server.close() }
    let asked = client(server)
    for _ in 0..<2 { #expect(try await ask(asked) == "3") }
    #expect(server.questions.count == 5 && tally.usage.requests == 2)
    #expect(await asked.trouble == nil)
  }

  @Test(
    "about the account stops a client that has had no answer, without advice on parameters",
    arguments: [ErrorSample.capped, .wrongKey])
  func stopping(sample: ErrorSample) async throws {
    let server = try ScriptedServer { _, _ in sample.response }
    defer { server.close() }
    let error = await #expect(throws: EndpointFailing.self) { try await ask(client(server)) }
    #expect(error?.description.contains(sample.shown) == true)
    #expect(error?.description.contains("extra-body") == false && tally.usage == TokenUsage())
  }

  @Test("about a flagged input is a refusal, which is neither repeated nor counted")
  func flagged() async throws {
    let server = try ScriptedServer { _, _ in ErrorSample.flagged.response }
    defer { server.close() }
    #expect(try await ask(client(server)) == "")
    #expect(server.requests.count == 1 && tally.usage == TokenUsage())
  }

  /// Gemini's shape, as the tests of several public clients have it.
  @Test("may be a filtered choice without a message, which is a refusal that counts")
  func filtered() async throws {
    let server = try ScriptedServer { _, _ in
      .json(#"{"choices": [{"finish_reason": "content_filter: PROHIBITED_CONTENT", "index": 0}]}"#)
    }
    defer { server.close() }
    #expect(try await ask(client(server)) == "")
    #expect(server.requests.count == 1 && tally.usage.requests == 1)
    #expect(tally.notices.first?.contains("content filter") == true)
  }

  @Test("from the provider behind a router makes the client omit the parameter that it names")
  func routedParameter() async throws {
    let error = ErrorSample.routed(#"{"message": "Unsupported parameter: 'temperature'"}"#)
    let server = try ScriptedServer { _, body in
      body.contains("temperature")
        ? .json(#"{"error": \#(error)}"#, status: 400) : .json(completion("3"))
    }
    defer { server.close() }
    #expect(try await ask(client(server)) == "3")
    #expect(server.requests.count == 2 && tally.usage.requests == 1)
  }

  /// The first message is Azure's in github.com/confident-ai/deepeval/issues/843, and the second
  /// is worded like vLLM's. The others are invented.
  @Test(
    "about top_logprobs lowers it to what the server allows",
    arguments: [
      ("Invalid value for 'top_logprobs': must be less than or equal to 5.", 5),
      ("Requested sample logprobs of 20, which is greater than max allowed: 10", 10),
      ("top_logprobs of gpt-4 must be in the range 0-8", 8), ("top_logprobs is too high", 5),
    ])
  func topLogprobs(message: String, limit: Int) async throws {
    let server = try ScriptedServer { _, body in
      let count = body.firstMatch(of: /"top_logprobs":(\d+)/).flatMap { Int($0.1) } ?? 0
      return count > limit
        ? .json(#"{"error": {"message": "\#(message)"}}"#, status: 400) : .json(completion("2"))
    }
    defer { server.close() }
    let asked = client(server)
    for _ in 0..<2 { #expect(try await ask(asked, question(form: .preference(lead: ""))) != nil) }
    #expect(server.requests.count == 3 && tally.notices.count == 1)
    #expect(server.requests[2].contains(#""top_logprobs":\#(limit)}"#))
  }

  @Test(
    "for one format of reply, or none at all, leaves the judge its logprobs",
    arguments: [true, false])
  func judge(rejectsSchemas: Bool) async throws {
    let server = try ScriptedServer { _, body in
      rejectsSchemas && body.contains("response_format")
        ? .json("{}", status: 400) : .json(completion("1"))
    }
    defer { server.close() }
    let asked = client(server)
    #expect(try await ask(asked, question(form: .instructions)) == "1")
    for form in [ReplyForm.preference(lead: ""), .text] {
      #expect(try await ask(asked, question(form: form)) != nil)
      #expect(server.requests.last?.contains("top_logprobs") == true)
    }
  }
}
