import Domain
import Formats
import Foundation
import HTTPClient
import Tasks
import TestSupport
import Testing

@testable import CommandLineTool

@Suite("A student with a fallback", .timeLimit(.minutes(5)))
struct FallbackTests {
  private let trial: TaskTrial
  private var student: String { trial.folder.path("student") }

  init() async throws { trial = try await TaskTrial(images: 40) }

  /// Makes a model the student of a task, with a validation set that had this disagreement.
  private func writeCard(disagreed: Double, choices: [String]? = ["red", "blue"]) throws {
    if !FileManager.default.fileExists(atPath: student) {
      try FileManager.default.copyItem(atPath: fixture("Transformer/smolvlm"), toPath: student)
    }
    let card = TaskCard(
      ImageTask(prompt: "What?", answer: try choices.map { .choice(try Choices($0)) } ?? .text),
      precision: .f32,
      teacherCalibration: false,
      validation: ConfidenceRecord(agreed: Array(repeating: 1, count: 49), disagreed: [disagreed]))
    try trial.folder.write("student/" + TaskCard.fileName, JSONEncoder().encode(card))
  }

  @discardableResult
  private func predict(_ out: String, _ more: String...) async throws -> (
    lines: [[String: Any]], log: String
  ) {
    let (_, log) = try await trial.comd(
      "predict", student, trial.images, "--out", trial.folder.path(out), more: more)
    return (try trial.lines(out), log)
  }

