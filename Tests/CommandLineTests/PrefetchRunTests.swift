import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps

@Suite("A run that sends requests ahead of their phase", .timeLimit(.minutes(20)))
struct PrefetchRunTests {
  @Test("pays for none twice, not even for one that has failed")
  func once() async throws {
    let trial = try await TaskTrial(images: 60)
    // The augmentor is slow, so the validation questions are asked meanwhile.
    let server = try ScriptedServer { number, body in
      if body.contains("Hello") { return .json(completion("yes")) }
      if body.contains("1. ") { return .late(.seconds(2), .json(completion("yes"))) }
      return number % 10 == 0 ? .json("{}", status: 400) : .json(completion("yes"))
    }
    defer { server.close() }
    try await trial.comd(
      "run", "--teacher", server.url, "--teacher-model", "m", "--images", trial.images,
      "--student", "\(TaskTrial.models)/student", "--dir", trial.folder.path("run"),
      "--instructions", trial.folder.path("data/instructions.json"), "--workers", "1",
      "--max-teacher-requests", "200", "--set", "data.max_instructions=60",
      "--set", "data.validation_size=20", "--set", "method.scores=agreement")
    let jobs = try #require(trial.report("run").jobs)
    #expect(jobs.reused ?? 0 >= 10 && jobs.quarantined >= 2)
    #expect(Set(server.questions).count == server.questions.count)
  }
}
