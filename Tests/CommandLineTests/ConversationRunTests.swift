import ClusterFixtures
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import CommandLineTool

@Suite("A run on conversations with reference answers", .timeLimit(.minutes(20)))
struct ConversationRunTests {
  private struct Outcome {
    /// Each request to the teacher, like `system: S | user: [image]Q`.
    var requests: [String]
    var report: RunReport
  }

  /// Four conversations, one of which is the validation set. Only their first question has a
  /// reference. The teacher replies `red`, with a probability of 0.37 if it is asked about a color.
  private func run(method: String = "", extra: String = "") async throws -> Outcome {
    let server = try ScriptedServer { _, body in
      let logprob = body.contains("what color") ? -1 : 0
      let logprobs = #", "logprobs": {"content": [{"token": "red", "logprob": \#(logprob)}]}"#
      return .json(completion("red", further: logprobs))
    }
    defer { server.close() }
    let cluster = try TinyCluster(instructions: 16)
    defer { cluster.remove() }
    let records = (0..<4).map { number in
      """
      {"images": ["run-0000\(2 * number).png", "run-0000\(2 * number + 1).png"], "messages": [
        {"role": "system", "content": "look"}, {"role": "user", "content": "how many <image> ?"},
        {"role": "assistant", "content": "two"}, {"role": "user", "content": "<image>what color"}]}
      """
    }
    try Data(records.joined().utf8).write(to: URL(filePath: cluster.folder + "/instructions.json"))
    let config = """
      coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
      models:
        teacher: { endpoint: "\(server.url)", model: m }
        student: { path: student, chat_template: plain }
      data: { instructions: instructions.json, images: images, validation_size: 2 }
      method: { \(method) iterations: 1, scores: agreement, max_teacher_requests: none }
      max_new_tokens: { answer: 4 }
      \(extra)
      """
    try Data(config.utf8).write(to: URL(filePath: cluster.config))
    let folder = cluster.folder + "/run"
    let process = try ComdProcess(
      ["run", "--config", cluster.config, "--workers", "1", "--dir", folder], in: cluster.folder)
    let said = await process.said()
    try #require(await process.end().status == 0, "\(said.suffix(5))")
    let report = try Data(contentsOf: URL(filePath: folder + "/report.json"))
    return Outcome(
      requests: try server.questions.map(written),
      report: try RunReport.decoder().decode(RunReport.self, from: report))
  }

  private func written(_ request: String) throws -> String {
    let body = try JSONSerialization.jsonObject(with: Data(request.utf8)) as? [String: Any]
    return try #require(body?["messages"] as? [[String: Any]]).map { message in
      let parts = (message["content"] as? [[String: Any]])?.map {
        $0["text"] as? String ?? "[image]"
      }
      return "\(message["role"] ?? ""): \(message["content"] as? String ?? parts?.joined() ?? "")"
    }.joined(separator: " | ")
  }

  private let first = "system: look | user: how many [image] ?"
  private var second: String { first + " | assistant: two | user: [image]what color" }

  @Test("sends every message as the record has it, scores the references, and counts its filters")
  func context() async throws {
    let outcome = try await run(extra: "filters: { confidence: 0.5 }")
    #expect(
      outcome.requests.sorted() == [first, second].flatMap { Array(repeating: $0, count: 4) })
    let teacher = outcome.report.firstEvaluations?.first {
      $0.set == "validation-references" && $0.subject == "teacher"
    }
    #expect(teacher?.items == 1 && teacher?.accuracy == 0)
    #expect(outcome.report.skipped?.map(\.reasons) == [["filter: confidence": 3]])
    #expect(iterationTable(outcome.report).rows[0][1] == "3", "trained on 3 of 6")
  }

  @Test("trains on references without asking the teacher, if the settings say so")
  func references() async throws {
    // The filter rejects all of the teacher's answers, so the one step is on the references.
    let outcome = try await run(
      method: "answers: references,", extra: "filters: { confidence: 0.5 }")
    #expect(outcome.requests.sorted() == [first] + Array(repeating: second, count: 4))
    #expect(outcome.report.iterations.first?.fineTuning?.steps == 1)
    #expect(outcome.report.iterations.first?.assessment?.judged == 6)
  }

  @Test("uses the first turns of a conversation that exceeds the context, and lists it once")
  func long() async throws {
    let cluster = try TinyCluster()
    defer { cluster.remove() }
    let turn = #"{"from": "human", "value": "how many red"}, {"from": "gpt", "value": "two"}"#
    let turns = Array(repeating: turn, count: 300).joined(separator: ",")
    try #"{"image": "run-00000.png", "conversations": [\#(turns)]}"#
      .write(toFile: cluster.folder + "/instructions.json", atomically: true, encoding: .utf8)
    try String(contentsOfFile: cluster.config, encoding: .utf8)
      .replacing("turns: split,", with: "")
      .replacing("scores: expected", with: "scores: agreement")
      .replacing("captions: captions.json", with: "max_instructions: 4")
      .write(toFile: cluster.config, atomically: true, encoding: .utf8)
    let process = try ComdProcess(
      ["run", "--config", cluster.config, "--workers", "1", "--dir", cluster.folder + "/run"],
      in: cluster.folder)
    let (status, said) = (await process.end().status, await process.said())
    #expect(status == 0, "\(said.suffix(5))")
    #expect(said.count { $0.contains("of its 300 questions exceed") } == 1)
  }

  @Test("stops at SIGTERM while its filter command hangs, and ends that command")
  func hangingFilter() async throws {
    let cluster = try TinyCluster(
      extra: "filters: { command: 'echo hanging $$ >&2; exec sleep 600' }")
    defer { cluster.remove() }
    let process = try ComdProcess(
      ["run", "--config", cluster.config, "--workers", "1", "--dir", cluster.folder + "/run"],
      in: cluster.folder)
    try #require(await process.line(containing: "hanging"))
    kill(process.pid, SIGTERM)
    // The command shares the run's standard error, which ends only when both have ended.
    #expect(await process.said().contains { $0.contains("hanging") })
    #expect(await process.end().status != -SIGTERM)
  }

  @Test("asks each question alone, with its own image, under the paper's preset")
  func split() async throws {
    let requests = try await run(method: "preset: paper,").requests
    #expect(Set(requests) == [first, "system: look | user: [image]what color"])
  }
}