  @Test("sends the teacher exactly the images below the threshold, and keeps its answers")
  func unsure() async throws {
    try writeCard(disagreed: 0)
    let own = try await predict("own.jsonl").lines.map {
      ($0["probabilities"] as? [String: Double])?.values.max() ?? 0
    }
    let sorted = Set(own).sorted()
    let threshold = (sorted[sorted.count / 2 - 1] + sorted[sorted.count / 2]) / 2
    try writeCard(disagreed: threshold)
    let server = try ScriptedServer { _, _ in .json(completion("blue")) }
    defer { server.close() }
    let (lines, _) = try await predict(
      "both.jsonl", "--fallback", server.url, "--teacher-model", "m")
    #expect(
      lines.map { $0["source"] as? String } == own.map { $0 < threshold ? "teacher" : "student" })
    #expect(server.questions.count == own.count { $0 < threshold })
    let kept = try trial.lines("both.teacher.jsonl")
    #expect(
      kept.count == server.questions.count && kept.allSatisfy { $0["answer"] as? String == "blue" })

    let local = try await predict("local.jsonl", "--fallback", fixture("Transformer/smolvlm"))
    #expect(local.lines.map { $0["source"] as? String } == lines.map { $0["source"] as? String })
  }

  @Test("returns a truncated answer of the teacher, but does not keep it as a label")
  func truncated() async throws {
    try writeCard(disagreed: 1, choices: nil)
    let server = try ScriptedServer { _, _ in .json(completion("It is a", finish: "length")) }
    defer { server.close() }
    let (lines, log) = try await predict(
      "cut.jsonl", "--fallback", server.url, "--teacher-model", "m")
    #expect(lines.count { $0["answer"] as? String == "It is a" && $0["truncated"] != nil } == 40)
    #expect(try trial.lines("cut.teacher.jsonl").isEmpty && log.contains("are not kept"))
  }

  @Test("keeps answers that are valid labels, after an interrupted write and in another folder")
  func keptElsewhere() async throws {
    try writeCard(disagreed: 1, choices: ["sand", "water"])
    let server = try ScriptedServer { _, _ in .json(completion("water")) }
    defer { server.close() }
    try trial.folder.write("out/a.teacher.jsonl", #"{"image":"a.png","answer":{"legs":4}"#)
    try await predict("out/a.jsonl", "--fallback", server.url, "--teacher-model", "m")
    try FileManager.default.moveItem(atPath: trial.images, toPath: trial.folder.path("gone"))
    try await trial.comd(
      "shapes", "sample", "--count", "20", "--captions", "0", "--evaluation", "0", "--out",
      trial.folder.path("new"))
    try FileManager.default.moveItem(atPath: trial.folder.path("new/images"), toPath: trial.images)
    let config = try trial.config(task: "labels: out/a.teacher.jsonl,")
    let (_, log) = try await trial.comd(
      "run", "--config", config, "--preview", "--dir", trial.folder.path("run"))
    #expect(try trial.lines("out/a.teacher.jsonl").count == 40)
    #expect(log.contains(/[34]\d labels take the teacher's place/), "\(log)")
  }

  @Test("refuses to keep the teacher's answers in a device")
  func device() async throws {
    try writeCard(disagreed: 0)
    let (_, log) = try await trial.comd(
      "predict", student, trial.images, "--out", trial.folder.path("a.jsonl"), "--fallback",
      fixture("Transformer/smolvlm"), "--teacher-answers", "/dev/null", status: 2)
    #expect(log.contains("not a regular file"))
  }

  @Test("gives its own answers, marked, while the teacher is away")
  func away() async throws {
    try writeCard(disagreed: 1)
    let (lines, log) = try await predict("away.jsonl", "--fallback", "http://127.0.0.1:1/v1")
    #expect(lines.count == 40 && lines.allSatisfy { $0["fallback"] as? String == "unavailable" })
    #expect(lines.allSatisfy { $0["source"] as? String == "student" })
    #expect(log.components(separatedBy: "the teacher is away").count == 2)
  }

  @Test("starts while the teacher's server is loading, and then asks for the model that it lists")
  func loading() async throws {
    try writeCard(disagreed: 1)
    let server = try ScriptedServer { number, body in
      if number == 1 { return .json("{}", status: 503) }
      if body.hasPrefix("get ") { return .json(#"{"data": [{"id": "late"}]}"#) }
      return body.contains(#""model":"late""#) ? .json(completion("red")) : .json("{}", status: 404)
    }
    defer { server.close() }
    let (lines, log) = try await predict("late.jsonl", "--fallback", server.url)
    #expect(log.contains("is not ready (HTTP 503)"))
    #expect(lines.count { $0["source"] as? String == "teacher" } == 40)
    #expect(server.requests.count { $0.hasPrefix("get ") } == 2)
  }

  @Test("saves the teacher's answers that wait for an earlier image when it is interrupted")
  func interrupted() async throws {
    let first = try #require(FileManager.default.contentsOfDirectory(atPath: trial.images).min())
    let (gate, opener) = AsyncStream<Void>.makeStream()
    let teacher = TaskModel(ImageTask(prompt: "?", answer: .text), calibrates: false) { image in
      if image.name.hasSuffix(first) {
        for await _ in gate {}
        throw CancellationError()
      }
      return GenerationResult(text: "a", tokens: [], stop: .stopToken, promptTokens: 0)
    }
    let folder = try FolderPrediction(
      of: trial.images, to: trial.folder.path("a.jsonl"), settings: [:], scratch: trial.folder.path)
    // Until a line is written, the window is asked for after every answer.
    var turns = 0
    try? await folder.run(Predictor(teacher, card: nil, fallback: nil), card: nil) {
      turns += 1
      if turns == 40 { opener.finish() }
      return 40
    }
    #expect(try trial.lines("a.jsonl").count == 39)
  }

  @Test("is served without a prompt, and keeps the images that the teacher has answered")
  func served() async throws {
    try writeCard(disagreed: 1)
    let teacher = try ScriptedServer { _, _ in .json(completion("blue")) }
    defer { teacher.close() }
    let server = try ComdProcess(
      [
        "serve", student, "--port", "0", "--fallback", teacher.url, "--teacher-model", "m",
        "--teacher-answers", trial.folder.path("kept.jsonl"),
      ],
      in: trial.folder.path)
    let port = try #require(
      await server.firstLine(containing: "serving")?.firstMatch(of: /:(\d+)\/v1/)?.1)
    let png = Data(priorImage(1).png())
    func ask(after earlier: String = "") async throws -> String {
      let url = "data:image/png;base64," + png.base64EncodedString()
      let part = #"{"type": "image_url", "image_url": {"url": "\#(url)"}}"#
      let body = #"{"messages": [\#(earlier){"role": "user", "content": [\#(part)]}]}"#
      let reply = try await post(
        "http://127.0.0.1:\(port)/v1/chat/completions", key: nil, Data(body.utf8),
        within: .seconds(120))
      return String(decoding: reply.data, as: UTF8.self)
    }
    let answered = try await ask()
    #expect(
      answered.contains(#""content":"blue""#) && answered.contains(#""task":{"source":"teacher"}"#))
    let image = try #require(trial.lines("kept.jsonl").first?["image"] as? String)
    #expect(try Data(contentsOf: URL(filePath: trial.folder.path(image))) == png)
    let system = #"{"role": "system", "content": "Be brief."},"#
    #expect(try await ask(after: system).contains("send no system prompt"))
    teacher.close()
    #expect(try await ask().contains(#""fallback":"unavailable","source":"student""#))
  }

  @Test("warns once when it is much less confident than on its validation set")
  func drift() {
    let record = ConfidenceRecord(
      agreed: Array(repeating: 0.95, count: 95), disagreed: Array(repeating: 0.5, count: 5))
    var tally = PredictionTally(expecting: record, ConfidenceCalibration(record))
    func warnings(at confidence: Double) -> Int {
      let prediction = Prediction(
        answer: TaskAnswer(text: "a"),
        reply: GenerationResult(text: "a", tokens: [], stop: .stopToken, promptTokens: 0),
        source: .student, studentConfidence: confidence)
      return (0..<400).count { _ in tally.add(.success(prediction)) != nil }
    }
    #expect(warnings(at: 0.85) == 0)
    #expect(warnings(at: 0.7) == 1)
  }
}
