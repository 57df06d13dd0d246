import ArgumentParser
import Executors
import Foundation
import Settings

struct Run: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Run distillation on this machine, with a coordinator and local workers.",
    discussion: """
      The coordinator and workers communicate over authenticated TCP, as in a cluster. To resume \
      an interrupted run, rerun the same command with the same folder. A table of results per \
      iteration is printed at the end. To add a worker mid-run, use the spare access file in \
      keys/workers of the run's folder.

      Without a config file, pass --teacher, --student and --images. If you provide no \
      instructions, the teacher generates them.

      Example:
        comd run --config cluster.yaml --dir runs/first --workers 3
        comd run --student HuggingFaceTB/SmolVLM-256M-Instruct \
      --teacher http://gpu-box:8000/v1 --images photos
      """)

  @Option(help: "The run's config file.", completion: .file())
  var config: String?
  @OptionGroup(title: "Without a config file") var inPlaceOfSettings: SettingsFromOptions
  @Option(
    name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"),
    completion: .directory)
  var folder = "runs/first"
  @Option(help: "Number of worker processes.")
  var workers = 2
  @Option(help: "Threads per worker (default: an equal share of the machine's cores).")
  var threads: Int?
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions

  func validate() throws {
    try require("--workers", workers, in: 1...256)
    if let threads { try require("--threads", threads, in: 1...256) }
    if config == nil, !inPlaceOfSettings.isUsed {
      throw ValidationError("Pass either --config, or --teacher, --student and --images.")
    }
    if config != nil, inPlaceOfSettings.isUsed {
      throw ValidationError(
        "--config cannot be combined with --teacher, --student or --images.")
    }
  }

  func run() async throws {
    let config = try config ?? inPlaceOfSettings.write(into: folder)
    let settings = try loadRunSettings(config, runFolder: folder)
    let cores = availableProcessors()
    let run = LocalRun(
      settings: settings, configText: try configText(config), folder: folder, workers: workers,
      threads: threads ?? max(1, cores / workers), resultsFrom: others.resultsFrom)
    defer { liveLine.clear() }
    let end = try await untilStopped {
      try await withDashboard(at: settings.coordinator.dashboard, runFolder: folder) {
        try await run.run(log: makeLogger("coordinator")) {
          liveLine.show($0.screenText)
        }
      }
    }
    try conclude(end, runFolder: folder, json: facts.json)
  }
}

struct OtherResults: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Reuse another run's results wherever models, prompts and seeds match.",
      valueName: "run"))
  var resultsFrom: String?

  func validate() throws {
    if let resultsFrom { try requireFile("--results-from", resultsFrom + "/run.sqlite") }
  }
}
