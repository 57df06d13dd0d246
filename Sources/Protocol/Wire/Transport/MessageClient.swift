import CComdZeroMQ
import ComdPlatform

/// How a client and its server authenticate each other.
public enum ClientSecurity: Sendable {
  /// - Parameter serverKey: the server's public key; connections to any other server fail.
  case curve(CurveKeyPair, serverKey: String)
  /// Neither encrypted nor authenticated: for measuring what CURVE costs.
  case plainForBenchmarks
}

public enum ClientEvent: Sendable {
  /// Connected or reconnected; precedes any message. The caller sends hello and resends
  /// unacknowledged messages.
  case connected
  /// The connection broke; the client reconnects by itself. Queued messages were dropped; messages
  /// already sent may be lost, too.
  case disconnected
  /// The server does not accept this client's key. The client keeps trying, because its key may be
  /// added later; each attempt is reported.
  case refused
  /// There is no connection, for this reason, like "Connection refused". Reported when the reason
  /// changes; the client keeps trying.
  case unreachable(String)
  case message([Frame])
}

/// A connection to a server that is restored whenever it breaks. It has its own thread.
public final class MessageClient: Sendable {
  public let events: Mailbox<ClientEvent>
  private let outbox: Outbox
  private let target: Target
  private let thread = LoopThread()

  /// The server's endpoint.
  public var endpoint: String { target.endpoint.withLock { $0 } }

  /// Connects to the same server at another endpoint. An existing connection is closed and reported
  /// as broken.
  public func move(to endpoint: String) {
    target.endpoint.withLock { $0 = endpoint }
    outbox.wakeUp.signal()
  }

  /// Starts to connect; `.connected` follows when that succeeds.
  public init(
    endpoint: String, security: ClientSecurity, limits: SocketLimits = .control
  ) throws(TransportError) {
    let loop = try ClientLoop(endpoint: endpoint, security: security, limits: limits)
    events = loop.events
    outbox = loop.outbox
    target = loop.target
    thread.start("zmq client", loop.run)
  }

  deinit { outbox.close() }

  /// Queues a message without waiting; messages arrive in this order.
  public func send(_ frames: [Frame]) throws(TransportError) {
    try outbox.send(frames, to: nil)
  }

  /// Queues a message, waiting while the outbox is full. Throws without a connection.
  /// - Throws: `TransportError`, or `CancellationError` when the task is cancelled meanwhile.
  public func sendWaiting(_ frames: [Frame]) async throws {
    try await outbox.sendWaiting(frames, to: nil)
  }

  /// Like `close`, but returns at once; `events` ends when the thread does.
  public func beginClosing() { outbox.close() }

  /// Sends queued messages for at most the limits' `linger`, then ends the thread.
  public func close() async {
    beginClosing()
    await thread.wait()
  }
}

/// The endpoint to connect to, which may change.
final class Target: Sendable {
  let endpoint: Mutex<String>
  init(_ endpoint: String) { self.endpoint = Mutex(endpoint) }
}

/// The event loop of the client's thread; no other thread uses these sockets.
final class ClientLoop {
  let outbox: Outbox
  let events: Mailbox<ClientEvent>
  let target: Target
  private let context: Context
  private let dealer: Socket
  private let monitor: Socket
  private let limits: SocketLimits
  /// Messages that libzmq has not accepted yet, in order.
  private var waiting: [Outgoing] = []
  private var connected = false
  private var endpoint: String
  /// When to reconnect after a failed handshake, which libzmq does not do by itself.
  private var retryAt: ContinuousClock.Instant?
  private var refused = false
  /// When to diagnose why there is still no connection; nil while connected.
  private var checkAt: ContinuousClock.Instant? = .now + checkAfter
  private var unreachable: Unreachable?
  private static let checkAfter = Duration.seconds(3)
  private static let turnMessages = 512

  init(endpoint: String, security: ClientSecurity, limits: SocketLimits) throws(TransportError) {
    self.endpoint = endpoint
    self.limits = limits
    target = Target(endpoint)
    outbox = try Outbox(limits: limits, open: false)
    events = Mailbox(limits, wakeUp: outbox.wakeUp)
    context = try Context()
    dealer = try Socket(context, type: ZMQ_DEALER)
    monitor = try Socket(context, type: ZMQ_PAIR)
    do throws(TransportError) {
      try configure(security)
      try dealer.connect(endpoint)
    } catch {
      close()
      throw error
    }
  }

