import ArgumentParser
import CoordinatorRuntime
import Foundation
import Logging
import RecipeFiles
import Settings
import Store

struct Coordinate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "coordinator",
    abstract: "Start the coordinator of a multi-machine run. Workers are started separately.",
    discussion: """
      To resume an interrupted run, rerun the same command with the same folder.

      Example:
        comd coordinator --config cluster/cluster.yaml --dir runs/first
      """)

  @Option(help: "The run's config file.", completion: .file())
  var config: String
  @Option(
    name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"),
    completion: .directory)
  var folder: String
  @Option(help: "The cluster's keys folder (default: keys/ next to the config file).")
  var keys: String?
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions

  func run() async throws {
    let settings = try loadRunSettings(config, runFolder: folder, after: others.resultsFrom)
    let besideConfig = URL(fileURLWithPath: config).deletingLastPathComponent()
      .appendingPathComponent("keys").path
    let service = CoordinatorService(
      CoordinatorOptions(
        settings: settings, io: settings.recipeIO, configText: try configText(config),
        runFolder: folder,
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

/// Loads a run's settings, downloads its models and creates its folder.
func loadRunSettings(_ file: String, runFolder: String, after earlier: String?) throws
  -> ClusterSettings
{
  let settings = try ClusterSettings.load(file: file, inputs: .mustExist)
  try settings.requireEnoughImages()
  try makeRunFolder(runFolder)
  return try settings.withModels(of: runFolder, after: earlier)
}

/// Creates the run folder, or briefly opens an existing one, so that nothing is written to a folder
/// that a run cannot use.
func makeRunFolder(_ folder: String) throws { try RunStore(folder: folder).close() }

/// The contents of the config file, for the run's manifest.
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
      printFact(report.verdict == nil ? reportText(report) : taskText(report))
    }
    let page = runFolder + "/report.html"
    do {
      try writeReportPage(report, runFolder: runFolder, toFile: page)
      log("report: \(page), as JSON: \(reportPath)")
    } catch {
      log("report: \(reportPath); the HTML report could not be written: \(error)", .warning)
    }
  case .stopped:
    throw CommandError.stopped(
      "stopped; rerun the same command to resume (training restarts from its last checkpoint)")
  }
}
