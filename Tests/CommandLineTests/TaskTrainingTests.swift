import Comd
import ComdFormats
import ComdMessages
import ComdSharedRules
import ComdSharedSteps
import ComdStore
import ComdTaskRules
import Foundation
import TestSupport
import Testing

@Suite("The fine-tuning of a task", .timeLimit(.minutes(20)))
struct TaskTrainingTests {
  @Test("saves a checkpoint at Ctrl-C, repeats no step, and leaves one copy of the student")
  func interrupted() async throws {
    let trial = try await TaskTrial(images: 300)
    let config = try trial.config()
    let run = trial.folder.path("stopped")
    try await trial.comd("run", "--config", config, "--dir", trial.folder.path("whole"))
    let interrupt = Reaction(texts: ["validation loss"]) { kill($0, SIGINT) }
    try await trial.comd("run", "--config", config, "--dir", run, status: 130, reaction: interrupt)
    let training = try #require(try RunStore(reading: run).trainings().last)
    #expect(training.plan.checkpoint?.step == training.stepsCommitted)

    try await trial.comd("run", "--config", config, "--dir", run, "--workers", "1")
    #expect(try Student(of: run) == Student(of: trial.folder.path("whole")))
    let losses = try ["whole", "stopped"].map {
      try #require(try trial.report($0).iterations.first?.fineTuning?.validationLosses)
    }
    #expect(losses[0] == losses[1] && losses[0].count > 1 && losses[0].allSatisfy { $0 > 0 })
    let files = FileManager.default
    try await trial.comd("backup", "--dir", run, "--to", run + "-copy")
    for folder in [run, run + "-copy"] {
      #expect(try files.destinationOfSymbolicLink(atPath: folder + "/students/1") == "../student")
    }
    #expect(!files.fileExists(atPath: run + "/workers/shared"))
  }

  @Test(
    "shows a person its plan and its progress, and keeps the cluster's details for the log file")
  func terminal() async throws {
    let trial = try await TaskTrial(images: 300)
    func run(_ name: String, _ more: String...) async throws -> String {
      let process = try ComdProcess(
        ["run", "--config", trial.config(), "--dir", trial.folder.path(name)] + more,
        in: trial.folder.path, log: "")
      #expect(await process.end().status == 0)
      return await process.said().joined(separator: "\n")
    }
    let (shown, verbose) = (try await run("quiet"), try await run("verbose", "--verbose"))
    let kept = try trial.text("quiet/coordinator.log")
    for detail in ["tcp://", "w1#", " joined", "phase: "] {
      #expect(!shown.contains(detail) && kept.contains(detail) && verbose.contains(detail))
    }
    for text in [" images for training", "validation loss"] {
      #expect(shown.contains(text) && kept.contains(text))
    }
    #expect(shown.contains("████████████████████  100%"))
  }

  @Test("tries trimming on the images that have blank margins, and asks no question twice")
  func margins() async throws {
    let trial = try await TaskTrial(images: 1)
    var generator = SeededRandom(seed: 1)
    for number in 0..<80 {
      let side = number % 4 == 0 ? 40 : 16
      let pixels = (0..<3 * 16 * 16).map { _ in UInt8.random(in: 0...255, using: &generator) }
      let page = Image(width: 16, height: 16, pixels: pixels)
        .padded(to: .init(height: side, width: side))
      try trial.folder.write("pages/\(number).png", page.png())
    }
    let server = try ScriptedServer { _, _ in .json(completion("a page")) }
    defer { server.close() }
    try await trial.comd(
      "run", "--teacher", server.url, "--teacher-model", "m", "--images",
      trial.folder.path("pages"), "--student",
      fixture("Transformer/smolvlm"), "--prompt", "What?", "--max-new-tokens", "8", "--group-by",
      "none", "--workers", "1", "--dir", trial.folder.path("run"))
    let measured = try #require(try trial.report("run").verdict?.input)
    let tried = try #require(measured.trimming)
    #expect(tried.map(\.name) == ["16", "16:trimmed"] && (8...20).contains(tried[0].losses.count))
    #expect(zip(tried[0].losses, tried[1].losses).allSatisfy { $0 != $1 })
    let (output, _) = try await trial.comd("report", trial.folder.path("run"))
    #expect(output.contains("images with blank margins") && server.questions.count == 80)
  }
}
