import Executors
import Foundation
import Locks

/// Serves HTTP/1.1 within the limits of `HTTPRules`.
///
/// One thread reads all requests and sends all replies; the handlers run on other threads.
public struct HTTPServer: Sendable {
  public typealias Handler = @Sendable (HTTPRequest) async -> HTTPResponse

  /// Why a server cannot listen.
  public struct ListenError: Error, CustomStringConvertible {
    public let description: String
  }

  private let addresses: [String]
  private let port: UInt16
  private let rules: HTTPRules

  /// - Parameters:
  ///   - host: an IP address of this machine; nil: all of them.
  ///   - port: 0: any free one.
  ///   - bodyBytesMax: the size of the largest request.
  public init(host: String?, port: UInt16, bodyBytesMax: Int) {
    self.init(host: host, port: port, rules: HTTPRules(bodyBytesMax: bodyBytesMax))
  }

  init(host: String?, port: UInt16, rules: HTTPRules) {
    addresses = host.map { [$0] } ?? ["::", "0.0.0.0"]
    (self.port, self.rules) = (port, rules)
  }

  /// Serves until cancelled.
  ///
  /// - Parameter onListening: called with the port when clients can connect.
  /// - Throws: `ListenError`, for instance if the port is taken.
  public func run(
    onListening: (UInt16) throws -> Void = { _ in }, _ handler: @escaping Handler
  ) async throws {
    let listener = try listen()
    defer { close(listener) }
    try onListening(portNumber(of: listener))
    let isPrivate = addresses.allSatisfy(isLoopback)
    let (replies, rules) = (ReplyQueue(), rules)
    await withTaskCancellationHandler {
      await withCheckedContinuation { ended in
        // Use a dedicated thread: the shared pool may be busy with request handlers.
        Thread.detachNewThread {
          var loop = ConnectionLoop(listener: listener, rules: rules, replies: replies) {
            (connection, peer, head, body) in
            let sender = HTTPSender(of: head, peer: peer, isPrivate: isPrivate)
            return Task {
              let request = HTTPRequest(head: head, body: Data(body), sender: sender)
              await replies.put(handler(request), to: head, over: connection)
            }
          }
          loop.run()
          ended.resume()
        }
      }
    } onCancel: {
      replies.stop()
    }
  }

  private func listen() throws(ListenError) -> Int32 {
    // Fall back to IPv4 on a machine without IPv6.
    for address in addresses.dropLast() {
      if let listener = try? openListener(address, port) { return listener }
    }
    return try openListener(addresses.last ?? "", port)
  }
}

/// Passes replies from the handler tasks to the thread that sends them.
final class ReplyQueue: Sendable {
  struct Part {
    /// The number of the connection.
    var connection: Int
    var bytes: [UInt8]
    var end: End?
  }
  enum End { case complete, broken }

  /// Signaled when there is work to do.
  let signal = ThreadSignal()
  private let state = Mutex<(parts: [Part], isStopped: Bool)>(([], false))

  /// Returns when the whole reply is in the queue.
  func put(_ response: HTTPResponse, to head: RequestHead, over connection: Int) async {
    func put(_ bytes: [UInt8], _ end: End? = nil) {
      state.withLock { $0.parts.append(Part(connection: connection, bytes: bytes, end: end)) }
      signal.ring()
    }
    guard case .stream(let parts) = response.body else {
      return put(response.beginning(to: head), .complete)
    }
    put(response.beginning(to: head))
    do {
      for try await part in parts where !part.isEmpty { put(HTTPResponse.chunk(part, to: head)) }
      // A stream ends without an error when its task is cancelled.
      try Task.checkCancellation()
      put(HTTPResponse.chunk([], to: head), .complete)
    } catch {
      put([], .broken)
    }
  }

  func stop() {
    state.withLock { $0.isStopped = true }
    signal.ring()
  }

  /// The parts queued since the last call; nil after `stop`.
  func take() -> [Part]? {
    state.withLock { state in
      if state.isStopped { return nil }
      defer { state.parts = [] }
      return state.parts
    }
  }
}
