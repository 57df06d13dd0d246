import ComdBlobStore
import ComdMessages
import ComdWire

/// Why a blob could not be downloaded or uploaded.
enum BlobTransferError: Error, CustomStringConvertible {
  case refused(Digest, BulkRefusal)
  case tooLarge(Digest, bytes: Int64, limit: Int64)
  case manifest(Digest, String)
  case stopped

  var description: String {
    switch self {
    case .refused(let blob, let reason): "blob \(blob): refused by the coordinator: \(reason)"
    case .tooLarge(let blob, let bytes, let limit):
      "blob \(blob) has \(bytes) bytes, but the cache limit is \(limit): give this worker a larger "
        + "--cache"
    case .manifest(let blob, let reason): "blob \(blob) is not a model manifest: \(reason)"
    case .stopped: "the worker is stopping"
    }
  }
}
