import ComdPlatform

/// One TCP connection of a peer. After a reconnect, the peer has a new one.
public struct ConnectionID: Hashable, Sendable, CustomStringConvertible {
  /// The routing id of libzmq's ROUTER socket.
  let routing: [UInt8]

  public var description: String {
    "connection " + routing.map { String($0, radix: 16) }.joined(separator: ".")
  }
}

/// A message received by a server.
public struct Incoming: Sendable {
  public let connection: ConnectionID
  /// The allow-list's name for the key that the peer authenticated with.
  public let peer: String
  /// The IP address that the peer connects from; empty if it is unknown.
  public let address: String
  public let frames: [Frame]
}

public enum ServerEvent: Sendable {
  case message(Incoming)
  /// The connection is gone or its key was revoked; the message was not sent.
  ///
  /// A message already sent when the connection breaks is lost silently, as with TCP: messages that
  /// must arrive need an acknowledgement from the peer.
  case undeliverable(ConnectionID, [Frame])
  /// The connection has ended; comes after its last message. A connection that fails without a TCP
  /// close is reported after `silenceMax`.
  case closed(ConnectionID)
}

/// How a server authenticates its clients.
public enum ServerSecurity: Sendable {
  /// Encrypted; only keys on the list may connect.
  case curve(CurveKeyPair, AllowList)
  /// Neither encrypted nor authenticated: for measuring what CURVE costs.
  case plainForBenchmarks
}

/// A socket that any number of clients connect to, with a thread of its own.
///
/// It uses no CPU time while idle. Messages of one connection arrive in order. Both queues are
/// bounded: a full inbox stops reading from the sockets, a full outbox makes `send` throw.
public final class MessageServer: Sendable {
  /// The bound endpoint; for port 0, with the port that the system chose.
  public let endpoint: String
  public let events: Mailbox<ServerEvent>
  private let outbox: Outbox
  private let thread = LoopThread()
  private let refused: RefusedKeys

  /// Binds at once.
  /// - Parameter endpoint: like `tcp://*:7700`; port 0 lets the system choose.
  public init(
    endpoint: String, security: ServerSecurity, limits: SocketLimits = .control
  ) throws(TransportError) {
    let loop = try ServerLoop(endpoint: endpoint, security: security, limits: limits)
    self.endpoint = loop.endpoint
    events = loop.events
    outbox = loop.outbox
    refused = loop.refused
    thread.start("zmq server", loop.run)
  }

  deinit { outbox.close() }

  /// Queues a message without waiting. Messages to one connection arrive in this order.
  public func send(_ frames: [Frame], to connection: ConnectionID) throws(TransportError) {
    try outbox.send(frames, to: connection)
  }

  /// Queues a message, waiting while the outbox is full.
  /// - Throws: `TransportError`, or `CancellationError` when the task is cancelled meanwhile.
  public func sendWaiting(_ frames: [Frame], to connection: ConnectionID) async throws {
    try await outbox.sendWaiting(frames, to: connection)
  }

  /// Public keys (Z85) of the first peers that were refused, at most 64.
  public var refusedKeys: Set<String> { refused.keys.withLock { $0 } }

  /// Sends queued messages for at most the limits' `linger`, then ends the thread.
  public func close() async {
    outbox.close()
    await thread.wait()
  }
}

final class RefusedKeys: Sendable {
  let keys = Mutex<Set<String>>([])
}
