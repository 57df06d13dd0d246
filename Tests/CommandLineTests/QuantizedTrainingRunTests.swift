import ComdData
import ComdOpenEndedRules
import ComdStore
import TestSupport
import Testing

@testable import Comd
@testable import ComdSharedSteps

@Suite("A run that fine-tunes LoRA adapters in integers", .timeLimit(.minutes(20)))
struct QuantizedTrainingRunTests {
  @Test(
    "gives the same student and loss curve with one worker and with three, but others in f32",
    arguments: ["w8a8", "w16a16"])
  func workers(integers: String) async throws {
    let trial = try await TaskTrial(images: 120)
    let server = try ScriptedServer { _, _ in .json(completion("yes")) }
    defer { server.close() }
    let config = try trial.folder.write(
      "lora.yaml",
      """
      coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
      models:
        teacher: { endpoint: "\(server.url)", model: m }
        student: { path: \(TaskTrial.models)/student, chat_template: plain }
      data: { images: data/images, instructions: data/instructions.json, validation_size: 10 }
      method: { answers_per_request: 1, max_teacher_requests: none, scores: agreement }
      max_new_tokens: { answer: 4 }
      finetune: { lora: true, batch_size: 2, virtual_ranks: 2, num_train_epochs: 1 }
      """)
    func run(_ precision: String, workers: Int) async throws -> RunReport {
      let name = "\(precision)-\(workers)"
      try await trial.comd(
        "run", "--config", config, "--dir", trial.folder.path(name), "--workers", "\(workers)",
        "--set", "models.student.precision=\(precision)")
      return try trial.report(name)
    }
    let one = try await run(integers, workers: 1)
    let three = try await run(integers, workers: 3)
    let exact = try await run("f32", workers: 1)

    let weights = try #require(one.student?.weightsSha256)
    #expect(three.student?.weightsSha256 == weights && exact.student?.weightsSha256 != weights)
    let curve = try #require(one.instructionVerdict?.lossCurve)
    #expect(three.instructionVerdict?.lossCurve == curve)
    #expect(curve.quarters.last?.answers == one.iterations.first?.fineTuning?.instructions)
    #expect(curve.quarters[0].loss.value > curve.lastLoss)
  }
}
