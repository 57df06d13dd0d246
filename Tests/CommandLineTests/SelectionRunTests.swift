import ComdMessages
import ComdSharedSteps
import ComdStore
import Foundation
import TestSupport
import Testing

@testable import Comd
@testable import CommandLineTool

@Suite("A run that selects what the teacher is asked", .timeLimit(.minutes(20)))
struct SelectionRunTests {
  @Test("gives the same student with one worker, and with three and an interruption")
  func task() async throws {
    let trial = try await TaskTrial(images: 500)
    let config = try trial.config(
      more: "method: { iterations: 3, selection: margin, max_teacher_requests: 136 }")
    let (one, three) = (trial.folder.path("one"), trial.folder.path("three"))
    let run = ["run", "--config", config, "--dir"]
    try await trial.comd(more: run + [one, "--workers", "1"])
    let report = try trial.report("one")
    #expect(report.iterations.map(\.pools?.tuning) == [30, 30, 30])
    #expect(report.iterations.map(\.candidates) == [240, 240, nil])
    #expect(report.costs?.compactMap { $0.models["teacher"]?.images }.reduce(0, +) == 136)
    #expect(try await trial.comd("report", one).output.contains("twice as many answers (180)"))
    let images = try trial.text("one/review.csv").split(separator: "\n").dropFirst()
    #expect(Set(images.map { $0.prefix { $0 != "," } }).count == 120)

    let stop = Reaction(texts: ["phase: selecting 2"]) { kill($0, SIGTERM) }
    try await trial.comd(more: run + [three, "--workers", "3"], status: 130, reaction: stop)
    try await trial.comd(more: run + [three, "--workers", "3"])
    #expect(try Student(of: three) == Student(of: one))

    // The next run has the selected images for free.
    let next = [trial.folder.path("next"), "--results-from", one, "--preview"]
    let (_, log) = try await trial.comd(more: run + next)
    #expect(log.contains("90 images for training") && log.contains("takes no teacher requests"))
  }

  @Test("stays within the limit with a file of instructions, which includes the validation set")
  func instructions() async throws {
    let trial = try await TaskTrial(images: 300)
    let server = try ScriptedServer { _, _ in .json(completion("yes")) }
    defer { server.close() }
    let config = try trial.folder.write(
      "open.yaml",
      """
      coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
      models:
        teacher: { endpoint: "\(server.url)", model: m }
        student: { path: \(TaskTrial.models)/student, chat_template: plain }
      data: { images: data/images, instructions: data/instructions.json, validation_size: 20 }
      method: { iterations: 2, max_teacher_requests: 100, turns: split }
      max_new_tokens: { answer: 4 }
      finetune: { batch_size: 16, num_train_epochs: 1 }
      """)
    let run = trial.folder.path("run")
    let (_, log) = try await trial.comd("run", "--config", config, "--dir", run)
    #expect((90...100).contains(server.requests.count))
    #expect(log.contains("phase: selecting 1") && log.contains("too few to learn from"))
  }

  @Test("with images alone, asks about other images in each iteration, as data check forecasts")
  func images() async throws {
    let trial = try await TaskTrial(images: 300)
    let server = try ScriptedServer { number, _ in .json(completion("q\(number)?")) }
    defer { server.close() }
    let config = try trial.folder.write(
      "open.yaml",
      """
      coordinator: { control: "tcp://127.0.0.1:0", bulk: "tcp://127.0.0.1:0", dashboard: none }
      models:
        teacher: { endpoint: "\(server.url)", model: m }
        student: { path: \(TaskTrial.models)/student, chat_template: plain }
      data: { images: data/images, instructions: written.json, instructions_per_image: 1,
              validation_size: 0 }
      # Of the limit, 8 requests are kept back for retries and 6 for a preview.
      method: { iterations: 3, max_teacher_requests: 164, selection: margin, scores: agreement,
                preset: small-teacher }
      max_new_tokens: { answer: 4 }
      evaluate: [ { name: exact-match, path: test.jsonl } ]
      """)
    let items = (1...30).map { #"{"id": "\#($0)", "question": "is it \#($0) ?", "answer": "no"}"# }
    _ = try trial.folder.write("test.jsonl", items.joined(separator: "\n"))
    let options = ["--config", config, "--dir", trial.folder.path("run")]
    let (forecast, _) = try await trial.comd(more: ["data", "check"] + options)
    #expect(forecast.contains(/teacher .* 112\s/) && forecast.contains(/augmentor .* 42\s/))
    let (_, log) = try await trial.comd(more: ["run"] + options)
    #expect(log.contains("`selection: margin` has no effect"))
    #expect((150...158).contains(server.requests.count))
    let store = try RunStore(reading: trial.folder.path("run"))
    let images = try (1...3).flatMap { try store.instructions(iteration: $0).flatMap(\.images) }
    #expect(images.count == 60 && Set(images).count == 60)
  }
}
