import CComdOpenSSL

/// The secrets that two members of a mesh share. Each derives them from its own secret key and the
/// other's public key (X25519, then HKDF-SHA256), so that nothing secret is sent.
final class MeshSecrets {
  let publicKey: String
  private let secretKey: [UInt8]
  private var shared: [String: [UInt8]] = [:]
  /// The cache is emptied at this size, which exceeds the number of members in a long run.
  private static let sharedMax = 1024

  init(_ keys: CurveKeyPair) throws(TransportError) {
    publicKey = keys.publicKey
    guard let secretKey = keyBytes(keys.secretKey) else {
      throw .key(reason: "the mesh's secret key is not a Curve25519 key")
    }
    self.secretKey = secretKey
  }

  /// The password that a client sends to a server in the handshake.
  func password(from client: String, to server: String) -> String? {
    derive(
      with: client == publicKey ? server : client, salt: [], "comd mesh handshake", client, server
    )
    .flatMap(z85)
  }

  /// The 32-byte key for messages from `sender` to `receiver` over one link.
  func key(from sender: String, to receiver: String, salt: [UInt8]) -> [UInt8]? {
    derive(
      with: sender == publicKey ? receiver : sender, salt: salt, "comd mesh seal", sender, receiver)
  }

  private func derive(
    with peer: String, salt: [UInt8], _ purpose: String, _ from: String, _ to: String
  ) -> [UInt8]? {
    guard let secret = secret(with: peer) else { return nil }
    let info = Array("\(purpose) \(from) \(to)".utf8)
    var key = [UInt8](repeating: 0, count: 32)
    let isDone = unsafe co_hkdf(
      &key, secret, secret.count, salt, salt.count, info, info.count)
    return isDone ? key : nil
  }

  private func secret(with peer: String) -> [UInt8]? {
    if let known = shared[peer] { return known }
    var secret = [UInt8](repeating: 0, count: 32)
    guard let key = keyBytes(peer), unsafe co_x25519(&secret, secretKey, key) else { return nil }
    if shared.count >= Self.sharedMax { shared = [:] }
    shared[peer] = secret
    return secret
  }
}

/// The sending end of a link: AES-256-GCM with a counter as nonce, with a key that only this link
/// uses. A sealed frame is nonce, encrypted bytes and tag.
struct Sealer {
  static let saltBytes = 16
  /// Sent unencrypted before each head: the sender's public key and the link's salt, from which the
  /// receiver derives the key.
  static let clearBytes = 32 + saltBytes

  private let clear: [UInt8]
  private let key: [UInt8]
  private var count: UInt64 = 0

  /// Nil when the receiver's key is not valid.
  init?(_ secrets: MeshSecrets, to receiver: String) {
    var random = SystemRandomNumberGenerator()
    let salt = (0..<Self.saltBytes).map { _ in UInt8.random(in: 0...255, using: &random) }
    guard let own = keyBytes(secrets.publicKey),
      let key = secrets.key(from: secrets.publicKey, to: receiver, salt: salt)
    else { return nil }
    clear = own + salt
    self.key = key
  }

  /// Two frames, or one without a payload; nil when sealing fails.
  mutating func seal(_ head: [UInt8], _ payload: Payload?) -> [Frame]? {
    let sealedHead = unsafe head.withUnsafeBytes { unsafe seal($0, behind: clear) }
    guard let sealedHead else { return nil }
    guard let payload else { return [Frame(sealedHead)] }
    guard let sealed = unsafe seal(payload.bytes) else { return nil }
    return [Frame(sealedHead), Frame(sealed)]
  }

  private mutating func seal(
    _ bytes: UnsafeRawBufferPointer, behind clear: [UInt8] = []
  ) -> Payload? {
    count += 1
    let nonce = nonce(count)
    let memory = FrameMemory(byteCount: clear.count + overhead + bytes.count)
    let isSealed = unsafe memory.write { target in
      unsafe target.copyBytes(from: clear + nonce)
      guard let start = target.baseAddress else { return false }
      let sealed = unsafe start.assumingMemoryBound(to: UInt8.self) + clear.count + nonce.count
      return unsafe co_seal(sealed, key, nonce, bytes.baseAddress, bytes.count)
    }
    return isSealed ? unsafe Payload(keeping: memory, memory.bytes) : nil
  }
}

private func nonce(_ count: UInt64) -> [UInt8] {
  [0, 0, 0, 0] + (0..<8).map { UInt8(truncatingIfNeeded: count >> (8 * $0)) }
}

/// The receiving end of all links to a member.
struct Opener {
  private struct Link {
    var key: [UInt8]
    /// The counter in the last opened frame's nonce. A frame without a higher one is a replay.
    var count: UInt64 = 0
  }
  /// Links that are remembered. Replays from forgotten ones are dropped as stale attempts.
  private static let linksMax = 256
  private var links: [[UInt8]: Link] = [:]
  private var order: [[UInt8]] = []

  /// - Parameter name: returns the name for a public key; nil when that key is not allowed.
  /// - Returns: nil when the message is not from a member, was modified, or is a replay.
  mutating func open(
    _ frames: [Frame], _ secrets: MeshSecrets, name: (String) -> String?
  ) -> MeshMessage? {
    guard frames.count == 1 || frames.count == 2, let first = frames.first,
      first.count >= Sealer.clearBytes + overhead
    else { return nil }
    let bytes = first.bytes
    let clear = Array(bytes[..<Sealer.clearBytes])
    let salt = Array(clear[32...])
    guard let sender = z85(Array(clear[..<32])), let peer = name(sender),
      let key = links[clear]?.key ?? secrets.key(from: sender, to: secrets.publicKey, salt: salt)
    else { return nil }
    var link = links[clear] ?? Link(key: key)
    let head = unsafe bytes[Sealer.clearBytes...].withUnsafeBytes { unsafe open($0, &link) }
    guard let head else { return nil }
    var payload: Payload?
    let count = link.count
    if frames.count == 2 {
      let sealed = frames[1].payload
      payload = unsafe open(sealed.bytes, &link)
      guard payload != nil, link.count == count + 1 else { return nil }
      withExtendedLifetime(sealed) {}
    }
    remember(link, clear)
    return unsafe MeshMessage(peer: peer, head: Array(head.bytes), payload: payload)
  }

  /// Call only after a message was opened, so that strangers cannot displace remembered links.
  private mutating func remember(_ link: Link, _ clear: [UInt8]) {
    if links.updateValue(link, forKey: clear) != nil { return }
    order.append(clear)
    if order.count > Self.linksMax { links[order.removeFirst()] = nil }
  }

  private func open(_ frame: UnsafeRawBufferPointer, _ link: inout Link) -> Payload? {
    guard frame.count >= overhead, let start = frame.baseAddress else { return nil }
    let nonce = unsafe Array(frame[..<nonceBytes])
    let count = nonce.dropFirst(4).reversed().reduce(0 as UInt64) { $0 << 8 | UInt64($1) }
    guard count > link.count else { return nil }
    let memory = FrameMemory(byteCount: frame.count - overhead)
    let isOpened = unsafe memory.write { target in
      let sealed = unsafe start.assumingMemoryBound(to: UInt8.self) + nonceBytes
      return unsafe co_open(target.baseAddress, link.key, nonce, sealed, target.count)
    }
    guard isOpened else { return nil }
    link.count = count
    return unsafe Payload(keeping: memory, memory.bytes)
  }
}

private let nonceBytes = co_nonce_bytes
/// Bytes that sealing adds to a frame: nonce and tag.
private let overhead = nonceBytes + co_tag_bytes
