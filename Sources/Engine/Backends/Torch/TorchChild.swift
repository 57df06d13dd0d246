import ComdBasics
import ComdPlatform
import Foundation

/// One Python process of the engine. `python/comd/_engine/server.py` describes the protocol.
///
/// Calls block, and only one may be under way at a time.
final class TorchChild: Sendable {
  /// `PROTOCOL_VERSION` of the child.
  static let protocolVersion = 2

  private struct Request<Arguments: Encodable>: Encodable {
    var call: String
    var arguments: Arguments
  }

  /// A line with neither a result nor an error shows progress, or asks for images.
  private struct Line<Value: Decodable>: Decodable {
    struct Failure: Decodable {
      var kind: String
      var message: String
    }
    var result: Value?
    var error: Failure?
    var notices: [String]?
    var wants: [String]?
  }

  private static let lineBytesMax = 256 << 20
  /// PyTorch's advice for an unsupported GPU is at the end of a long warning.
  private static let noticeLengthMax = 4_000
  /// The supervisor kills a process that has ignored SIGTERM for ten seconds.
  private static let exitTimeout = Duration.seconds(15)
  private static let remedy =
    "Run `pip install 'comd[torch]'`, or set COMD_PYTHON to a Python that has it"

  private let python: String
  private let command: SupervisedCommand
  private let socket: FileHandle
  /// Received bytes that belong to later lines.
  private let unread = Mutex<[UInt8]>([])
  private let onNotice: @Sendable (String) -> Void

  /// - Parameter environment: `COMD_PYTHON` in it names the interpreter.
  init(environment: [String: String], onNotice: @escaping @Sendable (String) -> Void) throws {
    python = environment["COMD_PYTHON"].flatMap { $0.isEmpty ? nil : $0 } ?? "python3"
    self.onNotice = onNotice
    var ends: [Int32] = [-1, -1]
    let type = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
    guard socketpair(AF_UNIX, type, 0, &ends) == 0 else { throw FileError("a socket", errno) }
    socket = FileHandle(fileDescriptor: ends[0], closeOnDealloc: true)
    let childsEnd = FileHandle(fileDescriptor: ends[1], closeOnDealloc: true)
    defer { try? childsEnd.close() }

    // The log only explains a crash, so it needs no name.
    let logPath = NSTemporaryDirectory() + "/comd-torch-\(UUID().uuidString).log"
    let log = try openToAppend(logPath, mode: 0o600)
    unlink(logPath)
    let variables = [
      "COMD_PYTHON": python, "HF_HUB_OFFLINE": "1", "HF_HUB_DISABLE_PROGRESS_BARS": "1",
      "TOKENIZERS_PARALLELISM": "false",
      // Python would import modules from the working directory.
      "PYTHONSAFEPATH": "1",
    ]
    command = try SupervisedCommand(
      #"exec "$COMD_PYTHON" -m comd._engine <&1"#,
      environment: environment.merging(variables) { $1 }, output: childsEnd, log: log)
  }

  deinit { command.stop() }

  /// Ends the process, and a call that is under way. Returns when its device's memory is free.
  func end() {
    command.stop()
    _ = command.wait(timeout: Self.exitTimeout)
  }

