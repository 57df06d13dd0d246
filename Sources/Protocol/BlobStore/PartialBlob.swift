public import ComdMessages
import ComdPlatform
import Foundation

/// `SEEK_DATA` of Linux's `lseek`, which Swift does not import.
private let seekData: Int32 = 3

/// A blob whose chunks arrive in any order. Each is verified against the chunk list, and can be
/// read while others are still missing.
///
/// Chunks are stored in a temporary file, so valid ones are not downloaded again after a restart.
public final class PartialBlob: Sendable {
  static let suffix = ".part"

  public let digest: Digest
  public let chunks: ChunkList
  private let descriptor: Int32
  private let temporary: String
  private let final: String
  private let present: Mutex<ChunkSet>

  init(digest: Digest, chunks: ChunkList, temporary: String, final: String) throws {
    self.digest = digest
    self.chunks = chunks
    self.temporary = temporary
    self.final = final
    let descriptor = open(temporary, O_RDWR | O_CREAT | O_CLOEXEC, 0o644)
    guard descriptor >= 0 else { throw posixError(temporary) }
    self.descriptor = descriptor
    present = Mutex(ChunkSet(none: chunks.count))
    guard ftruncate(descriptor, off_t(chunks.size)) == 0 else { throw posixError(temporary) }
    for chunk in 0..<chunks.count where isWritten(chunk) {
      let bytes = try bytes(of: chunk)
      if Digest(hashing: bytes) == chunks.digests[chunk] {
        present.withLock { $0.insert(chunk) }
      }
    }
  }

  deinit { close(descriptor) }

  public var here: ChunkSet { present.withLock { $0.copy } }

  /// Stores a chunk.
  /// - Throws: `BlobError.corruptChunk` when the bytes do not match the chunk list.
  public func put(_ bytes: [UInt8], as chunk: Int) throws(BlobError) {
    let (offset, length) = chunks.range(chunk)
    guard bytes.count == length, Digest(hashing: bytes) == chunks.digests[chunk] else {
      throw .corruptChunk(digest, index: chunk)
    }
    try naming(temporary) {
      try transfer(length) { done in
        bytes[done...].withUnsafeBytes {
          pwrite(descriptor, $0.baseAddress, $0.count, off_t(offset) + off_t(done))
        }
      }
    }
    present.withLock { $0.insert(chunk) }
  }

  /// Reads within one chunk, at most to its end; nil if that chunk is missing.
  public func read(offset: Int64, length: Int) throws(BlobError) -> [UInt8]? {
    guard offset >= 0, offset < chunks.size, length > 0 else { return nil }
    let chunk = Int(offset / Int64(chunkBytes))
    let (start, size) = chunks.range(chunk)
    guard present.withLock({ $0.contains(chunk) }) else { return nil }
    let from = Int(offset - start)
    let bytes = try naming(temporary) { try self.bytes(of: chunk) }
    return Array(bytes[from..<min(size, from + length)])
  }

  /// Stores the complete blob durably under its name.
  /// - Precondition: all chunks are present.
  public func publish() throws(BlobError) {
    precondition(here.isWhole, "a whole blob expected")
    try naming(final) {
      guard fsync(descriptor) == 0 else { throw posixError(temporary) }
      try move(temporary, to: final)
    }
  }

  private func bytes(of chunk: Int) throws -> [UInt8] {
    let (offset, length) = chunks.range(chunk)
    var bytes = [UInt8](repeating: 0, count: length)
    try transfer(length) { done in
      bytes[done...].withUnsafeMutableBytes {
        pread(descriptor, $0.baseAddress, $0.count, off_t(offset) + off_t(done))
      }
    }
    return bytes
  }

  /// Repeats a system call until `length` bytes are transferred; `call` receives the number so far.
  private func transfer(_ length: Int, _ call: (_ done: Int) -> Int) throws {
    var done = 0
    while done < length {
      let count = call(done)
      if count < 0, errno == EINTR { continue }
      guard count >= 0 else { throw posixError(temporary) }
      // The file has the size of the whole blob, so it ends early only if another process truncated
      // it.
      guard count > 0 else { throw BlobError.io(path: temporary, reason: "file was truncated") }
      done += count
    }
  }

  /// Whether any part of a chunk was written. The file is sparse and starts as a single hole.
  private func isWritten(_ chunk: Int) -> Bool {
    let (offset, length) = chunks.range(chunk)
    // A file system without support for holes reports everything as data.
    let data = lseek(descriptor, off_t(offset), seekData)
    return data >= 0 ? data < off_t(offset) + off_t(length) : errno != ENXIO
  }
}
