import ClusterFixtures
import ComdBackends
import ComdChat
import ComdClients
import ComdFormats
import ComdKernels
import ComdMessages
import ComdTransformer
import Foundation
import ModelTools
import TestSupport
import Testing

@testable import ComdServer

@Suite("A chat server", .timeLimit(.minutes(20)))
struct ChatServerTests {
  /// Serves a model with ChatML; by default, the teacher of a tiny cluster.
  private func serving(
    model: String? = nil, limits: GenerationLimits = GenerationLimits(),
    _ body: @Sendable (_ url: String, _ model: String) async throws -> Void
  ) async throws {
    let cluster = try TinyCluster(instructions: 2)
    defer { cluster.remove() }
    let folder = model ?? cluster.folder + "/teacher"
    let compute = try Compute(threads: 1)
    let backend = try LocalBackend(
      Model.load(folder, for: .generation(.f32, on: compute)), on: compute, limits: limits)
    let server = try ChatServer(
      backend, template: model == nil ? .plain : .chatML, name: "tiny", host: "127.0.0.1", port: 0)
    let (ports, listening) = AsyncStream.makeStream(of: UInt16.self)
    try await withThrowingTaskGroup(of: Void.self) { group in
      group.addTask {
        defer { listening.finish() }
        try await server.run { listening.yield($0) }
      }
      var iterator = ports.makeAsyncIterator()
      let port = try #require(await iterator.next())
      try await body("http://127.0.0.1:\(port)/v1", folder)
      group.cancelAll()
    }
  }

  /// The native engine's outputs.
  private static func native(_ texts: [String], _ model: String, seed: UInt64) throws -> [String] {
    let compute = try Compute(threads: 1)
    let loaded = try Model.load(model, for: .generation(.f32, on: compute))
    let encoder = try PromptEncoder(loaded)
    let inputs = try texts.map { text in
      let prompt = ChatTemplate.plain.prompt([.user(text)])
      return GenerationInput(
        ModelInput(segments: try encoder.read(prompt).segments, images: []),
        sampling: SamplingParameters(temperature: 1, seed: seed), maxTokens: 12,
        stops: loaded.endTokens + [encoder.tokenizer.specialToken("</s>")].compactMap(\.self))
    }
    return try Generator(model: loaded, compute: compute).run(inputs)
      .map { encoder.tokenizer.decode($0.tokens) }
  }

  @Test("gives concurrent clients the same outputs as the native engine")
  func sameAnswers() async throws {
    try await serving { url, model in
      let texts = ["how many red", "how many blue", "what is left of red", "how many red circles"]
      let expected = try Self.native(texts, model, seed: 7)
      let client = ChatClient(ChatEndpoint(url: url, model: "tiny"))
      try await withThrowingTaskGroup(of: (Int, JobOutcome).self) { group in
        for (place, text) in texts.enumerated() {
          let request = GenerationRequest(
            model: Digest(words: (0, 0, 0, 0)), prompt: Prompt([.special("user"), .text(text)]),
            sampling: Sampling(temperature: 1, maxTokens: 12, seed: 7))
          group.addTask { (place, try await client.answer(request, images: []).outcome) }
        }
        for try await (place, outcome) in group {
          guard case .success(let result) = outcome else {
            Issue.record("\(outcome)")
            continue
          }
          #expect(result.text == expected[place])
          #expect(result.text.isEmpty || !result.logprobs.isEmpty)
        }
      }
    }
  }

  private static func request(_ body: String, _ fields: String = "") -> String {
    "POST /v1/chat/completions HTTP/1.1\r\nHost: localhost\r\n\(fields)"
      + "Content-Length: \(body.utf8.count)\r\n\r\n\(body)"
  }

  @Test("rejects requests from websites, including by DNS rebinding")
  func websites() async throws {
    try await serving { url, _ in
      let port = try #require(UInt16(url.split { ":/".contains($0) }[2]))
      let body = #"{"messages": [{"role": "user", "content": "red"}], "max_tokens": 1}"#
      for (field, status) in [("", 200), ("Origin: http://evil.example\r\n", 403)] {
        #expect(try await exchange(Self.request(body, field), port: port)?.status == status)
      }
      let named = "GET /v1/models HTTP/1.1\r\nHost: evil.example\r\n\r\n"
      #expect(try await exchange(named, port: port)?.status == 403)
    }
  }

