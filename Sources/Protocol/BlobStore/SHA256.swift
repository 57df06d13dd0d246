import CComdOpenSSL
public import ComdMessages

extension Digest {
  /// SHA-256 of the bytes.
  public init(hashing bytes: some Sequence<UInt8>) {
    var hash = IncrementalHash()
    hash.update(Array(bytes))
    self = hash.finish()
  }

  /// SHA-256 of a file's content.
  public init(ofFile path: String) throws {
    var hash = IncrementalHash()
    try forEachChunk(of: path) { hash.update($0) }
    self = hash.finish()
  }

  /// The content address of a request: SHA-256 of its canonical bytes.
  public init(of request: GenerationRequest) { self.init(hashing: request.canonicalBytes) }
  public init(of request: JobRequest) { self.init(hashing: request.canonicalBytes) }
}

/// A streaming SHA-256.
public struct IncrementalHash: ~Copyable {
  private let state = co_sha256_new()

  public init() {}

  deinit { co_sha256_free(state) }

  public mutating func update(_ bytes: [UInt8]) {
    bytes.withUnsafeBytes { update($0) }
  }

  public mutating func update(_ bytes: UnsafeRawBufferPointer) {
    co_sha256_update(state, bytes.baseAddress, bytes.count)
  }

  /// The digest of all bytes; do not call `update` after it.
  public mutating func finish() -> Digest {
    var bytes = [UInt8](repeating: 0, count: 32)
    co_sha256_finish(state, &bytes)
    guard let digest = Digest(bytes: bytes) else { preconditionFailure("a SHA-256 has 32 bytes") }
    return digest
  }
}
