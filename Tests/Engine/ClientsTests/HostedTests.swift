import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdClients

@Suite("A hosted model", .timeLimit(.minutes(20)))
struct HostedTests {
  private let tally = Tally()
  private let classes = ReplyForm.classification(["glass", "paper"], lead: "")

  private func client(_ server: ScriptedServer, hasAnswered: Bool = false) -> ChatClient {
    var options = tally.options
    (options.stopsEarly, options.hasAnswered) = (true, hasAnswered)
    return ChatClient(ChatEndpoint(url: server.url, model: "m"), options)
  }

  private func question(_ number: Int = 0, temperature: Double = 0, form: ReplyForm = .text)
    -> GenerationRequest
  {
    GenerationRequest(
      model: digest(1), prompt: Prompt([.special("user"), .text("What is \(number)?")]),
      sampling: Sampling(temperature: temperature, maxTokens: 16, seed: 3), form: form)
  }

  /// Asks concurrently, as a command does.
  @discardableResult
  private func texts(
    _ client: ChatClient, count: Int, temperature: Double = 0, form: ReplyForm = .text
  )
    async throws -> [String?]
  {
    try await withThrowingTaskGroup(of: String?.self) { group in
      for number in 0..<count {
        group.addTask {
          let reply = try await client.answer(
            question(number, temperature: temperature, form: form))
          if case .success(let result) = reply.outcome { return result.text } else { return nil }
        }
      }
      return try await group.reduce(into: []) { $0.append($1) }
    }
  }

  @Test(
    "is asked for new instructions with a schema, which it may follow, ignore, reject or fail on",
    arguments: [200, 400, 500])
  func instructions(status: Int) async throws {
    let server = try ScriptedServer { _, body in
      let fails = status != 200 && body.contains("response_format")
      return fails ? .json("{}", status: status) : .json(completion("1. Who?"))
    }
    defer { server.close() }
    let client = client(server)
    // The first is asked alone, because after a failure any waiting request may be sent next.
    for count in [1, 2] {
      let replies = try await texts(client, count: count, form: .instructions)
      #expect(replies.allSatisfy { $0 == "1. Who?" })
    }
    let withSchema = server.questions.count { $0.contains("new_questions") }
    #expect(withSchema == (status == 200 ? 3 : 1))
    #expect(server.questions.count == (status == 200 ? 3 : 4))
  }

