import ArgumentParser
import Comd
import ComdCoordinatorRuntime
import ComdSharedSteps
import ComdStore
import Foundation

struct Report: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show a run's results: metrics, curves and examples.",
    discussion: """
      Example:
        comd report runs/demo --html report.html
      """)

  @Argument(help: ArgumentHelp("The same as --dir.", valueName: "run"), completion: .directory)
  var path: String?
  @OptionGroup var place: RunFolderOption
  @Option(help: "Write the report to a self-contained HTML file.")
  var html: String?
  @OptionGroup var facts: FactOptions

  func validate() throws {
    if path != nil, place.folder != "." { throw ValidationError("Name the run only once.") }
    if let path { try RunFolderOption.validate(path) }
    guard let html, !isReportPage(html) else { return }
    try validating { try requireNew("--html", file: html) }
  }

  func run() throws {
    let folder = path ?? place.folder
    do { try requireNoOwnerOnOtherHost(folder) } catch {
      terminal.warning("the report may be out of date: \(error)")
    }
    var report = try RunReport(runFolder: folder)
    // A command may be sending requests, or have been killed. A report also works without its run.
    if report.verdict != nil, let store = try? RunStore(reading: folder) {
      try report.updateUsage(from: store)
    }
    if let html {
      try writeReportPage(report, runFolder: folder, toFile: html)
      log("written: \(html)")
    }
    if facts.json {
      try printJSON(report)
    } else {
      printFact(reportText(report, runFolder: folder))
      if let student = report.student, !FileManager.default.fileExists(atPath: student.path) {
        printFact(
          "that folder does not exist until the run ends; see also `comd export --help`")
      }
    }
  }
}
