import CComdZeroMQ
import ComdPlatform
import Glibc

/// The event loop of the server's thread; no other thread uses these sockets.
final class ServerLoop {
  let outbox: Outbox
  let events: Mailbox<ServerEvent>
  let refused = RefusedKeys()
  private let context: Context
  private let router: Socket
  /// Receives libzmq's events about TCP connections.
  private let monitor: Socket
  /// Decides which keys may connect; nil without CURVE.
  private let authenticator: Authenticator?
  private let limits: SocketLimits

  /// Messages to connections whose queue in libzmq is full, per connection in order.
  private var waiting: [ConnectionID: [Outgoing]] = [:]
  /// The key of each connection that has sent something.
  private var keys = RecentKeys()
  /// For each TCP socket, the connection that last sent a message on it.
  private var descriptors: [Int32: ConnectionID] = [:]
  private var silent = SilentConnections()
  /// Connections that have ended but are not reported yet, because their last messages come first.
  private var ended: [Ended] = []
  private struct Ended {
    let descriptor: Int32
    /// Nil when none of its messages had been read yet.
    let connection: ConnectionID?
    /// Another connection has the descriptor now.
    var isReused = false
  }

  /// Messages that are read before outgoing ones get their turn.
  private static let turnMessages = 512
  /// How soon to retry a connection whose queue was full; libzmq's ROUTER does not signal when it
  /// has space.
  private static let retryMilliseconds = 2

  var endpoint: String { router.boundEndpoint }

  init(endpoint: String, security: ServerSecurity, limits: SocketLimits) throws(TransportError) {
    self.limits = limits
    outbox = try Outbox(limits: limits, open: true)
    events = Mailbox(limits, wakeUp: outbox.wakeUp)
    context = try Context()
    switch security {
    // The authenticator answers before anyone can connect.
    case .curve(_, let list): authenticator = try Authenticator(context, list)
    case .plainForBenchmarks: authenticator = nil
    }
    router = try Socket(context, type: ZMQ_ROUTER)
    monitor = try Socket(context, type: ZMQ_PAIR)
    do throws(TransportError) {
      try router.apply(limits)
      try router.set(ZMQ_ROUTER_MANDATORY, 1)
      if case .curve(let pair, _) = security {
        try router.set(ZMQ_CURVE_SERVER, 1)
        try router.set(ZMQ_CURVE_SECRETKEY, pair.secretKey)
        try router.set(ZMQ_ZAP_DOMAIN, "comd")
      }
      try router.monitorConnections(with: monitor)
      try router.bind(endpoint)
    } catch {
      close()
      throw error
    }
  }

  func run() {
    while !outbox.isClosed { runOnce() }
    flush()
    close()
  }

  private func close() {
    router.close()
    monitor.close()
    authenticator?.close()
    context.terminate()
    events.close()
  }

  private func runOnce() {
    let readable = events.hasRoom()
    var awaited: [Awaited] = [
      .wakeUp(outbox.wakeUp), .socket(router, readable: readable),
      .socket(monitor, readable: true),
    ]
    if let authenticator { awaited.append(.socket(authenticator.socket, readable: true)) }
    let isWanted = !waiting.isEmpty || readable && !ended.isEmpty
    poll(awaited, milliseconds: isWanted ? ServerLoop.retryMilliseconds : nil)
    outbox.wakeUp.drain()
    for key in authenticator?.answer() ?? [] {
      refused.keys.withLock { if $0.count < 64 { $0.insert(key) } }
    }
    watch()
    send()
    if readable { receive() }
  }

  /// Reads which connections have ended or begun.
  private func watch() {
    while let event = monitor.receiveEvent() {
      silent.take(event)
      let descriptor = event.value
      if event.kind == ZMQ_EVENT_DISCONNECTED {
        let connection = descriptors.removeValue(forKey: descriptor)
        ended.append(Ended(descriptor: descriptor, connection: connection))
      } else {
        for place in ended.indices where ended[place].descriptor == descriptor {
          ended[place].isReused = true
        }
      }
    }
  }

  /// Reports the first `count` connections in `ended`, whose messages have all been read.
  ///
  /// A connection whose first message was read only after it had ended is identified by its
  /// descriptor. If another connection has that descriptor now, the end is not reported.
  private func takeClosedEvents(_ count: Int) -> [ServerEvent] {
    watch()
    defer { ended.removeFirst(count) }
    return ended.prefix(count).compactMap { entry in
      let latest = descriptors[entry.descriptor]
      if let connection = entry.connection {
        if latest == connection { descriptors[entry.descriptor] = nil }
        return .closed(connection)
      }
      guard let latest, !entry.isReused else { return nil }
      descriptors[entry.descriptor] = nil
      return .closed(latest)
    }
  }

