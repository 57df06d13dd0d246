import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdClients

@Suite("The logprobs of an endpoint", .timeLimit(.minutes(20)))
struct LogprobRequestTests {
  private static let answer = completion(
    "3", further: #", "logprobs": {"content": [{"token": "3", "logprob": -0.5}]}"#)

  private let tally = Tally()

  private func question(_ text: String = "how many?") -> GenerationRequest {
    GenerationRequest(
      model: digest(1), prompt: Prompt([.special("user"), .text(text)]),
      sampling: Sampling(temperature: 0, maxTokens: 16, seed: 0))
  }

  private func client(_ server: ScriptedServer) -> ChatClient {
    ChatClient(ChatEndpoint(url: server.url, model: "m"), tally.options)
  }

  private func logprobs(_ client: ChatClient, _ text: String = "how many?") async throws -> [Float]?
  {
    guard case .success(let result) = try await client.answer(question(text)).outcome else {
      return nil
    }
    return result.logprobs
  }

  @Test(
    "are not requested again once the server has refused them",
    arguments: [(400, 1), (403, 1), (500, 2)])
  func refused(status: Int, attempts: Int) async throws {
    let server = try ScriptedServer { _, body in
      body.contains("logprobs")
        ? .json(#"{"error": "no logprobs here"}"#, status: status) : .json(completion("3"))
    }
    defer { server.close() }
    let asked = client(server)
    for _ in 0..<2 { #expect(try await logprobs(asked) == []) }
    #expect(server.questions.count == attempts + 2)
    #expect(tally.notices.count == 1 && tally.notices[0].contains("no logprobs here"))
  }

  @Test("are still requested after a transient fault, or a request that is rejected anyway")
  func kept() async throws {
    let server = try ScriptedServer { number, body in
      if body.contains("a long one") { return .json(#"{"error": "too long"}"#, status: 400) }
      return number == 3 ? .json("", status: 500) : .json(Self.answer)
    }
    defer { server.close() }
    let asked = client(server)
    #expect(try await logprobs(asked, "a long one") == nil)
    #expect(try await logprobs(asked) == [-0.5])
    #expect(server.questions.last?.contains("logprobs") == true)
    #expect(tally.notices.isEmpty)
  }
}
