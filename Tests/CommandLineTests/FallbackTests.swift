import ComdClients
import ComdFormats
import ComdMessages
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdTaskRules
@testable import CommandLineTool

@Suite("A student with a fallback", .timeLimit(.minutes(20)))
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

  @Test("sends the teacher the images below the threshold and a sample, and keeps its answers")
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
    let record = ConfidenceRecord(agreed: Array(repeating: 1, count: 49), disagreed: [threshold])
    let audit = try #require(FallbackAudit(record, agreement: 0.95))
    let reasons = own.enumerated().map { audit.reason(forAskingAt: $0, confidence: $1) }
    #expect(
      lines.map { $0["source"] as? String } == reasons.map { $0 == nil ? "student" : "teacher" })
    #expect(server.questions.count == reasons.count { $0 != nil } && reasons.contains(nil))
    let kept = try trial.lines("both.teacher.jsonl")
    #expect(
      kept.count == server.questions.count && kept.allSatisfy { $0["answer"] as? String == "blue" })

    let next = try await predict(
      "next.jsonl", "--fallback", server.url, "--teacher-model", "m", "--teacher-answers",
      trial.folder.path("both.teacher.jsonl"))
    #expect(next.log.contains("the audit continues after 40 images"))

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
    #expect(log.contains(/[34]\d labels are used for training/), "\(log)")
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
    #expect(log.components(separatedBy: "the teacher is unreachable").count == 2)
  }

  @Test("asks again in a rerun about the images that the teacher was away for, and only those")
  func returned() async throws {
    try writeCard(disagreed: 1)
    let server = try ScriptedServer { _, _ in .json(completion("blue")) }
    defer { server.close() }
    try await predict("a.jsonl", "--fallback", server.url, "--teacher-model", "m")
    var lines = try trial.lines("a.jsonl")
    for (index, mark) in ["unavailable", "over-budget", "failed"].enumerated() {
      lines[index].merge(["source": "student", "fallback": mark]) { $1 }
    }
    let text = try lines.map { try JSONSerialization.data(withJSONObject: $0) + [0x0A] }
    try trial.folder.write("a.jsonl", Data(text.joined()))
    let again = try await predict("a.jsonl", "--fallback", server.url, "--teacher-model", "m")
    #expect(again.log.contains("asking again about 2 images"))
    #expect(again.lines.count == 40)
    #expect(again.lines.compactMap { $0["fallback"] as? String } == ["failed"])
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

  @Test("pays for no answer twice, also if it was killed before it could write their lines")
  func killed() async throws {
    try writeCard(disagreed: 1)
    let server = try ScriptedServer { _, _ in .json(completion("blue")) }
    defer { server.close() }
    let options = ["--fallback", server.url, "--teacher-model", "m", "--teacher-price", "1e6,0"]
    let out = ["predict", student, trial.images, "--out", trial.folder.path("a.jsonl")]
    try await trial.comd(more: out + options)
    let whole = try trial.text("a.jsonl")
    try trial.folder.write("a.jsonl", String(whole.prefix { $0 != "\n" }))
    let (_, log) = try await trial.comd(more: out + options)
    #expect(try trial.text("a.jsonl") == whole && server.questions.count == 40)
    #expect(log.contains("39 of the teacher's answers were in") && log.contains("cost 280.00"))
  }

  @Test("warns that its threshold was measured in another precision than the one requested")
  func precision() async throws {
    try writeCard(disagreed: 0)
    #expect(try await predict("a.jsonl", "--precision", "bf16").log.contains("validated in f32"))
    #expect(try await !predict("b.jsonl", "--precision", "f32").log.contains("validated in"))
  }

  @Test(
    "is served without a prompt within its limit, and keeps its clients' images only if asked",
    arguments: [true, false])
  func served(keepsImages: Bool) async throws {
    try writeCard(disagreed: 1)
    let teacher = try ScriptedServer { _, _ in .json(completion("blue")) }
    defer { teacher.close() }
    let server = try ComdProcess(
      [
        "serve", student, "--port", "0", "--fallback", teacher.url, "--teacher-model", "m",
        "--teacher-answers", trial.folder.path("kept.jsonl"),
      ] + (keepsImages ? ["--keep-images"] : ["--max-teacher-requests", "1"]),
      in: trial.folder.path)
    let port = try #require(
      await server.firstLine(containing: "serving")?.firstMatch(of: /:(\d+)\/v1/)?.1)
    let png = Data(priorImage(1).png())
    func ask(after earlier: String = "", about image: Data? = nil) async throws -> String {
      let url = "data:image/png;base64," + (image ?? png).base64EncodedString()
      let part = #"{"type": "image_url", "image_url": {"url": "\#(url)"}}"#
      let body = #"{"messages": [\#(earlier){"role": "user", "content": [\#(part)]}]}"#
      let reply = try await post(
        "http://127.0.0.1:\(port)/v1/chat/completions", key: nil, Data(body.utf8),
        within: .seconds(1_200))
      return String(decoding: reply.data, as: UTF8.self)
    }
    let answered = try await ask()
    #expect(
      answered.contains(#""content":"blue""#) && answered.contains(#""task":{"source":"teacher"}"#))
    let image = try #require(trial.lines("kept.jsonl").first)["image"] as? String
    #expect(
      try image.map { try Data(contentsOf: URL(filePath: trial.folder.path($0))) }
        == (keepsImages ? png : nil))
    #expect(FileManager.default.fileExists(atPath: trial.folder.path("kept-images")) == keepsImages)
    let system = #"{"role": "system", "content": "Be brief."},"#
    #expect(try await ask(after: system).contains("send no system prompt"))
    teacher.close()
    #expect(try await ask().contains(#""task":{"source":"teacher"}"#), "it is in the ledger")
    let other = try await ask(about: Data(priorImage(2).png()))
    let mark = keepsImages ? "unavailable" : "over-budget"
    #expect(other.contains(#""fallback":"\#(mark)","source":"student""#))
    #expect(try trial.lines("kept.jsonl").count == 1)
  }

  @Test("stops at its budget, and resumes with a higher one")
  func budget() async throws {
    try writeCard(disagreed: 1)
    let server = try ScriptedServer { _, _ in .json(completion("blue")) }
    defer { server.close() }
    let command = [
      "predict", student, trial.images, "--out", trial.folder.path("a.jsonl"), "--fallback",
      server.url,
      "--teacher-model", "m", "--teacher-price", "1e6,0", "--budget",
    ]
    let (_, log) = try await trial.comd(more: command + ["76"], status: 1)
    #expect(log.contains("raise --budget") && server.requests.count == 10)
    let kept = try Ledger(file: trial.folder.path("a.teacher.ledger")).totals()[.teacher]
    #expect(kept?.answers == 10 && kept?.usage.requests == 10, "\(String(describing: kept))")
    try await trial.comd(more: command + ["280"])
    #expect(try trial.lines("a.jsonl").count == 40)
    #expect(server.requests.count == 40)
  }

  @Test("stops within 20 requests if the teacher fails at all of them", arguments: [400, 401])
  func failing(status: Int) async throws {
    try writeCard(disagreed: 1)
    let server = try ScriptedServer { _, _ in .json(#"{"error": "the cause"}"#, status: status) }
    defer { server.close() }
    let (_, log) = try await trial.comd(
      "predict", student, trial.images, "--out", trial.folder.path("a.jsonl"), "--fallback",
      server.url,
      "--teacher-model", "m", status: 1)
    #expect(log.contains("the cause") && server.requests.count < 20)
  }

  @Test(
    "answers an image again that has taken another's name, and does not train on the old answer")
  func replaced() async throws {
    try writeCard(disagreed: 1, choices: ["sand", "water"])
    let server = try ScriptedServer { number, _ in .json(completion(number > 40 ? "sand" : "water"))
    }
    defer { server.close() }
    let options = ["--fallback", server.url, "--teacher-model", "m"]
    let command =
      ["predict", student, trial.images, "--out", trial.folder.path("a.jsonl")] + options
    try await trial.comd(more: command)
    let name = try #require(trial.lines("a.jsonl")[0]["image"] as? String)
    let new = try trial.folder.write("new.png", priorImage(3).png())
    try FileManager.default.setAttributes(
      [.modificationDate: Date(timeIntervalSince1970: 0)], ofItemAtPath: new)
    try #require(rename(new, trial.images + "/" + name) == 0)
    #expect(
      try await trial.comd(more: command).log.contains("1 images, such as \(name), have changed"))
    let lines = try trial.lines("a.jsonl")
    #expect(
      lines.count == 40 && lines.last?["image"] as? String == name
        && lines.last?["answer"] as? String == "sand")
    let (_, log) = try await trial.comd(
      "run", "--config", trial.config(task: "labels: a.teacher.jsonl,"), "--preview", "--dir",
      trial.folder.path("run"))
    #expect(log.contains("1 answers are ignored"))
  }

  @Test(
    "refuses a task file that would take long to read", arguments: ["prompt", "choices", "agreed"])
  func hugeCard(member: String) throws {
    let long = String(repeating: "a ", count: 200_000)
    let card: [String: Any] = [
      "prompt": member == "prompt" ? long : "?",
      "choices": [member == "choices" ? long : "a", "b"],
      "max_new_tokens": 8, "precision": "f32", "teacher_calibration": false,
      "validation": [
        "agreed": Array(repeating: 1, count: member == "agreed" ? 200_000 : 50), "disagreed": [],
      ],
    ]
    try trial.folder.write(
      "student/" + TaskCard.fileName, JSONSerialization.data(withJSONObject: card))
    let error = #expect(throws: TaskCard.Invalid.self) { try TaskCard.read(inModel: student) }
    #expect(error?.description.contains(/more than|out of range/) == true)
  }

  @Test("warns once when it is much less confident than on its validation set")
  func drift() {
    let record = ConfidenceRecord(
      agreed: Array(repeating: 0.95, count: 95), disagreed: Array(repeating: 0.5, count: 5))
    var drift = Drift(expecting: record, nil)
    func warnings(at confidence: Double) -> Int {
      (0..<400).count { _ in !drift.add(confidence, nil).isEmpty }
    }
    #expect(warnings(at: 0.85) == 0)
    #expect(warnings(at: 0.7) == 1)
  }
}
