import Foundation
import NIOCore

/// A client's connection: the first handler of its channel. It answers one request at a time.
/// Only the server's event loop touches it.
final class Connection: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  private enum State {
    case reading
    case replying(Task<Void, Never>, RequestHead)
    /// The last reply is being sent. Further input is read and discarded: closing the connection
    /// with unread input would lose the reply.
    case leaving
    case closed
  }

  let reader: RequestReader
  private let channel: any Channel
  private let server: Connections
  private var state = State.reading
  private var unsentBytes = 0
  /// The size of the request that is being handled, even if its client has gone.
  private var requestBytes = 0
  /// The client has closed its side.
  private var hasPeerLeft = false
  private var timeout: Scheduled<Void>?
  /// The input that the server is waiting for, and since when; nil if it is the server's turn.
  private(set) var waiting: (for: HTTPRules.Awaited, since: NIODeadline)?

  init(_ channel: any Channel, of server: Connections) {
    self.channel = channel
    self.server = server
    reader = RequestReader(server.rules)
  }

  /// Whether the connection is closed and holds no more memory.
  var isOver: Bool { if case .closed = state { byteCount == 0 } else { false } }

  /// The bytes buffered for this connection.
  var byteCount: Int { reader.byteCount + requestBytes + unsentBytes }

  func channelActive(context: ChannelHandlerContext) { advance() }

  func channelInactive(context: ChannelHandlerContext) { close() }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { close() }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    // During a reply, NIO reads only to reach the end of the input of a client that has left.
    guard case .reading = state else { return }
    reader.hasBegun = true
    context.fireChannelRead(data)
    advance()
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    guard case ChannelEvent.inputClosed = event else { return }
    hasPeerLeft = true
    if case .replying(let task, _) = state { task.cancel() }
    advance()
  }

  /// Closes the connection. A client that is sending a request gets an error response.
  func end(_ problem: HTTPProblem) {
    switch waiting?.for {
    case .restOfHead, .restOfBody: refuse(problem)
    case .request, .takingReply, .leaving, nil: close()
    }
  }

  func close() {
    if case .closed = state { return }
    if case .replying(let task, _) = state { task.cancel() }
    state = .closed
    reader.discard()
    channel.close(promise: nil)
    advance()
  }

  /// Takes the next step after any event, and starts the timeout for what the client must do.
  private func advance() {
    switch state {
    case .replying, .closed: break
    case _ where unsentBytes > 0: break
    case _ where hasPeerLeft: close()
    case .reading: readRequest()
    case .leaving: channel.close(mode: .output, promise: nil)
    }
    let awaited: HTTPRules.Awaited? =
      switch state {
      case .closed: nil
      case _ where unsentBytes > 0: .takingReply
      case .reading: reader.awaited
      case .replying: nil
      case .leaving: .leaving
      }
    if waiting?.for != awaited { wait(for: awaited) }
    try? channel.syncOptions?.setOption(.autoRead, value: awaited != nil && unsentBytes == 0)
    server.noteChange()
  }

  private func wait(for awaited: HTTPRules.Awaited?) {
    waiting = awaited.map { ($0, .now()) }
    timeout?.cancel()
    timeout = awaited.map {
      channel.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(server.rules.patience($0))) {
        self.end(HTTPProblem(408, "timed out waiting for the rest of the request"))
      }
    }
  }

  private func readRequest() {
    do throws(HTTPProblem) {
      if let (head, body) = try reader.next() {
        requestBytes = body.count
        state = .replying(reply(to: head, body), head)
      } else if reader.takeContinue() {
        send(Array("HTTP/1.1 100 Continue\r\n\r\n".utf8))
      }
    } catch {
      refuse(error)
    }
  }

  /// Starts the task that runs the handler and passes its reply back to the event loop.
  private func reply(to head: RequestHead, _ body: [UInt8]) -> Task<Void, Never> {
    let handler = server.handler
    let peer = channel.remoteAddress?.ipAddress ?? ""
    let sender = HTTPSender(of: head, peer: peer, isPrivate: server.isPrivate)
    let this = NIOLoopBound(self, eventLoop: channel.eventLoop)
    return Task {
      let response = await handler(HTTPRequest(head: head, body: Data(body), sender: sender))
      let isComplete = await response.write(to: head) { bytes in
        this.eventLoop.execute { this.value.send(bytes) }
      }
      this.eventLoop.execute { this.value.finishReply(isComplete: isComplete) }
    }
  }

  private func finishReply(isComplete: Bool) {
    requestBytes = 0
    if case .replying(_, let head) = state { state = head.isKeptOpen ? .reading : .leaving }
    if !isComplete { close() }
    advance()
  }

  private func refuse(_ problem: HTTPProblem) {
    reader.discard()
    state = .leaving
    send(HTTPResponse(problem).beginning(to: nil))
  }

  private func send(_ bytes: [UInt8]) {
    unsentBytes += bytes.count
    // Each slice that the client takes restarts the timeout.
    for start in stride(from: 0, to: bytes.count, by: 1 << 16) {
      let slice = ByteBuffer(bytes: bytes[start...].prefix(1 << 16))
      channel.write(slice).assumeIsolated().whenComplete { [count = slice.readableBytes] _ in
        self.unsentBytes -= count
        self.wait(for: nil)
        self.advance()
      }
    }
    channel.flush()
    advance()
  }
}
