import Foundation
import TestSupport
import Testing

@Suite("The judge of an evaluation", .timeLimit(.minutes(20)))
struct EvaluationJudgeTests {
  private struct Line: Decodable {
    struct Judge: Decodable {
      var relative_score, consistency: Double?
      var judged: Int
      var problem: String?
    }
    var accuracy: Double?
    var judge: Judge
  }

  @Test("is tested first, resumes at a higher budget, and is paid for no judgment twice")
  func endpoint() async throws {
    let folder = try TemporaryFolder()
    let topics = ["apples", "boats", "clouds", "drums", "eagles", "ferns"]
    @Sendable func reference(_ topic: String) -> String {
      "There are many \(topic) here, and all of them look rather old and somewhat worn."
    }
    let questions = try folder.write(
      "q.jsonl",
      topics.map { #"{"question": "Explain \#($0).", "answer": ["\#(reference($0))", "Old."]}"# }
        .joined(separator: "\n"))
    let predictions = try folder.write(
      "p.jsonl",
      (1...6).map { #"{"id": \#($0), "answer": "It is a thing that people have long liked."}"# }
        .joined(separator: "\n"))
    // The model `biased` always prefers the first answer.
    let server = try ScriptedServer { _, body in
      let topic = topics.first { body.contains("Explain \($0)") } ?? ""
      let first = body.components(separatedBy: "[Answer 2]")[0]
      let prefersFirst = first.contains(reference(topic)) || body.contains("biased")
      return .json(completion(prefersFirst ? "8 2" : "2 8"))
    }
    defer { server.close() }
    func evaluate(_ more: String...) async throws -> (status: Int32, line: Line?) {
      let end = try await ComdProcess(
        ["eval", questions, "--predictions", predictions, "--answers", folder.path, "--json"]
          + ["--judge", server.url, "--judge-price", "1000000,0", "--judge-model"] + more,
        in: folder.path
      ).end()
      return (end.status, try? JSONDecoder().decode(Line.self, from: Data(end.output.utf8)))
    }

    #expect(try await evaluate("fair", "--budget", "130").status == 1)
    #expect((1..<24).contains(server.questions.count))
    let line = try #require(try await evaluate("fair", "--budget", "1000000").line)
    #expect(line.judge.relative_score == 0.25 && line.judge.consistency == 1)
    // Six pairs of the trial and six replies, each in both orders.
    #expect(line.judge.judged == 6 && server.questions.count == 24)
    let sent = server.requests.count
    #expect(try await evaluate("fair").line?.judge.relative_score == 0.25)
    #expect(server.requests.count == sent)

    let biased = try #require(try await evaluate("biased").line)
    #expect(biased.judge.relative_score == nil && biased.judge.problem != nil)
    #expect(server.questions.count == 24 + 12)
  }
}
