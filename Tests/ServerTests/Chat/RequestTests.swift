import ComdFormats
import ComdTransformer
import Dispatch
import Foundation
import TestSupport
import Testing

@testable import ComdBackends
@testable import ComdServer

@Suite("A member of a chat request")
struct RequestMemberTests {
  private func read(
    _ members: String = #""n": 1"#, message: String = #""content": "a""#
  ) throws -> ChatRequest {
    try ChatRequest(Data(#"{"messages": [{"role": "user", \#(message)}], \#(members)}"#.utf8))
  }

  @Test(
    "is rejected by name if the server cannot honor it",
    arguments: [
      (#""typo": 1"#, "typo"), (#""min_p": 0.1"#, "min_p"), (#""store": true"#, "store"),
      (#""tool_choice": "required""#, "tool_choice"), (#""logit_bias": {"1": 2}"#, "logit_bias"),
      (#""response_format": {"type": "regex"}"#, "response_format.type"),
      (#""response_format": {"type": "json_object"}, "stop": "}""#, "stop"),
      (
        #""response_format": {"type": "json_schema", "json_schema": {"schema": {"not": {}}}}"#,
        "response_format.json_schema.schema.not"
      ),
      (#""response_format": {"type": "text", "schema": {}}"#, "response_format.schema"),
      (#""stream_options": {"usage": true}"#, "stream_options.usage"),
      (#""top_logprobs": 2"#, "top_logprobs"), (#""seed": 1, "seed": 2"#, "seed"),
      (#""top_k": 1.5"#, "top_k"), (#""top_k": -2"#, "top_k"), (#""top_p": 0"#, "top_p"),
      (#""repetition_penalty": 0"#, "repetition_penalty"), (#""stop": [1]"#, "stop"),
      (#""max_tokens": 0, "max_completion_tokens": 1"#, "max_tokens"),
    ])
  func rejected(members: String, name: String) {
    let problem = #expect(throws: ChatProblem.self) { try read(members) }
    #expect(problem?.message.hasPrefix(name + ": ") == true, "\(problem?.message ?? "-")")
  }

  @Test(
    "is rejected with its path if it is within a message",
    arguments: [
      (#""content": "a", "name": "b""#, "name"),
      (#""content": [{"type": "text"}]"#, "content[0].text"),
      (#""content": [{"type": "text", "text": "a", "image_url": {}}]"#, "content[0].image_url"),
      (
        #""content": [{"type": "image_url", "image_url": {"url": "a", "detail": "medium"}}]"#,
        "content[0].image_url.detail"
      ),
    ])
  func nested(message: String, path: String) {
    let problem = #expect(throws: ChatProblem.self) { try read(message: message) }
    #expect(problem?.message.hasPrefix("messages[0]." + path) == true, "\(problem?.message ?? "-")")
  }

  @Test("is accepted if it is null or asks for nothing")
  func inactive() throws {
    let request = try read(
      """
      "model": "any", "user": "u", "tools": [], "tool_choice": "auto", "logit_bias": {},
      "min_p": 0, "audio": null, "response_format": {"type": "text"}, "top_k": -1,
      "max_tokens": 3.0, "max_completion_tokens": 5
      """, message: #""content": "a", "refusal": null, "annotations": []"#)
    #expect(request.maxTokens == 3 && request.topK == 0)
  }

  @Test("may ask for any level of detail in an image", arguments: ["auto", "low", "high"])
  func detail(level: String) throws {
    let part = #"{"type": "image_url", "image_url": {"url": "a", "detail": "\#(level)"}}"#
    #expect(try read(message: #""content": [\#(part)]"#).messages[0].parts[0].imageURL == "a")
  }

  @Test("defaults to the model's generation_config.json")
  func defaults() throws {
    func sampling(_ config: String, _ members: String) throws -> SamplingParameters {
      let defaults = try withTemporaryFolder { folder in
        try Data(config.utf8).write(to: URL(filePath: folder + "/generation_config.json"))
        return try ChatRequest(defaults: GenerationConfig(folder: folder))
      }
      return try read(members).sampling(defaults: defaults)
    }
    let found = try sampling(
      #"{"do_sample": true, "temperature": 0.7, "top_p": 0.8, "top_k": 20, "repetition_penalty": 1.05}"#,
      #""top_k": 0"#)
    #expect((found.temperature, found.topP, found.topK) == (0.7, 0.8, 0))
    #expect(found.repetitionPenalty == 1.05)
    #expect(try sampling(#"{"do_sample": true}"#, #""n": 1"#).temperature == 1)
    for greedy in ["{}", #"{"do_sample": false}"#, #"{"temperature": 0.7, "top_p": 0.8}"#] {
      #expect(try sampling(greedy, #""n": 1"#).temperature == 0)
      #expect(try sampling(greedy, #""temperature": 0.5"#).temperature == 0.5)
    }
    #expect(throws: ChatProblem.self) { try sampling(#"{"top_p": 7}"#, #""n": 1"#) }
  }

  @Test("cannot have any number of parts")
  func parts() {
    let parts = repeatElement(#"{"type": "text", "text": ""}"#, count: ChatRequest.partsMax + 1)
    #expect(throws: ChatProblem.self) {
      try read(message: #""content": [\#(parts.joined(separator: ","))]"#)
    }
  }
}

@Suite("A streamed reply")
struct ReplyTextTests {
  /// The bytes that are sent for a reply that grows by one scalar at a time.
  private func streamed(_ whole: String, stops: [String] = []) -> [UInt8] {
    var reply = ReplyText(stops: stops)
    var (text, sent) = ("", "")
    for scalar in whole.unicodeScalars {
      text.unicodeScalars.append(scalar)
      let (new, isStopped) = reply.advance(to: text, settledBytes: text.utf8.count)
      sent += new
      if isStopped { return Array(sent.utf8) }
    }
    return Array((sent + reply.advance(to: text, settledBytes: nil).new).utf8)
  }

  @Test(
    "adds up to the whole reply, also where tokens split a grapheme cluster",
    arguments: [
      "किताबें", "e\u{301}", "👩‍👩‍👧👍🏽", "🇩🇪🇫🇷", "a\r\nb", "\u{1112}\u{1161}\u{11ab}", "a\u{fffd}",
    ])
  func whole(text: String) {
    for stops in [[], ["xy"], ["never"]] {
      #expect(streamed(text, stops: stops) == Array(text.utf8))
    }
  }

  @Test(
    "does not begin with the space of the chat template, but keeps indentation",
    arguments: [
      (" A dog.", "A dog."), (" ", ""), (" \u{301}a", "\u{301}a"), (" é b", "é b"),
      ("  a\n  b", "  a\n  b"), ("a b", "a b"),
    ])
  func leadingSpace(text: String, expected: String) {
    for stops in [[], ["never"]] {
      var reply = ReplyText(stops: stops)
      #expect(Array(reply.advance(to: text, settledBytes: nil).new.utf8) == Array(expected.utf8))
      #expect(streamed(text, stops: stops) == Array(expected.utf8))
    }
  }

  @Test(
    "ends before the first bytes that equal a stop string",
    arguments: [
      ("a\r\nb", "\n", "a\r"), ("aकिb", "क", "a"), ("aab END c", " END", "aab"),
      ("e\u{301}.", "\u{e9}", "e\u{301}."), ("a👍🏽b", "👍🏽b", "a"),
    ])
  func stops(text: String, stop: String, expected: String) {
    #expect(streamed(text, stops: [stop]) == Array(expected.utf8))
  }
}

@Suite("The preparation of a request", .timeLimit(.minutes(20)))
struct PreparationTests {
  @Test("does not delay small requests, and ends when its client disconnects")
  func busy() async throws {
    let queue = PreparationQueue()
    let (begun, beginning) = AsyncStream.makeStream(of: Void.self)
    let gate = DispatchSemaphore(value: 0)
    let large = Task {
      try await queue.run(bytes: 1 << 20) {
        beginning.finish()
        gate.wait()
      }
      try await queue.run { _ = Issue.record("a step ran after the client had disconnected") }
    }
    for await _ in begun {}
    #expect(try await queue.run(bytes: 100) { 1 } == 1)
    large.cancel()
    gate.signal()
    await #expect(throws: CancellationError.self) { try await large.value }
  }
}
