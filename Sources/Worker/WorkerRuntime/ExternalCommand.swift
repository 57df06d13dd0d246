import ComdExecutors
import Foundation
import ComdLocations
import ComdSettings
import ComdLocks

/// A running command from this machine's engine settings, with all its child processes. They are
/// terminated when this process exits, for whatever reason.
final class ExternalCommand: Sendable {
  /// Why a command has not done its work.
  struct Failure: Error, CustomStringConvertible {
    var description: String
  }

  let logPath: String
  private let command: RedactedCommand
  private let shell: ChildProcess
  /// The command keeps running as long as this handle is open.
  private let lifeline: Mutex<FileHandle?>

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
    environment["COMD_COMMAND"] = shell.line
    let input = Pipe()
    let log = try openToAppend(logPath)
    lifeline = Mutex(input.fileHandleForWriting)
    self.shell = try ChildProcess(
      program: "/bin/sh", ["-c", ChildProcess.supervisor], environment: environment, input: input,
      output: log, errors: log)
    self.shell.onExit { _ in self.stop() }
  }

  /// Its exit code; nil while it runs.
  var status: Int32? { shell.exit?.status }

  /// Sends SIGTERM to all its processes, and SIGKILL ten seconds later.
  func stop() { lifeline.withLock { try? $0.take()?.close() } }

  /// Returns its exit code. Stops it when the task is cancelled.
  func wait() async -> Int32 {
    await withTaskCancellationHandler(operation: shell.wait, onCancel: stop).status
  }

  func ending(_ status: Int32) -> Failure {
    let output = lastLines(4)
    return Failure(
      description: "`\(command)` exited with code \(status)"
        + (output.isEmpty ? "" : "; last output: \(output)"))
  }

  /// The tail of its log, with `/` between the lines.
  func lastLines(_ count: Int) -> String {
    guard let log = try? FileHandle(forReadingFrom: URL(filePath: logPath)),
      let size = try? log.seekToEnd()
    else { return "" }
    try? log.seek(toOffset: size > 4096 ? size - 4096 : 0)
    let end = String(decoding: (try? log.readToEnd()) ?? Data(), as: UTF8.self)
    // Progress bars rewrite their line repeatedly.
    return command.cleaned(end).split(whereSeparator: \.isNewline).suffix(count)
      .map { $0.trimmingCharacters(in: .whitespaces) }.filter { !$0.isEmpty }
      .joined(separator: " / ")
  }
}
