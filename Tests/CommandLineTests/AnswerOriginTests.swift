import ComdLabeling
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@testable import Comd

/// An endpoint that is only 60 % sure of "yes" about the trial's images, and 85 % about any other.
/// Calibration therefore turns each of its answers into "no".
private func biasedTeacher(of trial: TaskTrial) throws -> ScriptedServer {
  let images = try FileManager.default.contentsOfDirectory(atPath: trial.images).map {
    try Data(contentsOf: URL(filePath: trial.images + "/" + $0)).base64EncodedString()
  }
  let known = Set(images)
  return try ScriptedServer { _, body in
    let encoded = body.components(separatedBy: "base64,").last?.prefix { $0 != "\"" } ?? ""
    let yes = known.contains(encoded.filter { $0 != "\\" }) ? 0.6 : 0.85
    let top =
      #"[{"token": "yes", "logprob": \#(log(yes))}, "#
      + #"{"token": "no", "logprob": \#(log(1 - yes))}]"#
    let token = #"{"token": "yes", "logprob": \#(log(yes)), "top_logprobs": \#(top)}"#
    return .json(
      #"{"choices": [{"finish_reason": "stop", "message": {"content": "yes"}, "#
        + #""logprobs": {"content": [\#(token)]}}]}"#)
  }
}

@Suite("Where an answer comes from", .timeLimit(.minutes(20)))
struct AnswerOriginTests {
  @Test("is said wherever calibration has corrected the teacher, and the advice undoes that")
  func corrections() async throws {
    let trial = try await TaskTrial(images: 200)
    let server = try biasedTeacher(of: trial)
    defer { server.close() }
    let first = try await trial.label("a.jsonl", "--teacher-model", "m", teacher: server.url)
    let taught = try trial.lines("a.jsonl").filter { $0["source"] as? String == "teacher" }
    #expect(taught.allSatisfy { $0["answer"] as? String == "no" && $0["corrected"] != nil })
    let summary = try trial.summary("a.run")
    #expect(summary.marks["corrected"] == taught.count)
    #expect(summary.certificates.map(\.corrections?.count) == [taught.count])
    #expect(first.output.contains("corrected \(taught.count) of the teacher's \(taught.count)"))
    #expect(first.output.contains("the calibrated teacher agrees"))
    #expect(try trial.report("a.run").verdict?.corrections != nil)
    #expect(try trial.text("a.run/student/README.md").contains("Calibration has corrected"))
    #expect(try trial.text("a.run/review.csv").contains(#""no",corrected,"#))

    let predicted = try await trial.comd(
      "predict", server.url, trial.images, "--teacher-model", "m", "--prompt", "which ?",
      "--choices", "yes,no", "--out", trial.folder.path("p.csv"))
    #expect(predicted.log.contains("corrected 200 of the teacher's 200 answers"))
    #expect(try trial.text("p.csv").ranges(of: ",corrected\n").count == 200)

    let second = try await trial.label(
      "a.jsonl", "--teacher-model", "m", "--no-calibration", "--dir", trial.folder.path("b.run"),
      "--results-from", trial.folder.path("a.run"), teacher: server.url)
    #expect(try trial.lines("a.jsonl").allSatisfy { $0["answer"] as? String == "yes" })
    #expect(!second.output.contains("corrected"))
  }

  @Test("is the class folder that has the image now, or else the rerun is refused")
  func classFolders() async throws {
    let trial = try await TaskTrial(images: 120)
    let server = try ScriptedServer { _, _ in .json(completion("no")) }
    defer { server.close() }
    let files = FileManager.default
    let names = try files.contentsOfDirectory(atPath: trial.images).sorted()
    for (index, name) in names.prefix(10).enumerated() {
      let image = try Data(contentsOf: URL(filePath: trial.images + "/" + name))
      try trial.folder.write("checked/\(index < 5 ? "no" : "yes")/\(name)", image)
    }
    func move(_ old: String, _ new: String) throws {
      try files.moveItem(
        atPath: trial.folder.path("checked/" + old), toPath: trial.folder.path("checked/" + new))
    }
    func label(status: Int32 = 0) async throws -> String {
      try await trial.label(
        "a.jsonl", "--teacher-model", "m", "--labels", trial.folder.path("checked"),
        teacher: server.url, status: status
      ).log
    }
    _ = try await label()
    try move("no/" + names[0], "no/renamed.png")
    _ = try await label()
    try move("no/" + names[1], "yes/" + names[1])
    #expect(try await label(status: 1).contains("other labels in \(trial.folder.path("checked"))"))

    try await trial.label(
      "a.jsonl", "--teacher-model", "m", "--labels", trial.folder.path("checked"), "--dir",
      trial.folder.path("b.run"), "--results-from", trial.folder.path("a.run"), teacher: server.url)
    let line = try trial.lines("a.jsonl").first { $0["image"] as? String == names[1] }
    #expect(line?["answer"] as? String == "yes" && line?["source"] as? String == "human")
  }
}