  private func configure(_ security: ClientSecurity) throws(TransportError) {
    try dealer.apply(limits)
    // Queue messages only for established connections: the first message after a reconnect must be
    // hello.
    try dealer.set(ZMQ_IMMEDIATE, 1)
    if case .curve(let pair, let serverKey) = security {
      try check(key: serverKey, "server's key")
      try dealer.set(ZMQ_CURVE_SERVERKEY, serverKey)
      try dealer.set(ZMQ_CURVE_PUBLICKEY, pair.publicKey)
      try dealer.set(ZMQ_CURVE_SECRETKEY, pair.secretKey)
    }
    let watched =
      ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH
      | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL | ZMQ_EVENT_DISCONNECTED
    try dealer.monitorConnections(with: monitor, kinds: watched)
  }

  func run() {
    while !outbox.isClosed { runOnce() }
    flush()
    close()
  }

  private func close() {
    dealer.close()
    monitor.close()
    context.terminate()
    events.close()
  }

  private func runOnce() {
    let readable = events.hasRoom()
    poll(
      [
        .wakeUp(outbox.wakeUp), .socket(monitor, readable: true),
        .socket(dealer, readable: readable, writable: !waiting.isEmpty),
      ], milliseconds: millisecondsToReconnect())
    outbox.wakeUp.drain()
    watch()
    followTarget()
    checkConnection()
    connectAnew()
    send()
    if readable { receive() }
  }

  /// Handles libzmq's events about the connection.
  private func watch() {
    while let event = monitor.receiveEvent() {
      switch event.kind {
      case ZMQ_EVENT_HANDSHAKE_SUCCEEDED:
        connected = true
        refused = false
        retryAt = nil
        checkAt = nil
        unreachable = nil
        outbox.open()
        events.put([(.connected, 0)])
      case ZMQ_EVENT_DISCONNECTED where connected: disconnected()
      case ZMQ_EVENT_HANDSHAKE_FAILED_AUTH:
        events.put([(.refused, 0)])
        refused = true
        retryAt = ContinuousClock.now + limits.reconnectMax
      case ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL:
        retryAt = ContinuousClock.now + limits.reconnectMax
      default: continue
      }
    }
  }

  private func disconnected() {
    connected = false
    checkAt = .now + Self.checkAfter
    // After a move, this event may refer to the old connection although the new one is already up.
    // Only another handshake can confirm that.
    retryAt = .now + limits.reconnectMax
    outbox.shut()
    outbox.settle(waiting + outbox.take())
    waiting = []
    events.put([(.disconnected, 0)])
  }

  private func followTarget() {
    let target = target.endpoint.withLock { $0 }
    if target == endpoint { return }
    dealer.disconnect(endpoint)
    if connected { disconnected() }
    endpoint = target
    retryAt = .now
    refused = false
    unreachable = nil
  }

  /// Milliseconds until the next check or reconnect; nil when none is planned.
  private func millisecondsToReconnect() -> Int? {
    [retryAt, checkAt].compactMap { $0 }.min().map {
      Int(($0 - ContinuousClock.now).milliseconds)
    }
  }

  /// Diagnoses why there is no connection, and resolves the host name again if that is the cause.
  private func checkConnection() {
    guard let due = checkAt, due <= ContinuousClock.now else { return }
    if !refused, let reason = ComdWire.unreachable(among: [endpoint])[0] {
      if reason != unreachable { events.put([(.unreachable(reason.description), 0)]) }
      unreachable = reason
      retryAt = .now
    }
    checkAt = .now + Self.checkAfter
  }

  private func connectAnew() {
    guard let due = retryAt, due <= ContinuousClock.now else { return }
    retryAt = nil
    dealer.disconnect(endpoint)
    do throws(TransportError) {
      try dealer.connect(endpoint)
    } catch {
      // The endpoint was valid at the start, so a later attempt may succeed.
      retryAt = ContinuousClock.now + limits.reconnectMax
    }
  }

  private func send() {
    let messages = waiting + outbox.take()
    let rest = messages.drop { dealer.send($0.frames) == .sent }
    outbox.settle(Array(messages.prefix(messages.count - rest.count)))
    waiting = Array(rest)
  }

  private func receive() {
    var received: [(element: ClientEvent, bytes: Int)] = []
    var bytes = 0
    while received.count < ClientLoop.turnMessages, bytes < limits.inboxBytesMax / 2,
      let frames = dealer.receive()
    {
      let size = frames.reduce(0) { $0 + $1.count }
      bytes += size
      received.append((.message(frames), size))
    }
    events.put(received)
  }

  /// Waits up to `linger` for libzmq to accept the remaining messages.
  private func flush() {
    let end = ContinuousClock.now + limits.linger
    send()
    while !waiting.isEmpty, connected, ContinuousClock.now < end {
      poll([], milliseconds: 2)
      send()
    }
  }
}