  /// - Parameters:
  ///   - timeout: how long the child may work without reporting progress.
  ///   - images: returns the files, by name, of those images that can be read.
  /// - Throws: `TorchError`. After one of the kind `child`, the process is unusable.
  func call<Value: Decodable>(
    _ name: String, _ arguments: some Encodable, timeout: Duration,
    images: ([String]) -> [String: Data] = { _ in [:] }
  ) throws -> Value {
    let encoder = JSONEncoder()
    encoder.keyEncodingStrategy = .convertToSnakeCase
    encoder.outputFormatting = .withoutEscapingSlashes
    let decoder = JSONDecoder()
    decoder.keyDecodingStrategy = .convertFromSnakeCase
    let request = try encoder.encode(Request(call: name, arguments: arguments))
    try send(request + [UInt8(ascii: "\n")], of: name, timeout: timeout)
    while true {
      let bytes = try receiveLine(of: name, timeout: timeout)
      guard let line = try? decoder.decode(Line<Value>.self, from: Data(bytes)) else {
        let text = String(decoding: bytes.prefix(100), as: UTF8.self).debugDescription
        throw TorchError(.child, "\(python) has written \(text) instead of its reply to `\(name)`")
      }
      for notice in line.notices ?? [] { onNotice(String(notice.prefix(Self.noticeLengthMax))) }
      if let names = line.wants {
        try send(encoder.encode(images(names)) + [UInt8(ascii: "\n")], of: name, timeout: timeout)
      }
      if let result = line.result { return result }
      guard let error = line.error else { continue }
      if let kind = TorchError.Kind(rawValue: error.kind) { throw TorchError(kind, error.message) }
      throw TorchError(.child, "the PyTorch engine has failed in `\(name)`: \(error.message)")
    }
  }

  private func send(_ request: Data, of call: String, timeout: Duration) throws {
    var sent = 0
    while sent < request.count {
      try wait(for: POLLOUT, in: call, timeout: timeout)
      let count = request.withUnsafeBytes { bytes in
        let rest = UnsafeRawBufferPointer(rebasing: bytes[sent...])
        return Glibc.send(
          socket.fileDescriptor, rest.baseAddress, rest.count, Int32(MSG_DONTWAIT | MSG_NOSIGNAL))
      }
      if count < 0, errno != EAGAIN, errno != EINTR { throw exitError(in: call) }
      sent += max(0, count)
    }
  }

  private func receiveLine(of call: String, timeout: Duration) throws -> [UInt8] {
    try unread.withLock { unread in
      var chunk = [UInt8](repeating: 0, count: 1 << 16)
      var searched = 0
      while true {
        if let end = unread[searched...].firstIndex(of: UInt8(ascii: "\n")) {
          defer { unread.removeSubrange(...end) }
          return Array(unread[..<end])
        }
        searched = unread.count
        guard searched <= Self.lineBytesMax else {
          throw TorchError(.child, "the PyTorch engine's reply to `\(call)` does not end")
        }
        try wait(for: POLLIN, in: call, timeout: timeout)
        let count = read(socket.fileDescriptor, &chunk, chunk.count)
        if count == 0 || count < 0 && errno != EINTR { throw exitError(in: call) }
        unread += chunk.prefix(max(0, count))
      }
    }
  }

  private func wait(for event: Int32, in call: String, timeout: Duration) throws {
    let deadline = ContinuousClock.now + timeout
    var polled = pollfd(fd: socket.fileDescriptor, events: Int16(event), revents: 0)
    while ContinuousClock.now < deadline {
      if poll(&polled, 1, 1000) > 0 { return }
    }
    throw TorchError(
      .child,
      "the PyTorch engine has made no progress in `\(call)` for \(timeout.components.seconds) s. "
        + "If the device is only slow, raise \(TorchEngine.timeoutVariable)")
  }

  private func exitError(in call: String) -> TorchError {
    let status = command.wait(timeout: .seconds(2))
    let output = command.lastLines(3)
    let isNotFound = status == 126 || status == 127
    if isNotFound { return TorchError(.setup, "\(python) cannot be run. \(Self.remedy)") }
    if output.contains(/No module named '?comd/) {
      return TorchError(.setup, "\(python) does not have comd's PyTorch engine. \(Self.remedy)")
    }
    let ending =
      status == 128 + SIGKILL
      ? "was killed, perhaps because the machine ran out of memory"
      : "has exited" + (status.map { " with code \($0)" } ?? "")
    return TorchError(
      .child,
      "in `\(call)`, the PyTorch engine \(ending)"
        + (output.isEmpty ? "" : "; last output: \(output)"))
  }
}
