import Foundation

/// A client's connection. Only the thread of `ConnectionLoop` touches it.
final class Connection {
  private enum State {
    case reading
    case replying(Task<Void, Never>, RequestHead, requestBytes: Int)
    /// The last reply is being sent. Further input is read and discarded: closing the connection
    /// with unread input would lose the reply.
    case leaving
  }

  let descriptor: Int32
  private let rules: HTTPRules
  /// Starts the task that replies.
  private let reply: (RequestHead, [UInt8]) -> Task<Void, Never>
  private var reader: RequestReader
  private var state = State.reading
  private var unsent: [UInt8] = []
  /// How many bytes of `unsent` have been sent.
  private var sentCount = 0
  /// The client has closed its side.
  private var hasPeerLeft = false
  private(set) var isClosed = false
  /// The input that the server is waiting for, and since when; nil if it is the server's turn.
  private(set) var waiting: (for: HTTPRules.Awaited, since: ContinuousClock.Instant)?

  init(
    _ descriptor: Int32, _ rules: HTTPRules,
    reply: @escaping (RequestHead, [UInt8]) -> Task<Void, Never>
  ) {
    (self.descriptor, self.rules, self.reply) = (descriptor, rules, reply)
    reader = RequestReader(rules)
    noteWaiting()
  }

  /// The size of a request that is still being handled although its client has gone.
  private var abandonedBytes = 0

  /// Whether the connection is closed and holds no more memory.
  var isOver: Bool { isClosed && abandonedBytes == 0 }

  /// The bytes buffered for this connection.
  var byteCount: Int {
    if isClosed { return abandonedBytes }
    guard case .replying(_, _, let count) = state else { return reader.byteCount + unsent.count }
    return reader.byteCount + unsent.count + count
  }

  /// The events to request from `poll`.
  var events: Int32 {
    if !unsent.isEmpty { return POLLOUT }
    guard case .replying = state else { return POLLIN }
    return hasPeerLeft ? 0 : pollPeerLeft
  }

  /// - Parameter events: the events that `poll` reported.
  func handle(_ events: Int32, _ buffer: inout [UInt8]) {
    defer { noteWaiting() }
    if events & (POLLERR | POLLHUP | POLLNVAL) != 0 { return close() }
    if events & POLLOUT != 0 { send() }
    if events & POLLIN != 0 { receive(&buffer) }
    if events & pollPeerLeft != 0, case .replying(let task, _, _) = state {
      hasPeerLeft = true
      task.cancel()
    }
  }

  /// Sends a part of the reply.
  func put(_ part: ReplyQueue.Part) {
    defer { noteWaiting() }
    if isClosed, part.end != nil { abandonedBytes = 0 }
    guard !isClosed, case .replying(_, let head, _) = state else { return }
    unsent += part.bytes
    switch part.end {
    case nil: break
    case .broken: return close()
    case .complete: state = head.isKeptOpen && !hasPeerLeft ? .reading : .leaving
    }
    send()
  }

  /// Closes the connection. A client that is sending a request gets an error response.
  func end(_ problem: HTTPProblem) {
    if isClosed { return }
    defer { noteWaiting() }
    switch waiting?.for {
    case .restOfHead, .restOfBody: refuse(problem)
    case .request, .takingReply, .leaving, nil: close()
    }
  }

  func close() {
    if isClosed { return }
    isClosed = true
    if case .replying(let task, _, let count) = state {
      task.cancel()
      abandonedBytes = count
    }
    // The next client may get the same descriptor: a reply still in progress must not reach it.
    _ = Glibc.close(descriptor)
    (state, unsent, sentCount, reader) = (.leaving, [], 0, RequestReader(rules))
  }

  private func noteWaiting() {
    let awaited: HTTPRules.Awaited? =
      switch state {
      case _ where !unsent.isEmpty: .takingReply
      case .reading: reader.awaited
      case .replying: nil
      case .leaving: .leaving
      }
    if waiting?.for != awaited { waiting = awaited.map { ($0, .now) } }
  }

  private func receive(_ buffer: inout [UInt8]) {
    let count = unsafe recv(descriptor, &buffer, buffer.count, 0)
    if count < 0 && [EAGAIN, EINTR].contains(errno) { return }
    if count <= 0 { return close() }
    if case .leaving = state { return }
    reader.append(buffer[..<count])
    readRequest()
  }

  private func readRequest() {
    do throws(HTTPProblem) {
      if let (head, body) = try reader.next() {
        state = .replying(reply(head, body), head, requestBytes: body.count)
      } else if reader.isBodyHeldBack {
        unsent += Array("HTTP/1.1 100 Continue\r\n\r\n".utf8)
        send()
      }
    } catch {
      refuse(error)
    }
  }

  private func refuse(_ problem: HTTPProblem) {
    reader = RequestReader(rules)
    state = .leaving
    unsent += HTTPResponse(problem).beginning(to: nil)
    send()
  }

  private func send() {
    while sentCount < unsent.count {
      let count = unsafe unsent[sentCount...].withUnsafeBytes {
        unsafe Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL))
      }
      if count < 0 {
        if errno == EINTR { continue }
        return errno == EAGAIN ? () : close()
      }
      sentCount += count
      // Restart the timeout.
      waiting = nil
    }
    (unsent, sentCount) = ([], 0)
    switch state {
    // Handle pipelined bytes that arrived with the last request.
    case .reading where reader.byteCount > 0: readRequest()
    case .reading, .replying: break
    case .leaving: shutdown(descriptor, Int32(SHUT_WR))
    }
  }
}