  @Test("is sent neither a seed nor top_p with a greedy request")
  func greedy() async throws {
    let server = try ScriptedServer { _, _ in .json(completion("3")) }
    defer { server.close() }
    try await texts(client(server), count: 1)
    #expect(
      server.requests[0].contains("temperature") && !server.requests[0].contains(/seed|top_p/))
  }

  @Test(
    "refuses a parameter once, and the user is told",
    arguments: [
      (
        "max_tokens",
        #"{"error": {"message": "Use 'max_completion_tokens' instead of 'max_tokens'."}}"#
      ),
      ("temperature", #"{"error": {"message": "Only 1 is allowed.", "param": "temperature"}}"#),
      ("seed", #"[{"error": {"message": "Unknown name \"seed\": Cannot find field."}}]"#),
      ("seed", #"{"detail": [{"loc": ["body", "seed"], "msg": "Extra inputs"}]}"#),
      ("top_p", #"{"error": {"message": "Specify only one of `temperature` and `top_p`."}}"#),
      ("top_p", #"{"message": "topP is not supported by doubao-seed-1"}"#),
    ])
  func parameter(name: String, error: String) async throws {
    let server = try ScriptedServer { _, body in
      body.contains("\"\(name)\"") ? .json(error, status: 400) : .json(completion("3"))
    }
    defer { server.close() }
    #expect(try await texts(client(server), count: 30, temperature: 0.5).allSatisfy { $0 == "3" })
    #expect(server.requests.count == 31 && tally.notices.count == 1)
    let kept = ["_tokens", "temperature", "seed", "top_p"].filter { $0 != name }
    #expect(kept.allSatisfy(server.requests[30].contains))
  }

  @Test(
    "is not sent again by the next process what it has refused",
    arguments: ["max_tokens", "temperature", "logprobs", "response_format"])
  func resumed(name: String) async throws {
    let server = try ScriptedServer { _, body in
      body.contains("\"\(name)\"")
        ? .json(#"{"error": "\#(name) is not supported"}"#, status: 400)
        : .json(completion("glass"))
    }
    defer { server.close() }
    let kept = Tally()
    var options = tally.options
    options.onRefusal = kept.options.onNotice
    let endpoint = ChatEndpoint(url: server.url, model: "m")
    try await texts(ChatClient(endpoint, options), count: 1, form: classes)
    let sent = server.requests.count
    options.refused = Set(kept.notices)
    #expect(
      try await texts(ChatClient(endpoint, options), count: 3, form: classes).allSatisfy {
        $0 != nil
      })
    #expect(sent > 1 && server.requests.count == sent + 3)
    #expect(tally.notices.count == 2 && tally.notices[1].contains("before"))
  }

  @Test("keeps a parameter that it has accepted before, when it refuses one value")
  func value() async throws {
    let server = try ScriptedServer { number, _ in
      number == 2
        ? .json(#"{"error": "max_tokens is unsupported here"}"#, status: 400)
        : .json(completion("3"))
    }
    defer { server.close() }
    try await texts(client(server), count: 3)
    #expect(
      server.requests.count == 3 && server.requests.allSatisfy { $0.contains(#""max_tokens""#) })
  }

  @Test(
    "is asked again for an answer that has broken off, which is never returned",
    arguments: [
      completion("The tot", finish: "error"), completion("The tot", finish: "abort"),
      completion("The tot", further: #", "error": {"code": 502}"#),
    ])
  func brokenOff(reply: String) async throws {
    let server = try ScriptedServer { number, _ in
      .json(number == 4 ? completion("12", finish: "END_TURN") : reply)
    }
    defer { server.close() }
    let asked = client(server)
    #expect(try await texts(asked, count: 1) + texts(asked, count: 1) == [nil, "12"])
  }

  @Test(
    "gives an empty answer where it refuses or only reasons, and is not asked again",
    arguments: [
      completion("It is", finish: "content_filter"), completion("", finish: "PROHIBITED_CONTENT"),
      #"{"choices": [{"message": {"content": null, "refusal": "No."}}]}"#,
      completion("", finish: "length"),
    ])
  func declined(reply: String) async throws {
    let server = try ScriptedServer { _, _ in .json(reply) }
    defer { server.close() }
    #expect(try await texts(client(server), count: 2, form: classes) == ["", ""])
    #expect(server.requests.count == 2 && tally.notices.count == 1)
  }

  @Test(
    "is billed for hidden reasoning, wherever it reports that",
    arguments: [
      #""completion_tokens": 2, "total_tokens": 21"#,
      #""completion_tokens": 14, "total_tokens": 21, "completion_tokens_details": {"reasoning_tokens": 12}"#,
    ])
  func reasoning(usage: String) async throws {
    let server = try ScriptedServer { _, _ in
      .json(
        #"{"choices": [{"message": {"content": "3"}}], "usage": {"prompt_tokens": 7, \#(usage)}}"#)
    }
    defer { server.close() }
    _ = try await $requestMeter.withValue(tally) { try await client(server).answer(question()) }
    #expect(tally.usage.replyTokens == 14)
  }

  static let failures: [(cause: String, reply: ScriptedServer.Response)] = [
    ("--teacher-extra-body", .json(#"{"error": "bad request"}"#, status: 400)),
    ("--max-new-tokens", .json(completion("", finish: "length"))),
    ("not a valid answer", .json(completion("Metal."))),
    ("a refusal", .json(completion("I’m sorry, but I can’t assist with that."))),
    ("broken off", .json(completion("gla", finish: "error"))),
    ("no content", .json(#"{"choices": [{"message": {"content": null}}]}"#)),
    ("API key", .json("{}", status: 401)),
    ("reasoning", .late(.seconds(3), .json(completion("", finish: "length")))),
  ]

  @Test(
    "that never answers gets fewer than 20 requests, and the error names",
    arguments: failures.map(\.cause))
  func hopeless(cause: String) async throws {
    let reply = try #require(Self.failures.first { $0.cause == cause }?.reply)
    let server = try ScriptedServer { _, _ in reply }
    defer { server.close() }
    let error = await #expect(throws: EndpointFailing.self) {
      try await texts(client(server), count: 200, form: classes)
    }
    #expect(error?.description.contains(cause) == true && server.requests.count < 20)
  }

  @Test("has every paid reply returned, also the invalid one at which the client stops")
  func lastInvalid() async throws {
    let server = try ScriptedServer { _, _ in .json(completion("I can't help with that.")) }
    defer { server.close() }
    let asked = client(server)
    var returned = 0
    while returned < 20, (try? await asked.answer(question(returned))) != nil { returned += 1 }
    #expect(returned < 20 && returned == server.requests.count)
  }

  @Test("is asked again if its only request hangs")
  func hanging() async throws {
    let server = try ScriptedServer { number, _ in
      number == 1 ? .late(.seconds(30), .json(completion("late"))) : .json(completion("again"))
    }
    defer { server.close() }
    var options = tally.options
    options.patienceAlone = .seconds(2)
    let asked = ChatClient(ChatEndpoint(url: server.url, model: "m"), options)
    #expect(try await texts(asked, count: 1) == ["again"])
  }

  @Test("may reject many images in a row, but not its checks as well", arguments: [true, false])
  func rejections(answersChecks: Bool) async throws {
    let server = try ScriptedServer { _, body in
      answersChecks && body.contains("Hello") ? .json(completion("Hi")) : .json("{}", status: 400)
    }
    defer { server.close() }
    let found = try? await texts(client(server, hasAnswered: true), count: 50)
    #expect(found?.count == (answersChecks ? 50 : nil))
  }

  @Test(
    "that has answered is given up only if it no longer answers that request",
    arguments: [true, false])
  func streak(stillAnswers: Bool) async throws {
    let server = try ScriptedServer { number, body in
      .json(
        completion(
          number == 1 || stillAnswers && body.contains("is -1?") ? "3" : "", finish: "stop"))
    }
    defer { server.close() }
    let asked = client(server)
    _ = try await asked.answer(question(-1))
    #expect((try? await texts(asked, count: 100))?.count == (stillAnswers ? 100 : nil))
  }

  @Test("may have a choice that sounds like a refusal")
  func refusingChoice() async throws {
    let server = try ScriptedServer { _, _ in .json(completion("I cannot identify it")) }
    defer { server.close() }
    let form = ReplyForm.classification(["a", "I cannot identify it"], lead: "")
    #expect(try await texts(client(server), count: 30, form: form).count == 30)
  }

  @Test("counts what reaches it, but not what it turns away as too many")
  func counted() async throws {
    let server = try ScriptedServer { number, _ in
      number < 3 ? .json("{}", status: number == 1 ? 429 : 500) : .json(completion("3"))
    }
    defer { server.close() }
    _ = try await $requestMeter.withValue(tally) { try await client(server).answer(question()) }
    #expect(tally.usage.requests == server.requests.count - 1 && tally.usage.uncounted == 0)
  }

  @Test(
    "has refused only if it says that it will not do the task",
    arguments: [
      ("I'm sorry, but I can't help with that.", true), ("I am unable to identify people.", true),
      ("Sorry, I cannot provide this.", true), ("As an AI, I won't be able to assist.", true),
      ("I'm not able to transcribe this, but I can summarize it.", true),
      ("Cannot process payment", false),
      ("I can't identify him, but he wears a hat.", false), ("I can't see a dog.", false),
      ("I can help: it is a cat.", false), ("Do not enter", false),
      ("Sorry, we are closed", false), ("The sign says: I can't help it", false),
    ])
  func prose(reply: String, refuses: Bool) { #expect(isRefusal(reply) == refuses) }

  @Test("is asked for its models only on its own server")
  func redirects() throws {
    let inner = try ScriptedServer { _, _ in .json("{}") }
    let outer = try ScriptedServer { number, _ in
      .json("", status: 302, headers: ["Location: \(number == 1 ? "/v2" : inner.url)/models"])
    }
    defer { for server in [inner, outer] { server.close() } }
    #expect(try httpGet(outer.url + "/models", key: nil, staysOnServer: true).status == 302)
    #expect(outer.requests.count == 2 && inner.requests.isEmpty)
  }
}
