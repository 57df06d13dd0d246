public import ArgumentParser
import Comd
public import ComdMessages
import ComdSettings
import ComdSharedSteps
import ComdStore
import Foundation

extension FloatFormat: ExpressibleByArgument {}

extension Endpoint: ExpressibleByArgument {
  public init?(argument: String) { self.init(authority: argument[...]) }
  public var defaultValueDescription: String { authority }
}

/// An inclusive range `A-B`, or a single port.
struct PortRange: ExpressibleByArgument {
  var ports: ClosedRange<Int>

  init(_ ports: ClosedRange<Int>) { self.ports = ports }

  init?(argument: String) {
    let ends = argument.components(separatedBy: "-").map { Int($0) }
    guard ends.count <= 2, let first = ends[0], let last = ends[ends.count - 1] else { return nil }
    guard 0 <= first, first <= last, last <= 65_535 else { return nil }
    ports = first...last
  }

  var defaultValueDescription: String { "\(ports.lowerBound)-\(ports.upperBound)" }
}

/// A number of bytes with its unit, such as `8GiB`.
package struct Bytes: ExpressibleByArgument, Equatable {
  package var count: Int64

  package init?(argument: String) {
    guard let count = Int64(writtenBytes: argument) else { return nil }
    self.count = count
  }

  package init(_ count: Int64) { self.count = count }

  package var defaultValueDescription: String {
    count % (1 << 20) == 0 ? "\(count >> 20)MiB" : "\(count)"
  }
}

/// Options for commands that print results.
package struct FactOptions: ParsableArguments {
  @Flag(help: "Print results as JSON on standard output, one object per line.")
  package var json = false

  package init() {}

  /// Prints a result in the chosen form.
  func show(_ value: some Encodable, or text: @autoclosure () -> String) throws {
    if json { try printJSON(value) } else { printFact(text()) }
  }

  /// Prints a run's last notices to standard error, and then its verdict to standard output.
  func showVerdict(of report: RunReport, runFolder: String) throws {
    if json { return try printJSON(report) }
    for notice in closingNotices(report) { log("comd: " + notice) }
    printFact(resultText(report, runFolder: runFolder))
  }
}

/// Options for commands that operate on an existing run.
struct RunFolderOption: ParsableArguments {
  @Option(
    name: .customLong("dir"), help: ArgumentHelp("The run's folder.", valueName: "run"),
    completion: .directory)
  var folder = "."

  func validate() throws { try Self.validate(folder) }

  static func validate(_ folder: String) throws {
    do { try RunStore.checkFolder(folder, format: .run) } catch {
      throw ValidationError("\(error).")
    }
  }
}

/// Checks the range of a numeric option, if given; the message names the option and the range.
package func require<Number: Comparable>(
  _ option: String, _ value: Number?, in range: ClosedRange<Number>
) throws {
  if let value, !range.contains(value) {
    throw ValidationError(
      "\(option) takes \(range.lowerBound) to \(range.upperBound), \(value) given.")
  }
}

/// Checks that the file or folder named by an option exists, if the option is given.
package func requireFile(_ option: String, _ path: String?) throws {
  if let path, !FileManager.default.fileExists(atPath: path) {
    throw ValidationError("\(option): there is no file or folder '\(path)'.")
  }
}

/// Runs a check of the library in `validate()`, where only a `ValidationError` is a usage error.
package func validating(_ check: () throws -> Void) throws {
  do { try check() } catch let error as ComdError { throw ValidationError("\(error).") }
}

/// Checks that an option is an existing file or folder, or a well-formed Hub ID.
package func requireModel(_ option: String, _ model: String) throws {
  if ["--teacher", "--fallback"].contains(option), Teacher(model).isHuman {
    throw ComdError.invalidInput("\(option): only `comd run` and `comd label` can ask a person")
  }
  if model.hasSuffix(".onnx") {
    throw ComdError.invalidInput(
      "\(option): an ONNX file runs in Python, with `comd.load`; here, pass the student's folder")
  }
  if model.contains(/^[\w.-]+:\d{2,5}(\/|$)/), !FileManager.default.fileExists(atPath: model) {
    throw ValidationError(
      "\(option): a server needs a full URL, such as http://localhost:8000/v1.")
  }
  if hubName(model) == nil { try requireFile(option, model) }
}
