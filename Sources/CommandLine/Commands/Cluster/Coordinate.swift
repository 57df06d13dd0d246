import ArgumentParser
import CoordinatorRuntime
import Foundation
import Logging
import Settings
import Store

struct Coordinate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "coordinator",
    abstract: "Coordinate a run whose workers are started elsewhere.",
    discussion: """
      To continue an interrupted run, use the same command with the same folder.

      Example:
        comd coordinator --config cluster/cluster.yaml --dir runs/first
      """)

  @Option(help: "The settings of the run.", completion: .file())
  var config: String
  @Option(
    name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"),
    completion: .directory)
  var folder: String
  @Option(help: "The folder of the cluster's keys (default: keys beside the settings).")
  var keys: String?
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions

  func run() async throws {
    let settings = try await loadRunSettings(config, runFolder: folder)
    let besideConfig = URL(fileURLWithPath: config).deletingLastPathComponent()
      .appendingPathComponent("keys").path
    let service = CoordinatorService(
      CoordinatorOptions(
        settings: settings, configText: try configText(config), runFolder: folder,
        keysFolder: keys ?? besideConfig, resultsFrom: others.resultsFrom),
      log: makeLogger("coordinator"))
    let json = facts.json
    defer { liveLine.clear() }
    let end = try await untilStopped {
      try await withDashboard(at: settings.coordinator.dashboard, runFolder: folder) {
        try await service.run(
          onListening: { _, _ in notifySystemd("READY=1") },
          onProgress: { status in
            if json {
              try? printJSON(status)
            } else {
              liveLine.show(status.screenText)
            }
          })
      }
    }
    try conclude(end, runFolder: folder, json: json)
  }
}

/// Loads the settings of a run, fetches its models and makes its folder. If the teacher is to write
/// the first questions, it does so now.
func loadRunSettings(_ file: String, runFolder: String) async throws -> ClusterSettings {
  let settings = try ClusterSettings.load(file: file)
  try makeRunFolder(runFolder)
  if let count = settings.questionsToWrite {
    let settings = try settings.withModels(of: runFolder)
    try await untilStopped { try await FirstInstructions(settings, perImage: count).write() }
  }
  return try ClusterSettings.load(file: file, inputs: .mustExist).withModels(of: runFolder)
}

extension ClusterSettings {
  /// How many questions about each image the teacher has to write before a run; nil if there is a
  /// file of questions.
  var questionsToWrite: Int? {
    FileManager.default.fileExists(atPath: data.instructions) ? nil : reading.instructionsPerImage
  }
}

/// Makes a run's folder, or opens it for a moment, so that nothing is written into a folder that a
/// run cannot use.
func makeRunFolder(_ folder: String) throws { try RunStore(folder: folder).close() }

/// The text of the settings file, which the run's manifest keeps.
func configText(_ file: String) throws -> String {
  String(decoding: try Data(contentsOf: URL(fileURLWithPath: file)), as: UTF8.self)
}

/// Reports the result of a run, or that it was stopped.
func conclude(_ end: RunEnd, runFolder: String, json: Bool) throws {
  switch end {
  case .finished(let reportPath):
    let report = try RunReport(runFolder: runFolder)
    if json {
      try printJSON(report)
    } else {
      printFact(reportText(report))
    }
    let page = runFolder + "/report.html"
    do {
      try writeReportPage(report, runFolder: runFolder, toFile: page)
      log("report: \(page), its figures: \(reportPath)")
    } catch {
      log("figures: \(reportPath); no page with them was written: \(error)", .warning)
    }
  case .stopped:
    throw CommandError.stopped(
      "stopped; the same command goes on where the run stood, a training from its last checkpoint")
  }
}
