public import Foundation

/// A running shell command with all its child processes. They are terminated when this process
/// exits, for whatever reason.
public final class SupervisedCommand: Sendable {
  private let shell: ChildProcess
  /// The command keeps running as long as this handle is open.
  private let lifeline: Mutex<FileHandle?>
  private let log: FileHandle

  /// - Parameters:
  ///   - line: for `/bin/sh`.
  ///   - output: nil for the log.
  ///   - log: a readable file, which gets the command's standard error.
  public init(
    _ line: String, environment: [String: String], output: FileHandle? = nil, log: FileHandle
  ) throws {
    var environment = environment
    environment["COMD_COMMAND"] = line
    let input = Pipe()
    self.log = log
    lifeline = Mutex(input.fileHandleForWriting)
    shell = try ChildProcess(
      program: "/bin/sh", ["-c", ChildProcess.supervisor], environment: environment, input: input,
      output: output ?? log, errors: log)
    shell.onExit { _ in self.stop() }
  }

  /// Its exit code; nil while it runs.
  public var status: Int32? { shell.exit?.status }

  /// Sends SIGTERM to all its processes, and SIGKILL ten seconds later.
  public func stop() { lifeline.withLock { try? $0.take()?.close() } }

  /// Returns its exit code. Stops it when the task is cancelled.
  public func wait() async -> Int32 {
    await withTaskCancellationHandler(operation: shell.wait, onCancel: stop).status
  }

  /// Blocks until it has exited, and returns its exit code; nil after the timeout.
  public func wait(timeout: Duration) -> Int32? {
    let exited = ThreadSignal()
    shell.onExit { _ in exited.ring() }
    exited.wait(for: timeout)
    return status
  }

  /// The tail of its log, with `/` between the lines.
  ///
  /// - Parameter clean: removes secrets from the text.
  public func lastLines(_ count: Int, clean: (String) -> String = { $0 }) -> String {
    var file = stat()
    guard fstat(log.fileDescriptor, &file) == 0 else { return "" }
    var bytes = [UInt8](repeating: 0, count: min(file.st_size, 4096))
    let length = pread(log.fileDescriptor, &bytes, bytes.count, file.st_size - bytes.count)
    let end = String(decoding: bytes.prefix(max(0, length)), as: UTF8.self)
    // Progress bars rewrite their line repeatedly.
    return clean(end).split(whereSeparator: \.isNewline).suffix(count)
      .map { $0.trimmingCharacters(in: .whitespaces) }.filter { !$0.isEmpty }
      .joined(separator: " / ")
  }
}