  @Test("clamps max_tokens to the context")
  func anyNumber() async throws {
    try await serving { url, _ in
      let port = try #require(UInt16(url.split { ":/".contains($0) }[2]))
      for (member, number) in [("max_tokens", Int.max), ("max_completion_tokens", Int.max - 1)] {
        let body = """
          {"messages": [{"role": "user", "content": "red"}], "\(member)": \(number), "seed": 1,
           "temperature": 0, "stop": [" "]}
          """
        #expect(try await exchange(Self.request(body), port: port)?.status == 200)
      }
    }
  }

  @Test("streams a complete response in chunks")
  func stream() async throws {
    try await serving { url, _ in
      let port = try #require(UInt16(url.split { ":/".contains($0) }[2]))
      let client = try RawConnection(port: port)
      let body = """
        {"messages": [{"role": "user", "content": "red"}], "max_tokens": 4, "stream": true}
        """
      await client.send(Self.request(body, "Connection: close\r\n"))
      let events = await client.read()
      #expect(events.hasPrefix("HTTP/1.1 200 OK\r\n"))
      #expect(events.hasSuffix("data: [DONE]\n\n\r\n0\r\n\r\n"))
    }
  }

  /// The reply to a user message with this content and these further members.
  private static func post(_ url: String, content: String = #""red""#, _ members: String)
    async throws -> String
  {
    let port = try #require(UInt16(url.split { ":/".contains($0) }[2]))
    let body = #"{"messages": [{"role": "user", "content": \#(content)}], \#(members)}"#
    return try #require(try await exchange(request(body), port: port)).body
  }

  @Test("answers in the JSON that response_format asks for, or says why it cannot")
  func responseFormat() async throws {
    let format = #"""
      "response_format": {"type": "json_schema", "json_schema": {"name": "n", "strict": true,
        "schema": {"properties": {"red": {"type": "boolean"}}}}}
      """#
    try await serving(model: fixture("Transformer/llava-chat")) { url, _ in
      let reply = try await Self.post(url, format)
      #expect(reply.contains(#/"content":"\{\\"red\\": (true|false)\}"/#), "\(reply)")
      #expect(reply.contains(#""finish_reason":"stop""#))
      #expect(try await Self.post(url, #""max_tokens": 2, "# + format).contains("at least"))
      let any = #""max_tokens": 2, "response_format": {"type": "json_object"}"#
      #expect(try await Self.post(url, any).contains(#""content":"{}""#))
    }
    // Its vocabulary has only words.
    try await serving { url, _ in
      let reply = try await Self.post(url, format)
      #expect(reply.contains("vocabulary"))
    }
  }

  @Test("is greedy by default, and applies top_k and each penalty")
  func sampling() async throws {
    try await serving { url, _ in
      func text(_ members: String) async throws -> String {
        let reply = try await Self.post(url, #""max_tokens": 30, "seed": 1, \#(members)"#)
        return String(try #require(reply.firstMatch(of: #/"content":"(.*?)"/#)).1)
      }
      let greedy = try await text(#""temperature": 0"#)
      #expect(try await text(#""n": 1"#) == greedy)
      #expect(try await text(#""temperature": 20, "top_k": 1"#) == greedy)
      for name in ["repetition", "frequency", "presence"] {
        #expect(try await text(#""temperature": 0, "\#(name)_penalty": 2"#) != greedy, "\(name)")
      }
    }
  }

  @Test("rejects a prompt beyond the context before it has read all of it")
  func oversized() async throws {
    try await serving { url, _ in
      let long = try await Self.post(
        url, content: "\"\(String(repeating: "a b ", count: 10_000))\"", #""max_tokens": 1"#)
      #expect(long.contains("40000 bytes of text exceed the context of 256 tokens"))
      // The last file is not an image, and is never decoded.
      let files = (0..<40).map { Image(width: 1, height: 1, pixels: [$0, 0, 0]).png() } + [[0]]
      let parts = files.map { Data($0).base64EncodedString() }.map {
        #"{"type": "image_url", "image_url": {"url": "data:image/png;base64,\#($0)"}}"#
      }
      let many = try await Self.post(
        url, content: "[\(parts.joined(separator: ","))]", #""max_tokens": 1"#)
      #expect(many.contains("but the maximum is 256"))
    }
  }

  @Test("leaves most of the KV cache to other requests")
  func reservation() async throws {
    // Room for at most 256 tokens, which is the context length.
    try await serving(limits: GenerationLimits(keyValueBytesMax: 50_000)) { url, _ in
      let reply = try await Self.post(url, #""temperature": 0"#)
      let tokens = try #require(reply.firstMatch(of: #/"completion_tokens":(\d+)/#), "\(reply)")
      #expect(try #require(Int(tokens.1)) <= 85)
    }
  }

  @Test("rejects unsupported requests, and names the cause")
  func refusals() {
    let many = Array(repeating: "\"a\"", count: 17).joined(separator: ",")
    let long = String(repeating: "a", count: 1001)
    let cases = [
      (#"{"messages": [{"role": "user", "content": "a"}], "n": 2}"#, "n: must be 1"),
      (#"{"messages": [{"role": "user", "content": "a"}], "tools": [{"type": "f"}]}"#, "tools"),
      (
        #"{"messages": [{"role": "user", "content": "a"}], "presence_penalty": 3}"#,
        "presence_penalty"
      ),
      (#"{"messages": "a"}"#, "messages"),
      (#"{"messages": [{"role": "assistant", "content": "a"}]}"#, "must alternate"),
      (#"{"messages": [{"role": "system", "content": "a"}]}"#, "must be a user message"),
      (#"{"messages": [{"role": "user", "content": [{"type": "input_audio"}]}]}"#, "input_audio"),
      (#"{"messages": [{"role": "user", "content": "a"}], "temperature": -1}"#, "temperature"),
      (
        #"{"messages": [{"role": "user", "content": "a"}], "stop": [\#(many)]}"#,
        "stop: at most 16 strings"
      ),
      (
        #"{"messages": [{"role": "user", "content": "a"}], "stop": "\#(long)"}"#,
        "stop: at most 1000 bytes"
      ),
      ("{", "the body"),
    ]
    for (body, words) in cases {
      let problem = #expect(throws: ChatProblem.self) {
        try ChatRequest(Data(body.utf8)).prompt(in: .plain)
      }
      #expect(problem?.message.contains(words) == true, "\(problem?.message ?? "-")")
    }
  }

  @Test("formats messages with an image using the model's chat template")
  func conversation() throws {
    let body = """
      {"messages": [{"role": "system", "content": "be brief"},
        {"role": "user", "content": [{"type": "image_url", "image_url":
          {"url": "data:image/png;base64,AAEC"}}, {"type": "text", "text": "a"}]},
        {"role": "assistant", "content": "b"}, {"role": "user", "content": "c"}]}
      """
    let (prompt, images) = try ChatRequest(Data(body.utf8)).prompt(in: .chatML)
    let image = try #require(images.keys.first)
    #expect(images[image] == [0, 1, 2])
    #expect(
      prompt
        == ChatTemplate.chatML.prompt(
          [.system("be brief"), .user("a", images: [image]), .assistant("b"), .user("c")]))
  }

  @Test("keeps labels between images, and images in later turns")
  func interleaved() throws {
    let shown = #"{"type": "image_url", "image_url": {"url": "data:image/png;base64,AAEC"}}"#
    let body = """
      {"messages": [{"role": "user", "content": [{"type": "text", "text": "a"}, \(shown),
        {"type": "text", "text": "b"}, \(shown)]}, {"role": "assistant", "content": "c"},
        {"role": "user", "content": [\(shown), {"type": "text", "text": "d"}]}]}
      """
    let (prompt, images) = try ChatRequest(Data(body.utf8)).prompt(in: .plain)
    let (image, stop) = (
      PromptPart.image(try #require(images.keys.first)), PromptPart.special("</s>")
    )
    #expect(
      prompt.parts == [
        .text("a"), image, .text("b"), image, stop, .text("c"), stop, image, .text("d"), stop,
      ])
  }

  @Test("keeps an image between two text parts, or after one", arguments: [true, false])
  func placement(isBetween: Bool) throws {
    let body = """
      {"messages": [{"role": "user", "content": [{"type": "text", "text": "a"},
        {"type": "image_url", "image_url": {"url": "data:image/png;base64,AAEC"}}
        \(isBetween ? #", {"type": "text", "text": "b"}"# : "")]}]}
      """
    let (prompt, images) = try ChatRequest(Data(body.utf8)).prompt(in: .plain)
    let image = PromptPart.image(try #require(images.keys.first))
    #expect(prompt.parts.dropLast() == [.text("a"), image] + (isBetween ? [.text("b")] : []))
  }
}
