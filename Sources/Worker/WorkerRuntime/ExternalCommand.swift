import ComdPlatform
import Foundation

/// A running command from this machine's engine settings, whose messages show no secrets.
final class ExternalCommand: Sendable {
  /// Why a command has not done its work.
  struct Failure: Error, CustomStringConvertible {
    var description: String
  }

  let logPath: String
  private let command: RedactedCommand
  private let process: SupervisedCommand

  /// - Parameters:
  ///   - command: a `/bin/sh` command line with `{name}` placeholders.
  ///   - logPath: the file that its output is appended to.
  init(_ command: String, _ values: [String: String], logPath: String) throws {
    self.command = RedactedCommand(command)
    self.logPath = logPath
    // An unparsable command was already rejected when the settings were read.
    guard let shell = ShellCommand(command, names: values.keys) else {
      throw CocoaError(.featureUnsupported)
    }
    var environment = childEnvironment(running: [command])
    for (name, variable) in shell.variables { environment[variable] = values[name] }
    process = try SupervisedCommand(
      shell.line, environment: environment, log: openToAppend(logPath))
  }

  /// Its exit code; nil while it runs.
  var status: Int32? { process.status }

  func stop() { process.stop() }

  /// Returns its exit code. Stops it when the task is cancelled.
  func wait() async -> Int32 { await process.wait() }

  func ending(_ status: Int32) -> Failure {
    let output = lastLines(4)
    return Failure(
      description: "`\(command)` exited with code \(status)"
        + (output.isEmpty ? "" : "; last output: \(output)"))
  }

  /// The tail of its log, with `/` between the lines.
  func lastLines(_ count: Int) -> String { process.lastLines(count, clean: command.cleaned) }
}
