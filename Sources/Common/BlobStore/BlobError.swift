public import Domain
import Foundation

/// Why a blob or a file beside it cannot be read or stored. The cause is the environment, not a bug
/// in the program.
public enum BlobError: Error, Hashable, Sendable {
  case missing(Digest)
  /// The bytes on the disk do not match the blob's digest; the file was renamed to `.corrupt`.
  case corrupt(Digest, path: String)
  /// The received bytes do not match the digest.
  case mismatch(expected: Digest, found: Digest)
  /// A received piece does not match the blob's piece list.
  case chunk(Digest, index: Int)
  /// A chunk that runs beyond the announced size, or an end before it.
  case chunk(Digest, bytes: Int, received: Int64, size: Int64)
  case tooLarge(Digest, bytes: Int64, limit: Int64)
  /// What the user has there would be replaced.
  case taken(path: String)
  case diskFull(path: String)
  case io(path: String, reason: String)
}

extension BlobError: CustomStringConvertible {
  public var description: String {
    switch self {
    case .missing(let digest): "blob \(digest) is not here"
    case .corrupt(let digest, let path):
      "blob \(digest) is damaged on disk; it was set aside as \(path).corrupt: check that disk"
    case .mismatch(let expected, let found):
      "\(found) arrived where \(expected) was expected: send it again"
    case .chunk(let digest, let index):
      "blob \(digest): other bytes arrived than those of its piece \(index)"
    case .chunk(let digest, let bytes, let received, let size):
      "blob \(digest): \(bytes) bytes more, \(received) of \(size) are here"
    case .tooLarge(let digest, let bytes, let limit):
      "blob \(digest): \(bytes) bytes, and at most \(limit) are allowed"
    case .taken(let path):
      "\(path) is there already, and comd would replace it: move it away, or name another folder"
    case .diskFull(let path): "\(path): no space left on the device; make room and start again"
    case .io(let path, let reason): "\(path): \(reason)"
    }
  }
}

/// Runs `body` and converts Foundation's errors to a `BlobError` that names the path.
func naming<Value>(
  _ path: String, _ body: () throws -> Value
) throws(BlobError) -> Value {
  do {
    return try body()
  } catch let error as BlobError {
    throw error
  } catch let error as CocoaError where error.code == .fileWriteOutOfSpace {
    throw .diskFull(path: path)
  } catch {
    throw .io(path: path, reason: error.localizedDescription)
  }
}
