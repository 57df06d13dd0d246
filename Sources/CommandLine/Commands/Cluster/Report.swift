import ArgumentParser
import Comd
import CoordinatorRuntime
import Domain
import Foundation
import Store

struct Report: ParsableCommand {
  static let configuration = CommandConfiguration(
    abstract: "Show a run's results: metrics, curves and examples.",
    discussion: """
      Example:
        comd report --dir runs/demo --html report.html
      """)

  @OptionGroup var place: RunFolderOption
  @Option(help: "Write the report to a self-contained HTML file.")
  var html: String?
  @OptionGroup var facts: FactOptions

  func validate() throws {
    guard let html, !isReportPage(html) else { return }
    try validating { try requireNew("--html", file: html) }
  }

  func run() throws {
    let report = try RunReport(runFolder: place.folder)
    if let html {
      try writeReportPage(report, runFolder: place.folder, toFile: html)
      log("written: \(html)")
    }
    if facts.json {
      try printJSON(report)
    } else {
      printFact(reportText(report))
      if let student = report.student, !FileManager.default.fileExists(atPath: student.path) {
        printFact(
          "that folder does not exist until the run ends; see also `comd export --help`")
      }
    }
  }
}
