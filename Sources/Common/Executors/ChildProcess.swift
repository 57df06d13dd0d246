import Dispatch
public import Foundation

/// A child process.
public final class ChildProcess: Sendable {
  public struct Exit: Hashable, Sendable, CustomStringConvertible {
    /// The exit code, or the number of the signal.
    public var status: Int32
    public var isSignal: Bool
    /// How the process has ended, such as `signal 9` or `exit code 1`.
    public var description: String { "\(isSignal ? "signal" : "exit code") \(status)" }
  }

  /// A script for `/bin/sh` that runs `$COMD_COMMAND` in its own process group. The group is
  /// terminated when the command exits, or when the script's standard input closes.
  public static let supervisor = #"""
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

  private let process = Process()
  private let alive = DispatchGroup()

  /// - Parameters:
  ///   - program: nil runs this executable.
  ///   - environment: the child's complete environment; see `childEnvironment`.
  ///   - output, errors: a `FileHandle` or a `Pipe`.
  public init(
    program: String? = nil, _ arguments: [String], environment: [String: String],
    input: Pipe? = nil, output: Any = FileHandle.nullDevice, errors: Any = FileHandle.standardError
  ) throws {
    process.executableURL = program.map { URL(filePath: $0) } ?? Bundle.main.executableURL
    process.arguments = arguments
    process.environment = environment
    process.standardInput = input ?? FileHandle.nullDevice as Any
    process.standardOutput = output
    process.standardError = errors
    // Otherwise the child itself would keep its input open.
    if let input { _ = fcntl(input.fileHandleForWriting.fileDescriptor, F_SETFD, FD_CLOEXEC) }
    // The child would inherit this thread's signal mask, and a shell hangs if SIGCHLD is blocked.
    var none = sigset_t()
    var before = sigset_t()
    sigemptyset(&none)
    pthread_sigmask(SIG_SETMASK, &none, &before)
    defer { pthread_sigmask(SIG_SETMASK, &before, nil) }
    alive.enter()
    process.terminationHandler = { [alive] _ in alive.leave() }
    do {
      try process.run()
    } catch {
      alive.leave()
      throw error
    }
  }

  public var id: Int32 { process.processIdentifier }

  /// How the process has ended, or nil while it runs.
  public var exit: Exit? { alive.wait(timeout: .now()) == .success ? waitBlocking() : nil }

  public func waitBlocking() -> Exit {
    alive.wait()
    return Exit(
      status: process.terminationStatus, isSignal: process.terminationReason == .uncaughtSignal)
  }

  /// Cancellation does not shorten the wait.
  @discardableResult
  public func wait() async -> Exit {
    await withCheckedContinuation { waiting in onExit { waiting.resume(returning: $0) } }
  }

  /// Calls `handler` on another thread, even if the process has already exited.
  public func onExit(_ handler: @escaping @Sendable (Exit) -> Void) {
    alive.notify(queue: .global()) { handler(self.waitBlocking()) }
  }

  /// Sends SIGTERM, then SIGKILL if the process is still running after `grace`. Does not block.
  public func end(grace: Duration = .seconds(5)) {
    if exit == nil { kill(id, SIGTERM) }
    DispatchQueue.global().asyncAfter(deadline: .now() + grace / .seconds(1)) { [self] in
      if exit == nil { kill(id, SIGKILL) }
    }
  }
}

/// Opens a file for appending and reading, creating it and its folder if necessary.
public func openToAppend(_ path: String, mode: mode_t = 0o666) throws -> FileHandle {
  try FileManager.default.createDirectory(
    at: URL(filePath: path).deletingLastPathComponent(), withIntermediateDirectories: true)
  // Several processes may append.
  let descriptor = open(path, O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC, mode)
  guard descriptor >= 0 else {
    throw FileError(path, errno)
  }
  let file = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
  try file.seekToEnd()
  return file
}

/// A file cannot be opened or written.
public struct FileError: Error, CustomStringConvertible {
  public let description: String

  public init(_ path: String, _ code: Int32) {
    let remedy = [ENOSPC, EDQUOT].contains(code) ? "; free some space and rerun the command" : ""
    description = "\(path): \(String(cString: strerror(code)))\(remedy)"
  }
}
