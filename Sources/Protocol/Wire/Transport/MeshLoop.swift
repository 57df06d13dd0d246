import CComdZeroMQ

/// The event loop of the mesh's thread.
final class MeshLoop {
  struct Message {
    var head: [UInt8]
    var payload: Payload?
    var isSum: Bool
  }

  var endpoint: String { router.boundEndpoint }
  var links: [String: Link] = [:]
  private(set) var dropped = 0
  private let wakeUp: WakeUp
  private let context: Context
  private let router: Socket
  /// Receives libzmq's events about TCP connections.
  private let monitor: Socket
  private var silent = SilentConnections()
  private let limits: SocketLimits
  private let authenticator: Authenticator?
  private let secrets: MeshSecrets?
  /// Sent before each message when senders are not authenticated.
  private let plainName: String?
  private var opener = Opener()

  /// Messages that are read before the jobs of the mesh's actor get their turn.
  private static let turnMessages = 16

  init(
    endpoint: String, security: MeshSecurity, limits: SocketLimits, _ wakeUp: WakeUp
  ) throws(TransportError) {
    self.limits = limits
    self.wakeUp = wakeUp
    // One thread for sending, one for receiving.
    context = try Context(threads: 2)
    switch security {
    case .sealed(let keys, let list):
      let secrets = try MeshSecrets(keys)
      self.secrets = secrets
      authenticator = try Authenticator(context, list) { client in
        secrets.password(from: client, to: keys.publicKey)
      }
      plainName = nil
    case .plainForBenchmarks(let name):
      secrets = nil
      authenticator = nil
      plainName = name
    }
    router = try Socket(context, type: ZMQ_ROUTER)
    monitor = try Socket(context, type: ZMQ_PAIR)
    do throws(TransportError) {
      try router.apply(limits)
      if secrets != nil {
        try router.set(ZMQ_PLAIN_SERVER, 1)
        try router.set(ZMQ_ZAP_DOMAIN, "comd")
      }
      try router.monitorConnections(with: monitor)
      try router.bind(endpoint)
    } catch {
      close()
      throw error
    }
  }

  func turn(_ receive: (MeshMessage) -> Void) {
    send()
    var awaited: [Awaited] = [
      .wakeUp(wakeUp), .socket(router, readable: true), .socket(monitor, readable: true),
    ]
    if let authenticator { awaited.append(.socket(authenticator.socket, readable: true)) }
    for link in links.values where link.hasWork {
      awaited.append(.socket(link.socket, readable: false, writable: true))
    }
    let isAwaited = authenticator?.hasWaiting ?? false
    poll(awaited, milliseconds: isAwaited ? Authenticator.lookMilliseconds : nil)
    wakeUp.drain()
    while let event = monitor.receiveEvent() { silent.take(event) }
    _ = authenticator?.answer(patience: limits.handshakeTimeout)
    for _ in 0..<Self.turnMessages {
      guard let frames = unsafe router.receive(inspecting: { unsafe silent.heard($0) }) else {
        break
      }
      if let message = message(Array(frames.dropFirst())) {
        receive(message)
      } else {
        dropped += 1
      }
      // Send any reply at once: other members wait for it.
      send()
    }
  }

  private func send() {
    for link in links.values { link.send() }
  }

  private func message(_ frames: [Frame]) -> MeshMessage? {
    guard let secrets, let list = authenticator?.list else {
      guard frames.count == 2 || frames.count == 3 else { return nil }
      return MeshMessage(
        peer: String(decoding: frames[0].bytes, as: UTF8.self), head: frames[1].bytes,
        payload: frames.count > 2 ? frames[2].payload : nil)
    }
    return opener.open(frames, secrets, name: list.name(of:))
  }

  func connect(to peers: [MeshPeer]) throws(TransportError) {
    for (name, link) in links where !peers.contains(link.peer) {
      link.socket.close()
      links[name] = nil
    }
    for peer in peers where links[peer.name] == nil {
      links[peer.name] = try link(to: peer)
    }
  }

  private func link(to peer: MeshPeer) throws(TransportError) -> Link {
    let socket = try Socket(context, type: ZMQ_DEALER)
    do throws(TransportError) {
      try socket.apply(limits)
      try socket.set(ZMQ_LINGER, 0)
      // Queue messages only for established connections.
      try socket.set(ZMQ_IMMEDIATE, 1)
      var sealer: Sealer?
      if let secrets {
        let own = secrets.publicKey
        guard let password = secrets.password(from: own, to: peer.publicKey),
          let made = Sealer(secrets, to: peer.publicKey)
        else { throw .key(reason: "the key of \(peer.name) is not a Curve25519 key") }
        sealer = made
        try socket.set(ZMQ_PLAIN_USERNAME, own)
        try socket.set(ZMQ_PLAIN_PASSWORD, password)
      }
      try socket.connect(peer.endpoint)
      return Link(peer, socket, sealer, name: plainName)
    } catch {
      socket.close()
      throw error
    }
  }

  func close() {
    for link in links.values { link.socket.close() }
    router.close()
    monitor.close()
    authenticator?.close()
    context.terminate()
  }
}
