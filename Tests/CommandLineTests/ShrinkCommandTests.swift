import ArgumentParser
import Domain
import Formats
import Foundation
import Settings
import TestSupport
import Testing
import Transformer

@testable import CommandLineTool

@Suite("Shrinking from the command line", .timeLimit(.minutes(5)))
struct ShrinkCommandTests {
  private let model = fixture("Transformer/smolvlm")

  @Test("writes a model with the resolution and the layers, or nothing if they do not fit")
  func shrink() async throws {
    let folder = try TemporaryFolder()
    let command = ["model", "shrink", model, "--out", folder.path("small"), "--resolution"]
    #expect(await execute(command + ["12"]) == .usage)
    #expect(await execute(command + ["8", "--decoder-layers", "99"]) == .usage)
    #expect(!FileManager.default.fileExists(atPath: folder.path("small")))
    #expect(await execute(command + ["8", "--decoder-layers", "1"]) == .done)
    let small = try Model.load(folder.path("small"))
    #expect(small.vlm?.tower.imageSize == 8 && small.text.layerCount == 1)
  }

  @Test("gives a run a shrunk student whose vision encoder is trained, and resumes with the same")
  func run() throws {
    let folder = try TemporaryFolder()
    func config(_ resolution: String) throws -> String {
      try SettingsFromOptions.parse([
        "--teacher", model, "--student", model, "--images", model, "--resolution", resolution,
      ]).write(into: folder.path("run"))
    }
    let settings = try ClusterSettings.load(file: config("8"))
    #expect(try Model.load(settings.models.student.path).vlm?.tower.imageSize == 8)
    #expect(settings.finetune.trained == .all)
    #expect(try ClusterSettings.load(file: config("8")) == settings)
    #expect(throws: CommandError.self) { try config("4") }
    // Without its config file, the folder's model may be somebody else's.
    try FileManager.default.removeItem(atPath: folder.path("run/cluster.yaml"))
    #expect(throws: ValidationError.self) { try config("8") }
  }
}
