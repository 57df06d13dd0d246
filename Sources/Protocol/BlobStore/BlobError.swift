public import ComdMessages
import Foundation

/// An error reading or storing a blob or a related file. Caused by the environment, not by a bug.
public enum BlobError: Error, Hashable, Sendable {
  case missing(Digest)
  /// The bytes on the disk do not match the blob's digest; the file was renamed to `.corrupt`.
  case corrupt(Digest, path: String)
  /// The received bytes do not match the digest.
  case mismatch(expected: Digest, found: Digest)
  /// A received chunk does not match the blob's chunk list.
  case corruptChunk(Digest, index: Int)
  /// A chunk extends beyond the announced size, or the transfer ended before reaching it.
  case chunk(Digest, bytes: Int, received: Int64, size: Int64)
  case tooLarge(Digest, bytes: Int64, limit: Int64)
  /// The operation would overwrite a user's file.
  case taken(path: String)
  case diskFull(path: String)
  case io(path: String, reason: String)
}

extension BlobError: CustomStringConvertible {
  public var description: String {
    switch self {
    case .missing(let digest): "blob \(digest) is missing"
    case .corrupt(let digest, let path):
      "blob \(digest) is corrupt on disk and was moved to \(path).corrupt: check that disk"
    case .mismatch(let expected, let found):
      "hash mismatch: expected \(expected), received \(found); send it again"
    case .corruptChunk(let digest, let index):
      "blob \(digest): chunk \(index) does not match its hash"
    case .chunk(let digest, let bytes, let received, let size):
      "blob \(digest): size mismatch: got \(bytes) more bytes after \(received) of \(size)"
    case .tooLarge(let digest, let bytes, let limit):
      "blob \(digest): \(bytes) bytes, and at most \(limit) are allowed"
    case .taken(let path):
      "\(path) already exists and would be overwritten: move it away, or use another folder"
    case .diskFull(let path): "\(path): no space left on the device; free some space and rerun"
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
