import Dispatch
public import Foundation
import Subprocess
import SystemPackage

/// A child process in its own process group, so that Ctrl-C reaches only its parent. It inherits no
/// other files and no blocked or ignored signals, and it keeps running when its parent exits.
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

  /// Callers may block all threads of the cooperative pool while they wait for a start or an exit.
  private static let executor = ThreadExecutor(label: "child processes")

  public let id: Int32
  private let ending = Outcome<Exit>()
  /// Ends when the process has been reaped.
  private let task: Task<Void, Never>
  /// A pipe closes when it is released.
  private let pipes: [Pipe]

  /// Blocks until the process has started, and then closes the child's ends of the pipes.
  ///
  /// - Parameters:
  ///   - program: nil runs this executable.
  ///   - environment: the child's complete environment; see `childEnvironment`. Names that begin
  ///     with a digit are left out, because Subprocess refuses them.
  ///   - output, errors: a `FileHandle` or a `Pipe`.
  public init(
    program: String? = nil, _ arguments: [String], environment: [String: String],
    input: Pipe? = nil, output: Any = FileHandle.nullDevice, errors: Any = FileHandle.standardError
  ) throws {
    let variables = environment.filter { $0.key.first?.isWholeNumber != true }
      .map { (Environment.Key(stringLiteral: $0.key), $0.value) }
    var configuration = Configuration(
      executable: .path(FilePath(program ?? Bundle.main.executablePath ?? "/proc/self/exe")),
      arguments: Arguments(arguments),
      environment: .custom(Dictionary(uniqueKeysWithValues: variables)))
    configuration.platformOptions.processGroupID = 0

    let null = try FileHandle(forUpdating: URL(filePath: "/dev/null"))
    func file(_ stream: Any) -> FileHandle {
      let file = (stream as? Pipe)?.fileHandleForWriting ?? stream as? FileHandle ?? null
      // Foundation's null device has no descriptor.
      return file === FileHandle.nullDevice ? null : file
    }
    let files = [input?.fileHandleForReading ?? null, file(output), file(errors)]
    // Otherwise a process that other code starts would keep the child's input open.
    if let input { _ = fcntl(input.fileHandleForWriting.fileDescriptor, F_SETFD, FD_CLOEXEC) }
    let outputPipes = [output, errors].compactMap { $0 as? Pipe }
    defer {
      withExtendedLifetime(files) {}
      try? input?.fileHandleForReading.close()
      for pipe in outputPipes { try? pipe.fileHandleForWriting.close() }
    }
    pipes = outputPipes + [input].compactMap { $0 }
    (id, task) = try Self.start(
      configuration, streams: files.map { FileDescriptor(rawValue: $0.fileDescriptor) },
      exit: ending)
  }

  /// - Parameter streams: standard input, output and error.
  private static func start(
    _ configuration: Configuration, streams: [FileDescriptor], exit: Outcome<Exit>
  ) throws -> (id: Int32, task: Task<Void, Never>) {
    let id = Outcome<Result<Int32, any Error>>()
    let task = Task.detached(executorPreference: executor) {
      do {
        _ = try await run(
          configuration,
          input: .fileDescriptor(streams[0], closeAfterSpawningProcess: false),
          output: .fileDescriptor(streams[1], closeAfterSpawningProcess: false),
          error: .fileDescriptor(streams[2], closeAfterSpawningProcess: false)
        ) { child in
          id.set(.success(child.processIdentifier.value))
          exit.set(await Self.exit(of: child.processIdentifier.value))
        }
      } catch {
        id.set(.failure(error))
      }
    }
    return (try id.wait().get(), task)
  }

  /// Waits for the exit, and leaves the reaping to Subprocess. The status that `run` returns comes
  /// too late for `waitBlocking`: `run` needs a free thread of the cooperative pool to return.
  private static func exit(of id: Int32) async -> Exit {
    await withCheckedContinuation { waiting in
      Thread.detachNewThread {
        // Stays zero in a program that ignores SIGCHLD, for which the kernel keeps no status.
        var info = siginfo_t()
        while waitid(P_PID, id_t(id), &info, WEXITED | WNOWAIT) != 0, errno == EINTR {}
        let isSignal = [CLD_KILLED, CLD_DUMPED].contains(Int(info.si_code))
        waiting.resume(
          returning: Exit(status: info._sifields._sigchld.si_status, isSignal: isSignal))
      }
    }
  }

  /// How the process has ended, or nil while it runs.
  public var exit: Exit? { ending.value }

  public func waitBlocking() -> Exit { ending.wait() }

  /// Also waits until the process has been reaped. Cancellation does not shorten the wait.
  @discardableResult
  public func wait() async -> Exit {
    await task.value
    return ending.wait()
  }

  /// Calls `handler` on another thread, even if the process has already exited.
  public func onExit(_ handler: @escaping @Sendable (Exit) -> Void) {
    ending.pending.notify(queue: .global()) { handler(self.waitBlocking()) }
  }

  /// Sends SIGTERM, then SIGKILL if the process is still running after `grace`. Does not block.
  public func end(grace: Duration = .seconds(5)) {
    // Subprocess's teardown would need a free thread of the cooperative pool.
    if exit == nil { kill(id, SIGTERM) }
    DispatchQueue.global().asyncAfter(deadline: .now() + grace / .seconds(1)) { [self] in
      if exit == nil { kill(id, SIGKILL) }
    }
  }
}

/// A value that a task provides, and for which threads can wait.
private final class Outcome<Value: Sendable>: Sendable {
  let pending = DispatchGroup()
  private let stored = Mutex<Value?>(nil)

  init() { pending.enter() }

  var value: Value? { stored.withLock { $0 } }

  /// Only the first value counts.
  func set(_ value: Value) {
    stored.withLock {
      guard $0 == nil else { return }
      $0 = value
      pending.leave()
    }
  }

  func wait() -> Value {
    pending.wait()
    guard let value else { preconditionFailure("only `set` leaves the group") }
    return value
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
