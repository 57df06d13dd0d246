import ComdClients
import ComdMessages
import ComdPlatform
import Foundation
import Logging

/// A local inference server for one model, started by the `engine.serve` command.
actor ExternalServer {
  nonisolated let client: ChatClient
  private let command: String
  private let values: [String: String]
  private let folder: String
  private let log: Logger
  private var running: ExternalCommand?
  private var isStopped = false

  /// A server that exits this many times without a reply in between is not restarted.
  private static let startsMax = 3
  /// Large models take many minutes to load.
  private static let startMax = Duration.seconds(3600)

  /// - Parameter path: the model's folder or file.
  init(_ command: String, path: String, folder: String, log: Logger) throws {
    let port = try freePort()
    self.command = command
    values = ["model": path, "port": "\(port)"]
    self.folder = folder
    self.log = log
    client = ChatClient(
      ChatEndpoint(url: "http://127.0.0.1:\(port)/v1", model: path))
  }

  /// Starts the command and returns once the server responds.
  func start() async throws {
    let started = try run()
    try await race(
      { try await self.waitForAnswer(of: started) },
      {
        try await Task.sleep(for: Self.startMax)
        throw ExternalCommand.Failure(
          description: "`\(RedactedCommand(self.command))` does not respond: "
            + started.lastLines(2))
      })
  }

  private func waitForAnswer(of started: ExternalCommand) async throws {
    while true {
      try Task.checkCancellation()
      if let status = started.status { throw started.ending(status) }
      switch await client.check() {
      case .answer, .unusable, .incomplete: return
      case .refused(let reason, _), .denied(let reason), .unpaid(let reason):
        throw ExternalCommand.Failure(description: reason)
      case .busy, .trouble, .away: try await Task.sleep(for: .seconds(1))
      }
    }
  }

  /// Restarts the command whenever it exits unexpectedly. Returns when restarting does not help.
  func keep() async -> ExternalCommand.Failure? {
    var starts = 0
    var answers = 0
    while let running, !isStopped {
      let status = await running.wait()
      if isStopped || Task.isCancelled { return nil }
      let ending = running.ending(status)
      let answered = await client.answers
      starts = answered > answers ? 1 : starts + 1
      answers = answered
      if starts > Self.startsMax { return ending }
      log.warning("\(ending); restarting it")
      try? await Task.sleep(for: .seconds(1))
      if isStopped || Task.isCancelled { return nil }
      guard (try? run()) != nil else { return ending }
    }
    return nil
  }

  func stop() async {
    isStopped = true
    running?.stop()
    _ = await running?.wait()
  }

  func run() throws -> ExternalCommand {
    let started = try ExternalCommand(
      command, values, logPath: folder + "/server.log")
    running = started
    log.info("started `\(RedactedCommand(command))`; logging to \(started.logPath)")
    return started
  }
}

/// A TCP port on the loopback interface that is currently free.
private func freePort() throws -> Int {
  let socket = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
  defer { close(socket) }
  var address = sockaddr_in()
  address.sin_family = sa_family_t(AF_INET)
  address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
  var size = socklen_t(MemoryLayout<sockaddr_in>.size)
  let isBound = unsafe withUnsafeMutablePointer(to: &address) { pointer in
    unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
      unsafe bind(socket, address, size) == 0 && getsockname(socket, address, &size) == 0
    }
  }
  guard isBound else { throw POSIXError(POSIXErrorCode(rawValue: errno) ?? .EADDRINUSE) }
  return Int(UInt16(bigEndian: address.sin_port))
}
