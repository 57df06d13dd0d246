import ComdBlobStore
import ComdDomain

// A fact that has megabytes and changes often is the digest of a blob, which is not copied as JSON.
extension RunStore {
  /// The bytes that `replaceBlob` has stored under a key; nil if there are none.
  public func blob(_ key: String) throws -> [UInt8]? {
    try fact(key).flatMap { Digest(hex: $0) }.map { try blobs.read($0) }
  }

  /// Stores bytes under a key. The previous ones are removed, unless the run is being copied.
  public func replaceBlob(_ key: String, with bytes: [UInt8]) throws {
    let previous = try fact(key).flatMap { Digest(hex: $0) }
    let digest = try blobs.put(bytes)
    try setFact(key, digest.hex)
    guard let previous, previous != digest, let lock = CopyLock(folder: folder, alone: true) else {
      return
    }
    defer { withExtendedLifetime(lock) {} }
    try blobs.remove(previous)
  }
}
