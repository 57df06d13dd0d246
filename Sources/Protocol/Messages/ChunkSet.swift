/// A set of chunks of one blob, or of shards of one vector.
public struct ChunkSet: Hashable, Sendable {
  /// The total number of chunks in the blob or vector.
  public let chunkCount: Int
  /// The number of chunks in the set.
  public private(set) var count: Int
  private var words: [UInt64]

  public init(none chunkCount: Int) {
    precondition(chunkCount >= 0, "the chunk count must not be negative")
    self.chunkCount = chunkCount
    count = 0
    words = Array(repeating: 0, count: (chunkCount + 63) / 64)
  }

  public init(all chunkCount: Int) {
    self.init(none: chunkCount)
    for index in words.indices {
      words[index] = ~0 >> UInt64(max(0, 64 * (index + 1) - chunkCount))
    }
    count = chunkCount
  }

  /// Decodes the wire format: one bit per chunk, lowest bit first. Nil when the bytes do not fit
  /// `chunkCount`.
  public init?(_ bytes: [UInt8], of chunkCount: Int) {
    self.init(none: chunkCount)
    guard bytes.count == (chunkCount + 7) / 8 else { return nil }
    for (index, byte) in bytes.enumerated() { words[index / 8] |= UInt64(byte) << (index % 8 * 8) }
    if let last = words.last, chunkCount % 64 > 0, last >> (chunkCount % 64) != 0 { return nil }
    count = words.reduce(0) { $0 + $1.nonzeroBitCount }
  }

  public var bytes: [UInt8] {
    (0..<(chunkCount + 7) / 8).map {
      UInt8(truncatingIfNeeded: words[$0 / 8] >> ($0 % 8 * 8))
    }
  }

  /// A deep copy, for use while another thread may mutate this set.
  public var copy: ChunkSet {
    var copy = self
    copy.words = words.map(\.self)
    return copy
  }

  public var isWhole: Bool { count == chunkCount }

  public func contains(_ chunk: Int) -> Bool { words[chunk / 64] >> (chunk % 64) & 1 == 1 }

  public mutating func insert(_ chunk: Int) {
    if contains(chunk) { return }
    words[chunk / 64] |= 1 << (chunk % 64)
    count += 1
  }
}
