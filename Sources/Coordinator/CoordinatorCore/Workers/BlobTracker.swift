public import ComdMessages

/// Tracks which workers have which blobs, from their announcements and requests, and chooses the
/// sources for a worker that wants a blob.
///
/// The records may be stale. A source that lacks the blob reports this, and the coordinator always
/// has it.
public struct BlobTracker: Sendable {
  /// How a worker gets the blob that it asked for.
  public enum Way: Hashable, Sendable {
    /// The coordinator sends it.
    case coordinator
    /// From these workers. The coordinator sends what none of them has.
    case workers([String])
  }

  /// The number of blobs tracked. At the limit, the less recently used half is forgotten.
  public static let blobsMax = 65_536
  /// Workers remembered for each blob: the latest ones.
  static let holdersMax = 32
  /// How often the coordinator sends a small blob; after that, workers that have it send it.
  public static let copiesOfSmall = 2

  private struct Entry {
    /// The most recently named workers come last.
    var holders: [String] = []
    var copies = 0
    var touched: UInt64 = 0
  }

  private var entries: [Digest: Entry] = [:]
  private var turn: UInt64 = 0

  public init() {}

  /// Handles a request for a blob. From then on, the worker is assumed to have it.
  public mutating func want(_ blob: Digest, isSmall: Bool, by name: String) -> Way {
    var entry = touch(blob)
    let others = entry.holders.filter { $0 != name }
    // A small blob is one chunk, so further sources would only cost messages.
    let named = Array(others.prefix(isSmall ? 1 : blobSourcesMax))
    let isCopied = isSmall && (entry.copies < Self.copiesOfSmall || named.isEmpty)
    if isCopied {
      entry.copies += 1
    } else {
      entry.holders = others.dropFirst(named.count) + named
    }
    add(name, to: &entry)
    entries[blob] = entry
    return isCopied ? .coordinator : .workers(named)
  }

  /// Records blobs that a worker has announced.
  public mutating func announced(_ blobs: [Digest], by name: String) {
    for blob in blobs {
      var entry = touch(blob)
      if !entry.holders.contains(name) { add(name, to: &entry) }
      entries[blob] = entry
    }
  }

  /// Notes that a worker does not have a blob after all.
  public mutating func disproved(_ blob: Digest, of name: String) {
    entries[blob]?.holders.removeAll { $0 == name }
  }

  public mutating func left(_ name: String) {
    for blob in entries.keys { disproved(blob, of: name) }
  }

  private func add(_ name: String, to entry: inout Entry) {
    entry.holders.removeAll { $0 == name }
    entry.holders.append(name)
    if entry.holders.count > Self.holdersMax { entry.holders.removeFirst() }
  }

  private mutating func touch(_ blob: Digest) -> Entry {
    turn += 1
    if entries[blob] == nil, entries.count >= Self.blobsMax {
      let middle = entries.values.map(\.touched).sorted()[entries.count / 2]
      entries = entries.filter { $0.value.touched >= middle }
    }
    var entry = entries[blob] ?? Entry()
    entry.touched = turn
    return entry
  }
}
