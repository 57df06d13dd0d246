import Executors
import Foundation
import Settings
import Locks

/// A running command of this machine's settings, with all processes that it starts. They end when
/// this process does, however that ends.
final class ExternalCommand: Sendable {
  struct Ending: Error, CustomStringConvertible {
    var command: String
    var status: Int32
    /// The end of what it wrote.
    var lastLines: String
    var description: String {
      "`\(command)` ended with exit code \(status)"
        + (lastLines.isEmpty ? "" : "; its last lines: \(lastLines)")
    }
  }

  let logPath: String
  private let command: String
  private let shell: ChildProcess
  /// While it is open, the command goes on.
  private let lifeline: Mutex<FileHandle?>

  /// Starts the command in a process group of its own, which is ended when standard input ends.
  private static let supervisor = #"""
    exec 3<&0
    setsid sh -c "$COMD_COMMAND" </dev/null &
    child=$!
    setsid sh -c 'read -r nothing <&3; kill -s TERM -- -$0; sleep 10; kill -s KILL -- -$0' \
      $child >/dev/null 2>&1 &
    watch=$!
    wait $child
    status=$?
    # The group does not exist yet if all this took no time.
    kill -s KILL -- $watch -$watch -$child 2>/dev/null
    exit $status
    """#

  /// - Parameters:
  ///   - command: a line for `/bin/sh`, in which `{name}` stands for a value.
  ///   - logPath: what it writes is added to this file.
  init(_ command: String, _ values: [String: String], logPath: String) throws {
    self.command = command
    self.logPath = logPath
    // The settings were refused if it could not be read.
    guard let shell = ShellCommand(command, names: values.keys) else {
      throw CocoaError(.featureUnsupported)
    }
    var environment = childEnvironment(running: [command])
    for (name, variable) in shell.variables { environment[variable] = values[name] }
    environment["COMD_COMMAND"] = shell.line
    let (input, log) = (Pipe(), try openToAppend(logPath))
    lifeline = Mutex(input.fileHandleForWriting)
    self.shell = try ChildProcess(
      program: "/bin/sh", ["-c", Self.supervisor], environment: environment, input: input,
      output: log, errors: log)
    self.shell.onExit { _ in self.stop() }
  }

  /// Its exit code; nil while it runs.
  var status: Int32? { shell.exit?.status }

  /// Asks all its processes to end, and kills them ten seconds later.
  func stop() { lifeline.withLock { try? $0.take()?.close() } }

  /// Returns its exit code. Stops it when the task is cancelled.
  func wait() async -> Int32 {
    await withTaskCancellationHandler(operation: shell.wait, onCancel: stop).status
  }

  func ending(_ status: Int32) -> Ending {
    Ending(command: command, status: status, lastLines: lastLines(4))
  }

  /// The end of its log, with `/` between the lines.
  func lastLines(_ count: Int) -> String {
    guard let log = try? FileHandle(forReadingFrom: URL(filePath: logPath)),
      let size = try? log.seekToEnd()
    else { return "" }
    try? log.seek(toOffset: size > 4096 ? size - 4096 : 0)
    let end = String(decoding: (try? log.readToEnd()) ?? Data(), as: UTF8.self)
    // Progress bars write their line again and again.
    return end.split(whereSeparator: \.isNewline).suffix(count)
      .map { $0.trimmingCharacters(in: .whitespaces) }.filter { !$0.isEmpty }
      .joined(separator: " / ")
  }
}
