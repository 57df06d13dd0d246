import ArgumentParser
import ClusterFixtures
import CoordinatorRuntime
import Domain
import Formats
import Foundation
import Settings
import Store
import TestSupport
import Testing
import Transformer

@testable import Comd
@testable import CommandLineTool

@Suite("Shrinking from the command line", .timeLimit(.minutes(5)))
struct ShrinkCommandTests {
  private let model = fixture("Transformer/smolvlm")

  @Test("writes a model with the resolution, or nothing if it does not fit")
  func shrink() async throws {
    let folder = try TemporaryFolder()
    let command = ["model", "shrink", model, "--out", folder.path("small"), "--resolution"]
    #expect(await execute(command + ["12"]) == .usage)
    #expect(!FileManager.default.fileExists(atPath: folder.path("small")))
    #expect(await execute(command + ["8"]) == .done)
    let small = try Model.load(folder.path("small"))
    #expect(small.vlm?.tower.imageSize == 8)
  }

  @Test("gives a run a shrunk student whose vision encoder is trained, and resumes with the same")
  func run() throws {
    let folder = try TemporaryFolder()
    func config(_ resolution: String) throws -> String {
      try SettingsFromOptions.parse([
        "--teacher", model, "--student", model, "--images", model, "--resolution", resolution,
      ]).save(in: folder.path("run"))
    }
    let settings = try ClusterSettings.load(file: config("8"))
    #expect(try Model.load(settings.models.student.path).vlm?.tower.imageSize == 8)
    #expect(settings.finetune.trained == .projectorAndLanguage)
    #expect(settings.encoderDistillation?.teacher.path == model)
    #expect(try ClusterSettings.load(file: config("8")) == settings)
    #expect(throws: ComdError.self) { try config("4") }
    // Without its config file, the folder's model may be somebody else's.
    try FileManager.default.removeItem(atPath: folder.path("run/cluster.yaml"))
    #expect(throws: ComdError.self) { try config("8") }
  }

  @Test("fine-tunes, and does not distill, an encoder with fewer image tokens than its original")
  func fewerTokens() throws {
    let folder = try TemporaryFolder()
    let file = try SettingsFromOptions.parse([
      "--teacher", model, "--student", model, "--images", model, "--resolution", "4",
    ]).save(in: folder.path("run"))
    let settings = try ClusterSettings.load(file: file)
    #expect(settings.encoderDistillation == nil && settings.finetune.trained == .all)
  }

  @Test("distills the same encoder with one worker as with three of which one is killed")
  func encoderDistillation() async throws {
    let cluster = try TinyCluster(instructions: 24, iterations: 0)
    defer { cluster.remove() }
    try cluster.removeCaptions()
    let small = cluster.folder + "/small"
    try Model.load(model).shrunk(toResolution: 8).save(folder: small)
    let keys = "encoder_teacher: \(model), max_images: 10, num_train_epochs: 8,"
    try String(contentsOfFile: cluster.config, encoding: .utf8)
      .replacing("path: student, chat_template: plain", with: "path: small")
      .replacing("pretrain: {", with: "pretrain: { " + keys)
      .replacing("batch_size: 8, learning_rate: 1e-2", with: "learning_rate: 3e-3")
      .write(toFile: cluster.config, atomically: true, encoding: .utf8)
    let runs = [cluster.folder + "/one", cluster.folder + "/three"]
    let kill = Reaction(texts: ["checkpoint after step"]) { _ in killWorker("w2", of: runs[1]) }
    for (run, workers, reaction) in [(runs[0], "1", nil), (runs[1], "3", kill)] {
      let words = ["run", "--config", cluster.config, "--dir", run, "--workers", workers]
      let process = try ComdProcess(words, in: cluster.folder, log: "info", reaction: reaction)
      if reaction != nil { #expect(await process.line(containing: "ended by signal 9")) }
      #expect(await process.end().status == 0)
    }
    let stage = try #require(RunReport(runFolder: runs[0]).pretraining)
    #expect(stage.pairs == 10 && stage.steps == 24)
    #expect(try #require(stage.lossLast) < 0.8 * #require(stage.lossFirst))
    #expect(try TinyCluster.tensorsThatDiffer(runs[0] + "/student", runs[1] + "/student").isEmpty)
    let changed = try TinyCluster.tensorsThatDiffer(small, runs[0] + "/student")
    #expect(
      changed.contains { $0.contains("vision") } && changed.contains { $0.contains("connector") })
    #expect(!changed.contains { $0.contains("text_model") })
  }
}
