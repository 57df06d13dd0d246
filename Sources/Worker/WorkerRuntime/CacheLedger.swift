import ComdBlobStore
import ComdMessages

/// Keeps track of the blobs in a worker's cache and chooses which to evict: the least recently
/// used. Does no I/O.
struct CacheLedger {
  private struct Entry {
    var bytes: Int64
    var used: UInt64
    /// Number of active pins.
    var pins = 0
  }

  let bytesMax: Int64
  private(set) var bytes: Int64 = 0
  private var entries: [Digest: Entry] = [:]
  private var turn: UInt64 = 0
  /// Extra fraction of the limit that each eviction frees, so that evictions are rare.
  private static let freeAtOnce = 0.1

  init(bytesMax: Int64) { self.bytesMax = bytesMax }

  /// Records a blob that is in the cache or about to be written to it.
  mutating func note(_ blob: Digest, bytes size: Int64) {
    turn += 1
    bytes += size - (entries[blob]?.bytes ?? 0)
    entries[blob, default: Entry(bytes: size, used: turn)].bytes = size
    entries[blob]?.used = turn
  }

  /// Blobs of more than one chunk, the most recently used first.
  func large(_ most: Int) -> [Digest] {
    entries.filter { $0.value.bytes > chunkBytes }.sorted { $0.value.used > $1.value.used }
      .prefix(most).map(\.key)
  }

  mutating func use(_ blob: Digest) {
    turn += 1
    entries[blob]?.used = turn
  }

  /// Records that a blob is no longer in the cache. Its pins stay.
  mutating func forget(_ blob: Digest) {
    bytes -= entries[blob]?.bytes ?? 0
    entries[blob]?.bytes = 0
    if entries[blob]?.pins == 0 { entries[blob] = nil }
  }

  /// Protects a blob from eviction until it is unpinned as many times. It need not be in the cache
  /// yet.
  mutating func pin(_ blob: Digest) {
    turn += 1
    entries[blob, default: Entry(bytes: 0, used: turn)].pins += 1
  }

  mutating func unpin(_ blob: Digest) {
    entries[blob]?.pins -= 1
    if let entry = entries[blob], entry.pins == 0, entry.bytes == 0 { entries[blob] = nil }
  }

  /// Removes and returns the blobs to evict so that `more` bytes fit. Pinned blobs stay, so that
  /// this may not free enough.
  mutating func evictUnused(for more: Int64) -> [Digest] {
    guard bytes + more > bytesMax else { return [] }
    let goal = max(0, bytesMax - more - Int64(Double(bytesMax) * Self.freeAtOnce))
    var gone: [Digest] = []
    let oldest = entries.filter { $0.value.pins <= 0 && $0.value.bytes > 0 }
      .sorted { $0.value.used < $1.value.used }
    for (blob, _) in oldest where bytes > goal {
      forget(blob)
      gone.append(blob)
    }
    return gone
  }
}
