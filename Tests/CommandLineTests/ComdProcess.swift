import ComdPlatform
import Foundation
import Testing

/// The `comd` executable that was built with these tests.
let program = Bundle.main.executableURL?.deletingLastPathComponent().appending(path: "comd")

/// An action that runs as soon as a process has logged certain lines.
///
/// It runs on the thread that reads the process's output: a test's own tasks may run much
/// later on a busy machine, when the process has moved on or exited.
struct Reaction: Sendable {
  /// Substrings that must appear in the log, in this order.
  var texts: [String]
  /// Receives the process id.
  var act: @Sendable (Int32) -> Void
  /// The reaction that follows this one.
  private var next: [Reaction] = []

  init(texts: [String], act: @escaping @Sendable (Int32) -> Void) {
    (self.texts, self.act) = (texts, act)
  }

  func then(_ reaction: Reaction) -> Reaction {
    var both = self
    both.next.append(reaction)
    return both
  }

  /// Consumes a line, and runs the action once all substrings have matched.
  fileprivate mutating func see(_ line: String, from process: Int32) {
    guard let text = texts.first, line.contains(text) else { return }
    texts.removeFirst()
    guard texts.isEmpty else { return }
    act(process)
    if let first = next.first {
      let rest = next.dropFirst()
      self = rest.reduce(first) { $0.then($1) }
    }
  }
}

/// A running `comd` process; killed when the last reference is released.
final class ComdProcess: Sendable {
  let pid: Int32
  /// A stream of its stderr lines.
  private let lines: AsyncStream<String>
  private let passed = Mutex<[String]>([])
  private let ended: AsyncStream<Int32>
  private let running: Running
  private let output: URL

  private final class Running: Sendable {
    let flag = Mutex(true)
  }

  /// - Parameters:
  ///   - folder: where its standard output is saved.
  ///   - log: the log level, for this process and the workers that it starts.
  ///   - logFormat: the format of these logs.
  ///   - setUp: a shell command that runs first, such as `umask 002`.
  init(
    _ arguments: [String], in folder: String, log: String = "info", logFormat: String = "text",
    setUp: String? = nil, variables: [String: String] = [:], reaction: Reaction? = nil
  ) throws {
    let process = Process()
    let isDevelopment = ["bench", "parity"].contains(arguments.first)
    process.executableURL =
      isDevelopment ? program.map { URL(filePath: $0.path + "-dev") } : program
    process.arguments = arguments
    if let setUp, let program {
      process.executableURL = URL(filePath: "/bin/sh")
      process.arguments =
        ["-c", "\(setUp); exec \"$0\" \"$@\"", program.path] + arguments
    }
    process.environment = ProcessInfo.processInfo.environment
      .merging(["COMD_LOG": log, "COMD_LOG_FORMAT": logFormat]) { $1 }.merging(variables) { $1 }
    output = URL(filePath: folder).appending(path: "out-\(UUID().uuidString)")
    #expect(FileManager.default.createFile(atPath: output.path, contents: nil))
    process.standardOutput = try FileHandle(forWritingTo: output)
    let pipe = Pipe()
    process.standardError = pipe
    let (lines, line) = AsyncStream.makeStream(of: String.self)
    self.lines = lines
    let (ended, end) = AsyncStream.makeStream(of: Int32.self)
    let running = Running()
    process.terminationHandler = { process in
      running.flag.withLock { $0 = false }
      let isSignal = process.terminationReason == .uncaughtSignal
      end.yield(isSignal ? -process.terminationStatus : process.terminationStatus)
      end.finish()
    }
    try process.run()
    let pid = process.processIdentifier
    (self.ended, self.running, self.pid) = (ended, running, pid)
    Thread.detachNewThread {
      var reaction = reaction
      readLines(from: pipe.fileHandleForReading) { text in
        reaction?.see(text, from: pid)
        line.yield(text)
      }
      line.finish()
    }
  }

  deinit { if running.flag.withLock({ $0 }) { kill(pid, SIGKILL) } }

  /// Waits for a line of stderr that contains `text`; returns false if the output ends first.
  func line(containing text: String) async -> Bool { await firstLine(containing: text) != nil }

  func firstLine(containing text: String) async -> String? {
    for await line in lines {
      passed.withLock { $0.append(line) }
      if line.contains(text) { return line }
    }
    return nil
  }

  /// The exit code (the negated signal number, if a signal killed it) and the output.
  func end() async -> (status: Int32, output: String) {
    for await status in ended {
      return (status, (try? String(contentsOf: output, encoding: .utf8)) ?? "")
    }
    return (-1, "")
  }

  /// All of its stderr lines, once it has exited.
  func said() async -> [String] {
    for await line in lines { passed.withLock { $0.append(line) } }
    return passed.withLock { $0 }
  }
}

/// The process ids of the workers of a `comd run`, by name.
func workerProcesses(of run: String) throws -> [String: Int32] {
  struct IDs: Decodable { var workers: [String: Int32] }
  let data = try Data(contentsOf: URL(filePath: run + "/pids.json"))
  return try JSONDecoder().decode(IDs.self, from: data).workers
}

/// Sends a signal to a worker of a `comd run`; does nothing if no worker has this name.
func signalWorker(_ name: String, of run: String, _ signal: Int32) {
  if let worker = try? workerProcesses(of: run)[name] { kill(worker, signal) }
}

/// Kills a worker of a `comd run`.
func killWorker(_ name: String, of run: String) { signalWorker(name, of: run, SIGKILL) }

/// Blocks until the other side has closed the pipe.
private func readLines(from handle: FileHandle, each use: (String) -> Void) {
  var unread = Data()
  while true {
    let data = handle.availableData
    if data.isEmpty { return }
    unread += data
    let parts = unread.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    for line in parts.dropLast() { use(String(decoding: line, as: UTF8.self)) }
    unread = Data(parts.last ?? Data())
  }
}
