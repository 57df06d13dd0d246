import ComdFormats
import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdClients

private func question(_ text: String = "how many?", form: ReplyForm = .text) -> GenerationRequest {
  GenerationRequest(
    model: Digest(words: (1, 2, 3, 4)),
    prompt: Prompt([.special("system"), .text("be brief"), .special("user"), .text(text)]),
    sampling: Sampling(temperature: 0.5, maxTokens: 16, seed: 1 << 40 + 5), form: form)
}

private func client(
  _ server: ScriptedServer, path: String = "/v1/", key: String = "secret", options: String = "{}"
) -> ChatClient {
  let url = "http://127.0.0.1:\(server.port)\(path)"
  return ChatClient(ChatEndpoint(url: url, model: "m", key: key, options: options))
}

/// The reply `3`, compressed with gzip.
private let compressed = Data(
  base64Encoded: """
    H4sIAAAAAAACA0WMsQqAMAxEf6VkdtJB8FdEpJSoRU1KE6fSfzdddLt7j7sC4eAYUGByc4EbRfyOVgoE\
    JkVSyzBA7RxskaIca0YvTA2LcoK6mHq+Vcp8J12VT6R2OpoNhi7UyPTzvtYXPPE1KXwAAAA=
    """)!

@Suite("A client of an OpenAI-compatible endpoint", .timeLimit(.minutes(20)))
struct ChatClientTests {
  @Test("sends the messages, the sampling parameters and extra_body")
  func request() async throws {
    let server = try ScriptedServer { _, _ in .json(completion("3")) }
    defer { server.close() }
    let asked = client(
      server, options: #"{"max_tokens": null, "chat_template_kwargs": {"enable_thinking": false}}"#)
    var request = question()
    request.prompt.parts.insert(.image(Digest(words: (9, 9, 9, 9))), at: 3)
    let tally = Tally()
    let reply = try await $requestMeter.withValue(tally) { try await asked.answer(request) }
    #expect(
      reply.outcome
        == .success(GenerationResult(text: "3", tokens: [], stop: .stopToken, promptTokens: 7)))
    #expect(tally.usage == TokenUsage(requests: 1, promptTokens: 7, replyTokens: 2))
    let sent = try #require(
      JSONSerialization.jsonObject(with: Data(server.requests[0].utf8)) as? [String: Any])
    #expect(sent["model"] as? String == "m" && sent["max_tokens"] == nil)
    #expect(sent["seed"] as? Int == 5 && sent["temperature"] as? Double == 0.5)
    #expect((sent["chat_template_kwargs"] as? [String: Any])?["enable_thinking"] as? Bool == false)
    let messages = try #require(sent["messages"] as? [[String: Any]])
    #expect(messages[0]["role"] as? String == "system")
    #expect(messages[0]["content"] as? String == "be brief")
    let parts = try #require(messages[1]["content"] as? [[String: Any]])
    let url = (parts[0]["image_url"] as? [String: Any])?["url"] as? String
    #expect(url == "data:image/png;base64," + Data(pixel).base64EncodedString())
    #expect(parts[1]["text"] as? String == "how many?")
  }

  /// Transient server faults. None may lose the request or cause an unnecessary retry.
  static let misbehaviours: [(String, ScriptedServer.Response)] = [
    ("429 with a time", .json("{}", status: 429, headers: ["Retry-After: 1"])),
    ("429 without a time", .json("{}", status: 429)),
    ("503", .json("busy", status: 503)),
    ("529", .json("", status: 529)),
    ("500", .json(#"{"error": {"message": "out of memory"}}"#, status: 500)),
    ("a cut connection", .cut),
    ("half an answer", .raw("HTTP/1.1 200 OK\r\nContent-Length: 900\r\n\r\n{\"choices\": [{\"mes")),
    ("half JSON", .json(#"{"choices": [{"mes"#)),
    (
      "a page of HTML", .raw("HTTP/1.1 200 OK\r\nContent-Type: text/html\r\n\r\n<html>Hello</html>")
    ),
    ("an error with status 200", .json(#"{"error": "the model is loading"}"#)),
    ("no HTTP at all", .raw("SSH-2.0-OpenSSH_9.2\r\n")),
    ("an endless reply", .endless),
  ]

  @Test("retries after", arguments: misbehaviours.map(\.0))
  func again(name: String) async throws {
    let wrong = try #require(Self.misbehaviours.first { $0.0 == name }?.1)
    let server = try ScriptedServer { number, _ in number == 2 ? wrong : .json(completion("3")) }
    defer { server.close() }
    let asked = client(server)
    // The connection of the first response may be reused.
    _ = try await asked.answer(question())
    let outcome = try await asked.answer(question("and now?")).outcome
    guard case .success(let result) = outcome else {
      Issue.record("\(outcome)")
      return
    }
    #expect(result.text == "3" && server.questions.count == 3)
  }

  /// Faults that recur for one request, while the server completes all others.
  static let failures: [(String, ScriptedServer.Response)] = [
    ("500", .json("", status: 500)), ("a cut connection", .cut), ("403", .json("", status: 403)),
    ("404", .json("", status: 404)), ("half JSON", .json(#"{"choices": [{"mes"#)),
    ("an unknown compression", .data([1, 2, 3], headers: ["Content-Encoding: lzma"])),
    ("nothing", .json("")), ("an error with status 200", .json(#"{"error": "CUDA error"}"#)),
  ]

  @Test(
    "stops retrying a request that always fails, and reports the error",
    arguments: failures.map(\.0))
  func broken(name: String) async throws {
    let wrong = try #require(Self.failures.first { $0.0 == name }?.1)
    let server = try ScriptedServer { _, body in
      body.contains("the desert") ? wrong : .json(completion("3"))
    }
    defer { server.close() }
    let asked = client(server)
    #expect(try await asked.answer(question()).outcome == .success(testAnswer))
    guard
      case .failure(.requestRefused(let reason)) = try await asked.answer(question("the desert"))
        .outcome
    else {
      Issue.record("answered")
      return
    }
    #expect(reason.contains("3 times: http://127.0.0.1:\(server.port)/v1/chat/completions: "))
    #expect(server.questions.count == 4)
    #expect(await asked.trouble == nil)
  }

  @Test("hedges a request that is much slower than the others, and takes the first response")
  func lost() async throws {
    let server = try ScriptedServer { number, _ in
      number == 2 ? .late(.seconds(240), .cut) : .json(completion("3"))
    }
    defer { server.close() }
    let asked = client(server)
    _ = try await asked.answer(question())
    let tally = Tally()
    let reply = try await $requestMeter.withValue(tally) { try await asked.answer(question("a")) }
    #expect(reply.outcome == .success(testAnswer) && server.questions.count == 3)
    // The cost of the first request is unknown.
    #expect(tally.usage.requests == 2 && tally.usage.uncounted == 1)
  }

  @Test("decodes compressed responses, whether or not it requested compression")
  func compression() async throws {
    let server = try ScriptedServer { _, _ in
      .data([UInt8](compressed), headers: ["Content-Encoding: gzip"])
    }
    defer { server.close() }
    #expect(try await client(server).answer(question()).outcome == .success(testAnswer))
  }

  @Test("reports an unknown content encoding")
  func unknownCompression() async throws {
    let server = try ScriptedServer { _, _ in .data([1, 2, 3], headers: ["Content-Encoding: lzma"])
    }
    defer { server.close() }
    guard case .denied(let reason) = await client(server).check() else {
      Issue.record("read")
      return
    }
    #expect(reason.contains("encoding"))
  }

  @Test("follows a redirect to another path, but not to another server")
  func moved() async throws {
    let server = try ScriptedServer { number, _ in
      number == 1
        ? .json("", status: 308, headers: ["Location: /v1/chat/completions"])
        : .json(completion("3"))
    }
    defer { server.close() }
    #expect(
      try await client(server, path: "/old").answer(question()).outcome == .success(testAnswer))
    let elsewhere = try ScriptedServer { _, _ in
      .json("", status: 302, headers: ["Location: \(server.url)/chat/completions"])
    }
    defer { elsewhere.close() }
    guard case .denied(let reason) = await client(elsewhere).check() else {
      Issue.record("followed")
      return
    }
    #expect(reason.contains("moved to \(server.url)/chat/completions"))
    #expect(server.requests.count == 2)
  }

  @Test("stops a redirect loop")
  func circle() async throws {
    let server = try ScriptedServer { _, _ in
      .json("", status: 307, headers: ["Location: /v1/chat/completions"])
    }
    defer { server.close() }
    guard case .denied = await client(server).check() else {
      Issue.record("followed")
      return
    }
    #expect(server.requests.count == 6)
  }

  @Test("accepts the full URL of the route")
  func wholeAddress() async throws {
    let server = try ScriptedServer { _, _ in .json(completion("3")) }
    defer { server.close() }
    let address = client(server, path: "/v1/chat/completions/").address
    #expect(address == "http://127.0.0.1:\(server.port)/v1/chat/completions")
  }

  @Test("times out even if the response trickles in")
  func limit() async throws {
    let server = try ScriptedServer { _, _ in .late(.seconds(60), .cut) }
    defer { server.close() }
    guard case .trouble(let reason) = await client(server).check(within: .seconds(1)) else {
      Issue.record("answered")
      return
    }
    #expect(reason.contains("timed out"))
  }

  @Test("redacts its API key when the server echoes it")
  func key() async throws {
    let key = "sk-proj-0123/456789+abcdef"
    let basic = Data("user:\(key)".utf8).base64EncodedString()
    let server = try ScriptedServer { number, _ in
      number == 1
        ? .json(#"{"error": "bad key sk-proj-0123\/456789\u002babcdef, \#(basic)"}"#, status: 401)
        : .json(completion("it is \(key)"))
    }
    defer { server.close() }
    let asked = client(server, key: key)
    guard case .denied(let reason) = await asked.check(),
      case .success(let result) = try await asked.answer(question()).outcome
    else {
      Issue.record("let in, or no answer")
      return
    }
    #expect(reason.contains("bad key [key], ") && !reason.contains(basic.dropFirst(8).prefix(12)))
    #expect(result.text == "it is [key]")
  }

  private let testAnswer = GenerationResult(
    text: "3", tokens: [], stop: .stopToken, promptTokens: 7)

  @Test("waits for a slow response, regardless of its content type")
  func slow() async throws {
    let server = try ScriptedServer { _, _ in .late(.seconds(2), .json(completion("3"))) }
    defer { server.close() }
    let outcome = try await client(server).answer(question()).outcome
    #expect(outcome != .failure(.requestRefused("")) && server.requests.count == 1)
  }

  @Test("fails a rejected request with the server's message, and continues with the others")
  func refused() async throws {
    let server = try ScriptedServer { _, body in
      body.contains("long")
        ? .json(#"{"error": {"message": "maximum context length is 9"}}"#, status: 400)
        : .json(completion("3"))
    }
    defer { server.close() }
    let asked = client(server)
    _ = try await asked.answer(question())
    let outcome = try await asked.answer(question("a long one")).outcome
    guard case .failure(.requestRefused(let reason)) = outcome else {
      Issue.record("\(outcome)")
      return
    }
    #expect(reason.contains("maximum context length is 9") && server.requests.count == 2)
    guard case .success = try await asked.answer(question()).outcome else {
      Issue.record("no answer")
      return
    }
  }

  @Test("reports which server is down and why, until it recovers")
  func away() async throws {
    let first = try ScriptedServer { _, _ in .json(completion("3")) }
    let asked = client(first)
    _ = try await asked.answer(question())
    first.close()
    let waiting = Task { try await asked.answer(question()) }
    while await asked.trouble == nil { try await Task.sleep(for: .milliseconds(20)) }
    #expect(await asked.trouble?.contains("http://127.0.0.1:\(first.port)/v1") == true)
    let second = try ScriptedServer(port: first.port) { _, _ in .json(completion("4")) }
    defer { second.close() }
    guard case .success(let result) = try await waiting.value.outcome else {
      Issue.record("no answer")
      return
    }
    #expect(result.text == "4")
    #expect(await asked.trouble == nil)
  }

  @Test("detects a wrong API key or model name before the first real request")
  func check() async throws {
    let server = try ScriptedServer { number, _ in
      number == 1
        ? .json(#"{"error": {"message": "bad key"}}"#, status: 401)
        : .json(#"{"error": {"message": "no model m"}}"#, status: 404)
    }
    defer { server.close() }
    let asked = client(server)
    for words in ["bad key", "no model m"] {
      guard case .denied(let reason) = await asked.check() else {
        Issue.record("let in")
        return
      }
      #expect(reason.contains(words))
    }
  }

  @Test("returns immediately when it is canceled")
  func cancelled() async throws {
    let server = try ScriptedServer { _, _ in .late(.seconds(60), .cut) }
    defer { server.close() }
    let asked = client(server)
    let waiting = Task { try await asked.answer(question()) }
    while server.requests.isEmpty { try await Task.sleep(for: .milliseconds(5)) }
    waiting.cancel()
    await #expect(throws: CancellationError.self) { _ = try await waiting.value }
  }

  @Test("falls back to a score format that the server supports, and remembers it")
  func scores() async throws {
    let server = try ScriptedServer { _, body in
      if body.contains("top_logprobs") { return .json(#"{"error": "logprobs?"}"#, status: 400) }
      return .json(completion(#"{\"answer_1\": 8, \"answer_2\": 6}"#))
    }
    defer { server.close() }
    let asked = client(server)
    for _ in 0..<2 {
      let outcome = try await asked.answer(question(form: .scores(lead: ""))).outcome
      guard case .success(let result) = outcome else {
        Issue.record("no answer")
        return
      }
      #expect(result.text == #"{"answer_1": 8, "answer_2": 6}"#)
    }
    #expect(server.requests.count == 4)
    #expect(server.requests.dropFirst().allSatisfy { $0.contains("json_schema") })
  }

  @Test("requests a preference without logprobs if the server rejects them, and remembers it")
  func preference() async throws {
    let server = try ScriptedServer { _, body in
      body.contains("top_logprobs")
        ? .json(#"{"error": "logprobs?"}"#, status: 400) : .json(completion("2"))
    }
    defer { server.close() }
    let asked = client(server)
    for _ in 0..<2 {
      let outcome = try await asked.answer(question(form: .preference(lead: ""))).outcome
      guard case .success(let result) = outcome else {
        Issue.record("\(outcome)")
        return
      }
      #expect(result.text == "1.00 10.00")
    }
    #expect(server.requests.count == 3)
  }

  @Test("waits when the account has no credit left, and reports it")
  func credit() async throws {
    let server = try ScriptedServer { number, _ in
      number > 2
        ? .json(completion("3"))
        : .json(#"{"error": {"message": "pay", "code": "insufficient_quota"}}"#, status: 429)
    }
    defer { server.close() }
    let asked = client(server)
    let waiting = Task { try await asked.answer(question()) }
    var trouble: String?
    while trouble == nil, server.requests.count < 3 {
      try await Task.sleep(for: .milliseconds(20))
      trouble = await asked.trouble
    }
    #expect(trouble?.contains("no credit left (429): pay") == true)
    guard case .success = try await waiting.value.outcome else {
      Issue.record("no answer")
      return
    }
  }

  @Test("gets scores from a model that ignores the format, and soon switches to a JSON schema")
  func waitingScores() async throws {
    let server = try ScriptedServer { _, body in
      .late(.milliseconds(20), .json(completion(body.contains("json_schema") ? "8 6" : "Hm.")))
    }
    defer { server.close() }
    let asked = client(server)
    try await withThrowingTaskGroup { group in
      for _ in 0..<24 {
        group.addTask {
          let outcome = try await asked.answer(question(form: .scores(lead: ""))).outcome
          guard case .success(let result) = outcome, result.text == "8 6" else {
            Issue.record("no scores")
            return
          }
        }
      }
      try await group.waitForAll()
    }
    // The requests that were in flight before the first response arrived.
    #expect(server.requests.count { !$0.contains("json_schema") } <= 8)
  }
}
