import ArgumentParser
import ComdOpenEndedRules
import CommandLineTool
import Foundation
import ShapesTraining

struct ShapesModels: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "shapes",
    abstract: "The models of the built-in example world.",
    discussion: """
      Example:
        comd-dev shapes build --out runs/shapes-models
      """,
    subcommands: [ShapesBuild.self])
}

struct ShapesBuild: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "build",
    abstract: "Train the models of the built-in example world and report their accuracy.",
    discussion: """
      Takes 60 to 90 minutes on two cores. Training is checkpointed: after an interruption, \
      the same command resumes, with the same result.

      Example:
        comd-dev shapes build --seed 1 --out Models/shapes
      """)

  @Option(help: "Seed for scenes, questions and initial weights.")
  var seed: UInt64 = 1
  @Option(help: "Folder for the models (teacher and student) and report.txt.")
  var out = "Models/shapes"
  @Option(help: "Folder for checkpoints; may be removed after the build.")
  var state = "runs/shapes-build"
  @Option(help: "The folder of the prompts that the models are trained on.")
  var prompts = "Examples/shapes/prompts"
  @Option(help: "Fraction of each training run's full length; use less than 1 only for testing.")
  var scale = 1.0

  func validate() throws {
    try require("--scale", scale, in: 0.0001...10)
    let files = FileManager.default
    // If a checkpoint exists, this resumes the earlier build.
    for path in ["teacher", "student", "report.txt"].map({ out + "/" + $0 })
    where files.fileExists(atPath: path) && !files.fileExists(atPath: state) {
      throw ValidationError("--out: \(path) already exists and would be replaced: remove it")
    }
    for role in worldPromptRoles
    where !files.fileExists(atPath: promptFile(role)) {
      throw ValidationError("--prompts: \(promptFile(role)) does not exist")
    }
  }

  func run() async throws {
    var texts: [PromptRole: String] = [:]
    for role in worldPromptRoles {
      texts[role] = try String(contentsOfFile: promptFile(role), encoding: .utf8)
    }
    let settings = WorldBuildSettings(
      seed: seed, stateFolder: state, outputFolder: out, prompts: texts, scale: scale)
    let table = try await untilStopped { try await WorldBuild(settings) { log($0) }.run().table }
    try Data((table + "\n").utf8).write(to: URL(filePath: out + "/report.txt"), options: .atomic)
    printFact(table)
  }

  private func promptFile(_ role: PromptRole) -> String { prompts + "/" + role.fileName }
}
