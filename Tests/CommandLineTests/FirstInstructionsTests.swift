import ArgumentParser
import ClusterFixtures
import ComdClients
import ComdCoordinatorRuntime
import ComdMessages
import ComdSettings
import ComdSharedRules
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps
@testable import CommandLineTool

@Suite("Instructions that the teacher generates", .timeLimit(.minutes(20)))
final class FirstInstructionsTests: Sendable {
  /// Its folder has 8 images.
  private let trial: Trial
  private var file: String { trial.folder + "/written.json" }

  init() throws {
    trial = try Trial(instructions: 4)
    let images = trial.folder + "/images/"
    for name in try FileManager.default.contentsOfDirectory(atPath: images)
    where name.hasPrefix("evaluation") {
      try FileManager.default.removeItem(atPath: images + name)
    }
  }

  deinit { trial.cluster.remove() }

  /// - Parameter server: the teacher, whose requests cost 1 each; nil for the local one.
  private func configure(_ server: ScriptedServer?, data: String = "", extra: String = "") throws {
    let teacher = server.map {
      "endpoint: \"\($0.url)\", model: m, max_concurrency: 1, price: { input: 0, output: 5e5 }"
    }
    let text = """
      coordinator:
        control: "tcp://127.0.0.1:0"
        bulk: "tcp://127.0.0.1:0"
        dashboard: none
      models:
        teacher: { \(teacher ?? "path: teacher, chat_template: plain") }
        student: { path: student, chat_template: plain }
      data: { \(data) instructions: written.json, images: images, instructions_per_image: 2 }
      method: { iterations: 1, scores: agreement, max_teacher_requests: none }
      max_new_tokens: { answer: 4, instruction: \(server == nil ? 1 : 4) }
      finetune: { batch_size: 4 }
      \(extra)
      """
    try Data(text.utf8).write(to: URL(filePath: trial.cluster.config))
  }

  private func run() async throws -> (status: Int32, log: String) {
    let process = try trial.wholeRun(workers: 1)
    let log = await process.said().filter { !$0.contains(" trace ") }.joined(separator: "\n")
    return (await process.end().status, log)
  }

  private func written() throws -> String { try String(contentsOfFile: file, encoding: .utf8) }

  @Test("are the same, and no stored one is requested again, if the coordinator is killed")
  func killed() async throws {
    // After two checks and six replies, the server stalls.
    let server = try ScriptedServer { number, body in
      number == 9 ? .late(.seconds(60), .cut) : reply(body)
    }
    defer { server.close() }
    try configure(server)
    _ = try await trial.makeKeys()
    let first = try trial.coordinator()
    for _ in 0..<6 { try #require(await first.line(containing: " accepted")) }
    while server.requests.count < 9 { try await Task.sleep(for: .milliseconds(20)) }
    kill(first.pid, SIGKILL)
    let stored = RunHistory(await first.said()).accepted.count
    #expect(await first.end().status == -SIGKILL)
    #expect(stored == 6)
    let before = server.firstRequests.count

    let (status, log) = try await run()
    try #require(status == 0, "\(log)")
    #expect(server.firstRequests.count - before == 16 - stored)
    let resumed = try written()
    try FileManager.default.removeItem(atPath: file)
    #expect(try await trial.undisturbed() == Student(of: trial.run))
    #expect(try written() == resumed)
  }

  @Test("stop at the budget, resume with the images that are there, and are in the report")
  func budget() async throws {
    let server = try ScriptedServer { number, body in
      number == 4 ? .json(completion("A cat.")) : reply(body)
    }
    defer { server.close() }
    try configure(server, extra: "budget: 7")
    let stopped = try await run()
    #expect(stopped.status == 1 && stopped.log.contains("raise --budget"), "\(stopped.log)")
    #expect(server.firstRequests.count == 5 && server.requests.count == 7, "with two checks")

    let images = trial.folder + "/images/"
    try FileManager.default.removeItem(atPath: images + "run-00001.png")
    try FileManager.default.copyItem(atPath: trial.cluster.image, toPath: images + "z-copy.png")
    try Data("no image".utf8).write(to: URL(filePath: images + "broken.png"))
    try configure(server, data: "validation_size: 2,")
    let (status, log) = try await run()
    try #require(status == 0, "\(log)")
    #expect(server.firstRequests.count == 14)
    #expect(!log.contains("have changed"))
    let report = try RunReport(runFolder: trial.run)
    #expect(
      firstInstructionsText(report)
        == "13 of 14 accepted, about 7 images; rejected: 1 not a question; 18 requests, "
        + "cost 18.00")
    #expect(
      report.skipped?.first { $0.phase == "image-folder" }?.reasons
        == ["duplicate image": 1, "no image data: download the image again, or remove it": 1])
    #expect(report.evaluationRuns.map(\.name) == [RunReport.validationSet])
    #expect(report.jobs?.lost == 0)
  }

  @Test("can be written by the user instead, if no reply of a local teacher is usable")
  func unusable() async throws {
    try configure(nil)
    let failed = try await run()
    #expect(failed.status == 1, "\(failed.log)")
    #expect(failed.log.contains("none of the teacher's 16 replies is a usable instruction"))
    try FileManager.default.copyItem(atPath: trial.folder + "/instructions.json", toPath: file)
    let (status, log) = try await run()
    #expect(status == 0, "\(log)")
  }

  @Test("are counted by `comd data check`")
  func withoutCoordinator() async throws {
    let server = try ScriptedServer { _, body in reply(body) }
    defer { server.close() }
    try configure(server)
    let (config, folder) = (trial.cluster.config, trial.run)
    let check = await
      (try trial.start(
        "data", "check", "--config", config, "--dir", folder)).end()
    #expect(check.status == 0 && check.output.contains("will generate 16 instructions"))
    // It writes 16 instructions, answers them in 8 lists, and checks those answers.
    #expect(check.output.contains(/teacher .* 40\s/), "\(check.output)")
  }

  @Test("are in the config that a run generates from flags, with the key file's absolute path")
  func fromOptions() throws {
    let command = try RunCommand.parse([
      "--teacher", "http://localhost:1/v1", "--teacher-model", "m",
      "--teacher-api-key", "file:keys/t",
      "--student", trial.folder + "/student", "--images", trial.folder + "/images",
      "--instructions-per-image", "2", "--max-teacher-requests", "500", "--selection", "margin",
    ])
    let options = try command.file.options(applying: command.flags.apply)
    try options.save(options.resolve(in: trial.run, .silent), in: trial.run, .silent)
    let settings = try RunSettings.load(file: trial.run + "/cluster.yaml")
    #expect(settings.reading.instructionsPerImage == 2)
    #expect(settings.method.selection == .margin && settings.method.maxTeacherRequests == 500)
    let key = FileManager.default.currentDirectoryPath + "/keys/t"
    #expect(settings.endpoints[.teacher]?.key == .file(key))
  }
}

/// A reply that follows from the request's seed.
private func reply(_ request: String) -> ScriptedServer.Response {
  let seed = request.firstMatch(of: /"seed": ?(\d+)/)?.1 ?? ""
  return .json(completion(request.contains(firstPrompt) ? "q\(seed)?" : "yes"))
}

private let firstPrompt = "Write one question or instruction that a user might have"

extension ScriptedServer {
  /// The requests for first instructions, with the built-in prompt.
  var firstRequests: [String] { requests.filter { $0.contains(firstPrompt) } }
}
