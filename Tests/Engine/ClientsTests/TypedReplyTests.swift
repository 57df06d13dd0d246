import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdClients

@Suite("A task at an endpoint", .timeLimit(.minutes(20)))
struct TypedReplyTests {
  private let classes = ReplyForm.classification(["glass", "gas pump", "paper"], lead: "")

  private func ask(_ server: ScriptedServer, _ form: ReplyForm, retries: Int = .max, times: Int = 1)
    async throws -> GenerationResult?
  {
    defer { server.close() }
    var options = ChatClient.Options()
    options.retriesMax = retries
    let client = ChatClient(ChatEndpoint(url: server.url, model: "m"), options)
    let request = GenerationRequest(
      model: Digest(words: (1, 2, 3, 4)), prompt: Prompt([.special("user"), .text("What?")]),
      sampling: Sampling(temperature: 0, maxTokens: 16, seed: 0), form: form)
    var last: GenerationResult?
    for _ in 0..<times {
      if case .success(let result) = try await client.answer(request).outcome { last = result }
    }
    return last
  }

  /// `{"answer": "glass"}`, with these alternatives to `gl`.
  private func glass(_ alternatives: [(String, Double)]) -> String {
    let top = alternatives.map { #"{"token": "\#($0)", "logprob": \#(log($1))}"# }.joined(
      separator: ",")
    let tokens = [#"{\""#, "answer", #"\":"#, #" \""#, "gl", "ass", #"\"}"#].map {
      #"{"token": "\#($0)", "logprob": -1, "top_logprobs": [\#($0 == "gl" ? top : "")]}"#
    }
    return completion(
      #"{\"answer\": \"glass\"}"#,
      further: #", "logprobs": {"content": [\#(tokens.joined(separator: ","))]}"#)
  }

  @Test("gets each choice's probability from the first token of the answer, or none at all")
  func probabilities() async throws {
    let all = [("gl", 0.4), ("Glass", 0.1), ("gas", 0.2), ("paper", 0.1), ("g", 0.1), ("x", 0.1)]
    let (whole, partial) = (glass(all), glass(all.filter { $0.0 != "paper" }))
    let server = try ScriptedServer { _, _ in .json(whole) }
    let result = try #require(try await ask(server, classes))
    #expect(result.text == "glass")
    #expect(result.choiceLogprobs.elementsEqual([0.625, 0.25, 0.125]) { abs(exp($0) - $1) < 1e-5 })
    #expect(server.requests[0].contains(#""enum":["glass","gas pump","paper"]"#))
    #expect(server.requests[0].contains(#"What?\nAnswer with one of: glass, gas pump, paper"#))
    let other = try await ask(ScriptedServer { _, _ in .json(partial) }, classes)
    #expect(other?.text == "glass" && other?.choiceLogprobs == [])
  }

  @Test(
    "is sent only what the server accepts, once that is known",
    arguments: ["logprobs", "response_format"])
  func unsupported(member: String) async throws {
    let server = try ScriptedServer { _, body in
      body.contains(member) ? .json("{}", status: 400) : .json(completion("Paper."))
    }
    #expect(try await ask(server, classes, times: 2)?.text == "paper")
    let kept = member == "logprobs" ? "response_format" : "logprobs"
    #expect(server.requests.suffix(2).allSatisfy { $0.contains(kept) && !$0.contains(member) })
  }

  @Test("is asked again after an invalid answer, twice at most and within the total")
  func retries() async throws {
    let schema = ReplyForm.json(
      schema: #"{"properties":{"z":{"type":"null"},"a":{"type":"null"}}}"#)
    let late = try ScriptedServer { number, _ in
      .json(completion(number < 3 ? "No." : #"{\"a\":null,\"z\":null}"#))
    }
    #expect(try await ask(late, schema)?.text == #"{"z": null, "a": null}"#)
    #expect(late.requests[0].contains(#""schema":{"properties":{"z""#), "in their order")
    let never = try ScriptedServer { _, _ in .json(completion("No.")) }
    #expect(try await ask(never, schema, retries: 3, times: 3)?.text == "No.")
    #expect(never.requests.count == 3 + 2 + 1)
  }

  @Test(
    "takes the choice out of a reply that explains it, unless it names several",
    arguments: [
      ("**glass**\n\nIt is not paper.", "glass"), ("Gas pump. It has a hose.", "gas pump"),
      ("It is flat and white.\nAnswer: paper", "paper"), ("paper (a receipt)", "paper"),
      ("The answer is: glass", "glass"), ("glass - it shines", "glass"), ("glass, paper", nil),
      ("glass or paper", nil), ("glass\npaper", nil), ("glassware, probably", nil),
      ("Not glass. It is metal.", nil), ("glass, or paper.", nil), ("Glass: no\nPaper: yes", nil),
      ("Glass, at first sight, but really paper", nil),
    ] as [(String, String?)])
  func explained(reply: String, choice: String?) { #expect(classes.canonical(reply) == choice) }

  @Test(
    "takes no choice for another that differs only in punctuation",
    arguments: [
      ("C#\nIt has properties.", "C#"), ("Answer: A*", "A*"), ("C++. It has templates.", "C++"),
      ("C, or perhaps C++", nil), ("a*", nil),
    ] as [(String, String?)])
  func punctuated(reply: String, choice: String?) {
    let form = ReplyForm.classification(["C", "C#", "C++", "A", "A*"], lead: "")
    #expect(form.canonical(reply) == choice)
  }

  @Test("is not sent again in simpler forms if the server refuses only its image")
  func refused() async throws {
    let server = try ScriptedServer { number, _ in
      number == 2 ? .json("{}", status: 400) : .json(completion("paper"))
    }
    _ = try await ask(server, classes, times: 3)
    #expect(server.requests.count == 3)
    #expect(
      server.requests.allSatisfy { $0.contains("logprobs") && $0.contains("response_format") })
  }
}
