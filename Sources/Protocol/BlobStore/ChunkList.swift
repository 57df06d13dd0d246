public import ComdMessages
import ComdPlatform
import Dispatch

/// The chunk size of blobs; the last chunk may be shorter. Also the block size for file I/O.
public let chunkBytes = 1 << 20

/// The SHA-256 of each chunk of a blob, so that a corrupt chunk is detected on arrival and traced
/// to its sender.
///
/// A single-chunk blob needs no list: its name is the digest of that chunk.
public struct ChunkList: Hashable, Sendable {
  public let size: Int64
  /// The digest of each chunk. There is at least one, because an empty blob has one empty chunk.
  public let digests: [Digest]

  public var count: Int { digests.count }

  public static func count(ofSize size: Int64) -> Int {
    max(1, Int((size + Int64(chunkBytes) - 1) / Int64(chunkBytes)))
  }

  /// The list for a single-chunk blob.
  public init(only blob: Digest, size: Int64) {
    precondition(ChunkList.count(ofSize: size) == 1, "expected a single-chunk blob")
    self.size = size
    digests = [blob]
  }

  /// Decodes concatenated digests; nil when there are too few or too many.
  public init?(size: Int64, bytes: [UInt8]) {
    let count = ChunkList.count(ofSize: size)
    guard size >= 0, bytes.count == 32 * count else { return nil }
    self.size = size
    digests = stride(from: 0, to: bytes.count, by: 32).compactMap {
      Digest(bytes: bytes[$0..<($0 + 32)])
    }
  }

  public var bytes: [UInt8] { digests.flatMap(\.bytes) }

  /// Reads a file once; one thread hashes the whole file and another hashes the chunks.
  /// - Returns: the list, and the digest of the whole file.
  public static func reading(_ path: String) throws(BlobError) -> (chunks: ChunkList, blob: Digest)
  {
    let whole = Mutex(IncrementalHash())
    let digests = Mutex<[UInt8]>([])
    var size: Int64 = 0
    try naming(path) {
      try forEachChunk(of: path) { chunk in
        size += Int64(chunk.count)
        DispatchQueue.concurrentPerform(iterations: 2) { thread in
          if thread == 0 { return whole.withLock { $0.update(chunk) } }
          digests.withLock { $0 += Digest(hashing: chunk).bytes }
        }
      }
    }
    let blob = whole.withLock { $0.finish() }
    if size == 0 { return (ChunkList(only: blob, size: 0), blob) }
    guard let list = ChunkList(size: size, bytes: digests.withLock { $0 }) else {
      throw .io(path: path, reason: "the file changed while being read")
    }
    return (list, blob)
  }

  /// The offset and length of a chunk.
  public func range(_ chunk: Int) -> (offset: Int64, length: Int) {
    let offset = Int64(chunk) * Int64(chunkBytes)
    return (offset, Int(min(Int64(chunkBytes), size - offset)))
  }
}
