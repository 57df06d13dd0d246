import CComdZeroMQ

/// Answers libzmq's ZAP requests (RFC 27), which ask for each handshake whether the peer may
/// connect.
///
/// The ZAP user id in its answers is the peer's public key. Names are looked up for every message,
/// so revoking a key also ends its open connections.
final class Authenticator {
  let list: AllowList
  let socket: Socket
  /// Only for a mesh: the password that the holder of a public key must send in the handshake.
  private let password: ((String) -> String?)?
  /// Requests from peers that may still be added to a mesh's allow list: members do not all receive
  /// the new membership at the same time.
  private var waiting: [(request: [Frame], since: ContinuousClock.Instant)] = []
  /// Further unknown peers are refused at once, so that strangers cannot use up memory.
  private static let waitingMax = 64
  /// How often waiting requests are checked against the list.
  static let lookMilliseconds = 10

  /// - Parameter password: nil with CURVE, which itself proves that the peer holds its key.
  init(
    _ context: Context, _ list: AllowList, password: ((String) -> String?)? = nil
  ) throws(TransportError) {
    self.list = list
    self.password = password
    socket = try Socket(context, type: ZMQ_ROUTER)
    try socket.set(ZMQ_LINGER, 0)
    try socket.bind("inproc://zeromq.zap.01")
  }

  func close() { socket.close() }

  /// Whether requests wait for their key to be added to the list.
  var hasWaiting: Bool { !waiting.isEmpty }

  /// ZAP status of a refusal. A mesh uses 300 (temporary): the peer's libzmq retries by itself when
  /// its handshake times out. After 400 (final) it does not.
  private var refusal: String { password == nil ? "400" : "300" }

  /// Answers all requests, except those whose key may still be added to the list.
  ///
  /// - Parameter patience: how long a request with an unknown key may wait.
  /// - Returns: the keys of those that were refused; empty strings for peers without one.
  func answer(patience: Duration = .zero) -> [String] {
    var refused: [String] = []
    var asking = waiting
    waiting = []
    while let request = socket.receive() { asking.append((request, .now)) }
    for (request, since) in asking {
      switch judge(request) {
      case .known(let key): reply(to: request, "200", "OK", user: key)
      case .unknown where waiting.count < Self.waitingMax && since.duration(to: .now) < patience:
        waiting.append((request, since))
      case .unknown, .wrong:
        refused.append(request.count == 9 ? z85(request[8].bytes) ?? "" : "")
        reply(to: request, refusal, "key not on the list")
      }
    }
    return refused
  }

  private func reply(to request: [Frame], _ code: String, _ reason: String, user: String = "") {
    guard request.count > 3 else { return }
    let words = [code, reason, user].map { Frame(Array($0.utf8)) }
    _ = socket.send(
      [request[0], request[1], Frame(Array("1.0".utf8)), request[3]] + words + [Frame([])])
  }

  private enum Judgement {
    /// The peer may connect; its public key.
    case known(String)
    /// The peer's key is not on the list.
    case unknown
    case wrong
  }

  /// - Parameter request: sender, delimiter, version, request id, domain, address, identity,
  ///   mechanism, credentials.
  private func judge(_ request: [Frame]) -> Judgement {
    guard request.count >= 9 else { return .wrong }
    let mechanism = request[7].bytes
    guard let password else {
      guard request.count == 9, mechanism == Array("CURVE".utf8), let key = z85(request[8].bytes)
      else { return .wrong }
      return list.name(of: key) == nil ? .unknown : .known(key)
    }
    guard request.count == 10, mechanism == Array("PLAIN".utf8) else { return .wrong }
    let key = String(decoding: request[8].bytes, as: UTF8.self)
    if list.name(of: key) == nil { return .unknown }
    guard let expected = password(key) else { return .wrong }
    return isSame(request[9].bytes, Array(expected.utf8)) ? .known(key) : .wrong
  }

  /// Compares in constant time, so that the duration does not reveal where the inputs differ.
  private func isSame(_ a: [UInt8], _ b: [UInt8]) -> Bool {
    a.count == b.count && zip(a, b).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }
}