  private func send() {
    var settled: [Outgoing] = []
    var lost: [(element: ServerEvent, bytes: Int)] = []
    func attempt(_ message: Outgoing, to connection: ConnectionID) -> Bool {
      switch deliver(message, to: connection) {
      case .wouldBlock: return false
      case .sent: break
      case .failed: lost.append((.undeliverable(connection, message.frames), message.bytes))
      }
      settled.append(message)
      return true
    }
    for (connection, messages) in waiting {
      let rest = messages.drop { attempt($0, to: connection) }
      waiting[connection] = rest.isEmpty ? nil : Array(rest)
    }
    for message in outbox.take() {
      guard let connection = message.connection else { continue }
      if waiting[connection] != nil || !attempt(message, to: connection) {
        waiting[connection, default: []].append(message)
      }
    }
    outbox.settle(settled)
    events.put(lost)
  }

  private func deliver(_ message: Outgoing, to connection: ConnectionID) -> SendOutcome {
    if let authenticator {
      guard let key = keys[connection], authenticator.list.name(of: key) != nil else {
        return .failed
      }
    }
    return router.send([Frame(connection.routing)] + message.frames)
  }

  private func receive() {
    var received: [(element: ServerEvent, bytes: Int)] = []
    var bytes = 0
    let endedBefore = ended.count
    while received.count < ServerLoop.turnMessages, bytes < limits.inboxBytesMax / 2 {
      var sender = Sender()
      guard let frames = unsafe router.receive(inspecting: { unsafe sender.inspect($0) }) else {
        received += takeClosedEvents(endedBefore).map { ($0, 0) }
        break
      }
      guard let routing = frames.first, frames.count > 1 else { continue }
      let connection = ConnectionID(routing: routing.bytes)
      guard let peer = name(of: sender, on: connection) else {
        sender.disconnect()
        continue
      }
      if sender.descriptor >= 0 {
        descriptors[sender.descriptor] = connection
        silent.remove(sender.descriptor)
      }
      let body = Array(frames.dropFirst())
      let size = body.reduce(0) { $0 + $1.count }
      bytes += size
      let incoming = Incoming(
        connection: connection, peer: peer, address: sender.address, frames: body)
      received.append((.message(incoming), size))
    }
    events.put(received)
  }

  /// - Returns: nil when the key is not, or no longer, on the list.
  private func name(of sender: Sender, on connection: ConnectionID) -> String? {
    guard let authenticator else { return "anonymous" }
    guard let key = sender.key, let name = authenticator.list.name(of: key) else { return nil }
    keys.insert(key, for: connection)
    return name
  }

  /// Waits up to `linger` for libzmq to accept the remaining messages.
  private func flush() {
    let end = ContinuousClock.now + limits.linger
    send()
    while !waiting.isEmpty, ContinuousClock.now < end {
      poll([], milliseconds: ServerLoop.retryMilliseconds)
      send()
    }
  }
}

/// The sender of a message, as authenticated in the handshake, not as claimed by the peer.
private struct Sender {
  private(set) var key: String?
  private(set) var address = ""
  /// The TCP socket that the message came from; negative until a frame was inspected.
  private(set) var descriptor: Int32 = -1

  mutating func inspect(_ message: UnsafeMutablePointer<zmq_msg_t>) {
    guard descriptor < 0 else { return }
    descriptor = unsafe zmq_msg_get(message, ZMQ_SRCFD)
    key = unsafe property("User-Id", of: message)
    let address = unsafe property("Peer-Address", of: message) ?? ""
    // An IPv4-mapped address of a dual-stack socket.
    self.address = address.hasPrefix("::ffff:") ? String(address.dropFirst(7)) : address
  }

  private func property(_ name: String, of message: UnsafeMutablePointer<zmq_msg_t>) -> String? {
    unsafe zmq_msg_gets(message, name).map { unsafe String(cString: $0) }
  }

  /// Closes the TCP connection; when the peer reconnects, its handshake is refused.
  ///
  /// If another connection has the descriptor by now, that one is closed instead, and its peer
  /// reconnects by itself.
  func disconnect() {
    if descriptor >= 0 { _ = shutdown(descriptor, Int32(SHUT_RDWR)) }
  }
}

/// The keys of the newest connections, so that nothing is sent to a revoked key.
private struct RecentKeys {
  private var keys: [ConnectionID: String] = [:]
  private var order: [ConnectionID] = []
  /// Bounds the memory of a long run. A connection whose key was forgotten is unreachable until its
  /// next message.
  private static let limit = 16_384

  subscript(connection: ConnectionID) -> String? { keys[connection] }

  mutating func insert(_ key: String, for connection: ConnectionID) {
    if keys.updateValue(key, forKey: connection) != nil { return }
    order.append(connection)
    if order.count > RecentKeys.limit {
      for old in order.prefix(RecentKeys.limit / 2) { keys[old] = nil }
      order.removeFirst(RecentKeys.limit / 2)
    }
  }
}
