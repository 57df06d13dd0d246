import ComdBlobStore
import ComdMessages
import ComdPlatform
import Foundation
import Logging

/// A worker's disk cache of blobs, complete and partly received, with a size limit.
final class BlobCache: Sendable {
  let folder: BlobFolder
  /// Links to the files of a coordinator on this machine.
  private let shared: BlobFolder?
  private let log: Logger
  private struct State {
    var ledger: CacheLedger
    var arriving: [Digest: PartialBlob] = [:]
    var hasWarned = false
  }
  private let state: Mutex<State>

  /// Default limit, as a fraction of the free disk space.
  private static let shareOfDisk = 0.8

  /// - Parameter bytesMax: if nil, the current contents plus most of the free disk space.
  init(path: String, bytesMax: Int64? = nil, shared: String? = nil, log: Logger) throws(BlobError) {
    self.shared = shared.map(BlobFolder.init(reading:))
    folder = try BlobFolder(path: path)
    self.log = log
    let contents = try folder.contents()
    let here = contents.reduce(0) { $0 + $1.size }
    let room = here + Int64(Double(freeBytes(at: path)) * Self.shareOfDisk)
    var ledger = CacheLedger(bytesMax: bytesMax ?? room)
    for (blob, size) in contents { ledger.note(blob, bytes: size) }
    state = Mutex(State(ledger: ledger))
    // The limit may be lower than it was at the last start.
    evict(state.withLock { $0.ledger.evictUnused(for: 0) })
  }

  func has(_ blob: Digest) -> Bool { size(blob) != nil }

  /// Size of a whole blob.
  func size(_ blob: Digest) -> Int64? { folder.size(blob) }

  /// Marks a blob as recently used, so that it is evicted later.
  func use(_ blob: Digest) {
    folder.touch(blob)
    state.withLock { $0.ledger.use(blob) }
  }

  /// The whole blob, verified.
  func read(_ blob: Digest) throws(BlobError) -> [UInt8] {
    use(blob)
    return try folder.read(blob)
  }

  /// Blobs of more than one chunk, the most recently used first.
  func largest(_ most: Int) -> [Digest] { state.withLock { $0.ledger.large(most) } }

  /// The chunks of a blob that other workers can fetch here; nil if there are none.
  func survey(_ blob: Digest) -> ChunkSet? {
    if let size = folder.size(blob) { return ChunkSet(all: ChunkList.count(ofSize: size)) }
    return state.withLock { $0.arriving[blob] }?.here
  }

  /// A range of a complete blob, or of a chunk that has arrived; nil if it is not here.
  func read(
    _ blob: Digest, offset: Int64, length: Int
  ) throws(BlobError) -> (size: Int64, bytes: [UInt8])? {
    if let size = folder.size(blob) {
      guard offset >= 0, offset <= size else { return nil }
      return (size, try folder.read(blob, offset: offset, length: length))
    }
    guard let arriving = state.withLock({ $0.arriving[blob] }),
      let bytes = try arriving.read(offset: offset, length: length)
    else { return nil }
    return (arriving.chunks.size, bytes)
  }

  /// Stores bytes under their digest.
  /// - Throws: `BlobError.mismatch` if the digest is wrong, `BlobTransferError.tooLarge` if the
  ///   cache cannot hold them.
  func put(_ bytes: [UInt8], as blob: Digest) throws {
    let found = Digest(hashing: bytes)
    guard found == blob else { throw BlobError.mismatch(expected: blob, found: found) }
    try evictUnused(for: blob, bytes: Int64(bytes.count))
    try folder.put(bytes)
  }

  /// Stores bytes that this worker produced.
  func put(_ bytes: [UInt8]) throws -> Digest {
    let blob = Digest(hashing: bytes)
    try put(bytes, as: blob)
    return blob
  }

