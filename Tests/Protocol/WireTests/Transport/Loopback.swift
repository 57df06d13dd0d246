@testable import ComdWire

/// A server on a free loopback port, and the keys of its allowed clients.
struct Loopback {
  let serverKeys: CurveKeyPair
  let list = AllowList()

  init() throws { serverKeys = try CurveKeyPair.generate() }

  func server(
    endpoint: String = "tcp://127.0.0.1:0", limits: SocketLimits = quick
  ) throws -> MessageServer {
    try MessageServer(endpoint: endpoint, security: .curve(serverKeys, list), limits: limits)
  }

  /// A client that is on the allow list under this name.
  func client(
    _ name: String, of server: MessageServer, limits: SocketLimits = quick
  ) throws -> MessageClient {
    let keys = try CurveKeyPair.generate()
    list.allow(publicKey: keys.publicKey, name: name)
    return try client(keys, of: server, limits: limits)
  }

  func client(
    _ keys: CurveKeyPair, of server: MessageServer, limits: SocketLimits = quick
  ) throws -> MessageClient {
    try MessageClient(
      endpoint: server.endpoint, security: .curve(keys, serverKey: serverKeys.publicKey),
      limits: limits)
  }
}

/// Reconnects quickly, so that tests of broken connections are fast, but tolerates peers that
/// respond slowly on a busy machine.
let quick = SocketLimits(
  silenceMax: .seconds(60), reconnectMin: .milliseconds(20), reconnectMax: .milliseconds(100))

func frame(_ text: String) -> Frame { Frame(Array(text.utf8)) }

extension Frame {
  var text: String { String(decoding: bytes, as: UTF8.self) }
}

extension MessageServer {
  /// The next message; other events are skipped.
  func nextMessage() async -> Incoming? {
    while let event = await events.next() {
      if case .message(let incoming) = event { return incoming }
    }
    return nil
  }

  /// The next connection that ended; nil when a message comes first.
  func nextClosed() async -> ConnectionID? {
    while let event = await events.next() {
      switch event {
      case .closed(let connection): return connection
      case .message: return nil
      case .undeliverable: continue
      }
    }
    return nil
  }

  /// The next undeliverable message; nil when a message is received first.
  func nextUndeliverable() async -> (ConnectionID, [Frame])? {
    while let event = await events.next() {
      if case .undeliverable(let connection, let frames) = event { return (connection, frames) }
      if case .message = event { return nil }
    }
    return nil
  }
}

extension MessageClient {
  func nextMessage() async -> [Frame]? {
    while let event = await events.next() {
      if case .message(let frames) = event { return frames }
    }
    return nil
  }

  /// Skips all events up to `.connected`.
  func connected() async -> Bool {
    while let event = await events.next() {
      if case .connected = event { return true }
    }
    return false
  }

  func disconnected() async -> Bool {
    while let event = await events.next() {
      if case .disconnected = event { return true }
    }
    return false
  }

  /// Skips all events up to `.refused`; false if a message or connection comes first.
  func refused() async -> Bool {
    while let event = await events.next() {
      switch event {
      case .refused: return true
      case .connected, .message: return false
      case .disconnected, .unreachable: continue
      }
    }
    return false
  }
}
