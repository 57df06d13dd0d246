import ComdCoordinatorRuntime
import ComdData
import ComdMessages
package import ComdSharedSteps
import ComdStore
import Foundation

extension RunReport {
  /// Reads the report of a run.
  ///
  /// - Throws: `ComdError` if the report is missing or invalid.
  package init(runFolder: String) throws {
    try RunStore.checkFolder(runFolder, format: .run)
    let path = URL(fileURLWithPath: runFolder).appendingPathComponent("report.json").path
    guard let data = FileManager.default.contents(atPath: path) else {
      throw ComdError.failed(
        "\(path) not found: the run has not written a report yet, or this is not a run folder")
    }
    try self.init(json: data, path: path)
    // The run may have been moved or copied since its report was written.
    student?.path = (runFolder as NSString).appendingPathComponent("student")
  }

  init(json: Data, path: String) throws {
    struct Version: Decodable { var formatVersion: Int? }
    let version = try? RunReport.decoder().decode(Version.self, from: json).formatVersion
    guard version ?? 1 <= RunReport.currentFormat else { throw StoreError.newerFormat(path: path) }
    do {
      self = try RunReport.decoder().decode(RunReport.self, from: json)
    } catch {
      throw ComdError.failed("\(path) is not a valid run report: \(error)")
    }
    var check = NumberCheck()
    if let invalid = check.firstInvalid(in: self, named: "the report") {
      throw ComdError.failed(
        "\(path) is corrupt: \(invalid) is out of range. To write it again, rerun `comd run`")
    }
  }
}
