import ArgumentParser
import Comd

struct Coordinate: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "coordinator",
    abstract: "Start the coordinator of a multi-machine run. Workers are started separately.",
    discussion: """
      To resume an interrupted run, rerun the same command with the same folder. \
      \(SettingOptions.discussion)

      Example:
        comd coordinator --config cluster/cluster.yaml --dir runs/first
      """)

  @OptionGroup var settings: SettingOptions
  @Option(
    name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"),
    completion: .directory)
  var folder: String
  @Option(help: "The cluster's keys folder (default: keys/ next to the config file).")
  var keys: String?
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions

  func validate() throws {
    if settings.file.config == nil, keys == nil {
      throw ValidationError("Pass --config, whose folder has the cluster's keys, or --keys.")
    }
  }

  func run() async throws {
    var reporter = terminal
    if facts.json { reporter.onStatus = { try? printJSON($0) } }
    var options = try settings.options()
    options.defaults.hasLocalWorkers = false
    let run = try Run(options, folder: folder, resultsFrom: others.resultsFrom, reporter)
    let result = try await withDashboard(of: run, allowsOtherPort: false) {
      try await run.coordinate(keys: keys) { notifySystemd("READY=1") }
    }
    try facts.showVerdict(of: result.report, runFolder: folder)
  }
}
