import ArgumentParser
import Comd

struct DataCheck: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "check",
    abstract: "Preview a run without sending a request.",
    discussion: """
      Like `comd run --preview`, it checks the models and the data, reports skipped records, and \
      estimates requests, cost, memory and the student's time. It does not ask the teacher, so it \
      shows no answers. With --dir, a run started in that folder does not read the data again. \
      \(SettingOptions.discussion)

      Example:
        comd data check --config cluster.yaml --dir runs/first
      """)

  @OptionGroup var settings: SettingOptions
  @Option(name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"))
  var folder: String?
  @OptionGroup var others: OtherResults
  @OptionGroup var facts: FactOptions

  func run() async throws {
    let scratch = try ScratchFolder(for: "check")
    defer { scratch.remove() }
    var reporter = terminal
    reporter.serviceLog = makeQuietLogger
    var options = try settings.options()
    options.defaults.announcesSaving = folder != nil
    options.defaults.hasLocalWorkers = false
    let run = try Run(
      options, folder: folder ?? scratch.path + "/run",
      resultsFrom: others.resultsFrom, reporter)
    try await facts.showPreview { try await run.preview(asksTeacher: false) }
  }
}

extension FactOptions {
  /// Prints what the preview has found, and then fails if the run could not start.
  func showPreview(_ preview: @escaping @Sendable () async throws -> PreviewFindings) async throws {
    let findings = try await untilStopped(preview)
    try show(findings, or: findings.text)
    try findings.requireNoProblem()
  }
}
