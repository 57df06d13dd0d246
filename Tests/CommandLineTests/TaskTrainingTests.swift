import Domain
import Foundation
import Store
import TestSupport
import Testing

@Suite("The fine-tuning of a task", .timeLimit(.minutes(5)))
struct TaskTrainingTests {
  @Test("saves a checkpoint at Ctrl-C, repeats no step, and leaves one copy of the student")
  func interrupted() async throws {
    let trial = try await TaskTrial(images: 300)
    let (config, run) = (try trial.config(), trial.folder.path("stopped"))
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
}