  /// Stores a copy of a file that this worker produced.
  func put(file: String) throws -> Digest {
    let blob = try folder.put(file: file)
    do { try evictUnused(for: blob, bytes: folder.size(blob) ?? 0) } catch {
      try remove(blob)
      throw error
    }
    return blob
  }

  /// Links a blob that the coordinator shares. It takes no space, so it is not counted.
  /// - Returns: whether the blob is here now.
  func link(_ blob: Digest) -> Bool {
    guard let shared else { return false }
    folder.link(shared.path(blob), as: blob)
    folder.removeIfChanged(blob)
    return has(blob)
  }

  /// Removes a blob that no longer has its digest, so that it is fetched again.
  func verify(_ blob: Digest) {
    guard folder.removeIfChanged(blob) else { return }
    log.warning("\(folder.path(blob)) was damaged or overwritten, so it is fetched again")
  }

  func remove(_ blob: Digest) throws(BlobError) {
    state.withLock { $0.ledger.forget(blob) }
    try folder.remove(blob)
  }

  /// Starts or resumes receiving a blob of several chunks, which is pinned until `finish` or
  /// `abandon`.
  func begin(_ blob: Digest, _ chunks: ChunkList) throws -> PartialBlob {
    state.withLock { $0.ledger.pin(blob) }
    do {
      try evictUnused(for: blob, bytes: chunks.size)
      let partial = try folder.receive(blob, in: chunks)
      state.withLock { $0.arriving[blob] = partial }
      return partial
    } catch {
      abandon(blob)
      throw error
    }
  }

  func finish(_ partial: PartialBlob) throws(BlobError) {
    try partial.publish()
    state.withLock { state in
      state.arriving[partial.digest] = nil
      state.ledger.unpin(partial.digest)
    }
  }

  /// Stops receiving a blob for now; its chunks stay for a later attempt.
  func abandon(_ blob: Digest) {
    state.withLock { state in
      state.arriving[blob] = nil
      state.ledger.forget(blob)
      state.ledger.unpin(blob)
    }
  }

  /// Protects blobs from eviction for as long as the returned pin exists.
  func pin(_ blobs: some Collection<Digest>) -> Pin {
    state.withLock { state in
      for blob in blobs { state.ledger.pin(blob) }
    }
    return Pin(cache: self, blobs: Array(blobs))
  }

  /// Protects blobs from eviction until it is deallocated.
  final class Pin: Sendable {
    private let cache: BlobCache
    private let blobs: [Digest]

    fileprivate init(cache: BlobCache, blobs: [Digest]) {
      self.cache = cache
      self.blobs = blobs
    }

    deinit {
      cache.state.withLock { state in
        for blob in blobs { state.ledger.unpin(blob) }
      }
    }
  }

  /// Counts a blob as cached and evicts others to make space for it.
  private func evictUnused(for blob: Digest, bytes: Int64) throws {
    let bytesMax = state.withLock { $0.ledger.bytesMax }
    guard bytes <= bytesMax else {
      throw BlobTransferError.tooLarge(blob, bytes: bytes, limit: bytesMax)
    }
    var used: Int64 = 0
    var shouldWarn = false
    let gone = state.withLock { state in
      let gone = state.ledger.evictUnused(for: bytes)
      state.ledger.note(blob, bytes: bytes)
      used = state.ledger.bytes
      let isOver = used > bytesMax
      shouldWarn = isOver && !state.hasWarned
      state.hasWarned = isOver
      return gone
    }
    evict(gone)
    if shouldWarn {
      log.warning(
        """
        the cache holds \(used) bytes, over its limit of \(bytesMax), and all of it is in use; \
        give this worker a larger --cache
        """)
    }
  }

  private func evict(_ blobs: [Digest]) {
    if blobs.isEmpty { return }
    for blob in blobs {
      do {
        try folder.remove(blob)
      } catch {
        log.warning("cannot remove a blob from the cache: \(error)")
      }
    }
    log.info("evicted \(blobs.count) least recently used blobs from the cache")
  }
}
