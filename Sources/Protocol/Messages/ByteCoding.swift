/// Stored data is corrupt or in an unknown format.
public struct MalformedBytes: Error, Hashable, CustomStringConvertible {
  /// The reason.
  public var description: String
  public init(_ description: String) { self.description = description }
}

/// Encodes integers as LEB128: 7 bits per byte, least significant first.
public struct ByteWriter {
  public private(set) var bytes: [UInt8] = []

  public init() {}

  public mutating func byte(_ byte: UInt8) { bytes.append(byte) }

  public mutating func word(_ word: UInt64) {
    var rest = word
    while rest >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    bytes.append(UInt8(rest))
  }

  /// Zigzag encoding, so that small numbers of either sign take few bytes.
  public mutating func number(_ number: Int64) {
    word(UInt64(bitPattern: number << 1 ^ number >> 63))
  }

  public mutating func count(_ count: Int) { word(UInt64(count)) }
  public mutating func job(_ job: JobID) { word(UInt64(bitPattern: job.number)) }

  public mutating func raw(_ more: [UInt8]) { bytes += more }

  public mutating func bigEndian(_ word: UInt64, _ count: Int) {
    for place in (0..<count).reversed() { byte(UInt8(truncatingIfNeeded: word >> (8 * place))) }
  }

  /// Writes a length-prefixed block.
  public mutating func block(_ block: [UInt8]) {
    count(block.count)
    bytes += block
  }

  public mutating func text(_ text: String) { block(Array(text.utf8)) }
}

/// Reads and validates the output of `ByteWriter`.
public struct ByteReader {
  private let bytes: [UInt8]
  private var place = 0
  private var end: Int { bytes.count }

  public init(_ bytes: [UInt8]) { self.bytes = bytes }

  public var isAtEnd: Bool { place == end }

  public mutating func byte() throws(MalformedBytes) -> UInt8 {
    guard place < end else { throw MalformedBytes("the data ends too early") }
    defer { place += 1 }
    return bytes[place]
  }

  public mutating func word() throws(MalformedBytes) -> UInt64 {
    var word: UInt64 = 0
    for shift in stride(from: 0 as UInt64, to: 70, by: 7) {
      let next = try byte()
      if shift == 63 && next > 1 || shift > 0 && next == 0 { break }
      word |= UInt64(next & 0x7f) << shift
      if next < 0x80 { return word }
    }
    throw MalformedBytes("a number is too long")
  }

  /// Reads a signed number that is delta-encoded relative to `last`.
  public mutating func number(
    after last: Int64 = 0, in range: ClosedRange<Int>
  ) throws(MalformedBytes) -> Int64 {
    let word = try word()
    let difference = Int64(bitPattern: word >> 1) ^ -Int64(bitPattern: word & 1)
    let (number, isTooFar) = last.addingReportingOverflow(difference)
    guard !isTooFar, range.contains(Int(number)) else { throw Self.outOfRange("\(number)", range) }
    return number
  }

  /// An unsigned number.
  public mutating func count(in range: ClosedRange<Int>) throws(MalformedBytes) -> Int {
    let word = try word()
    guard let count = Int(exactly: word), range.contains(count) else {
      throw Self.outOfRange("\(word)", range)
    }
    return count
  }

  private static func outOfRange(_ found: String, _ range: ClosedRange<Int>) -> MalformedBytes {
    MalformedBytes("a number is \(found), allowed: \(range.lowerBound) to \(range.upperBound)")
  }

  public mutating func flag() throws(MalformedBytes) -> Bool { try count(in: 0...1) == 1 }
  public mutating func job() throws(MalformedBytes) -> JobID {
    JobID(Int64(try count(in: .ordinals)))
  }

  public mutating func raw(_ count: Int) throws(MalformedBytes) -> [UInt8] {
    guard count >= 0, count <= end - place else { throw MalformedBytes("the data ends too early") }
    defer { place += count }
    return Array(bytes[place..<place + count])
  }

  public mutating func block() throws(MalformedBytes) -> [UInt8] { try raw(try count(in: .bytes)) }

  public mutating func text() throws(MalformedBytes) -> String {
    try text(bytes: count(in: .bytes))
  }

  mutating func text(bytes count: Int) throws(MalformedBytes) -> String {
    guard let text = String(validating: try raw(count), as: UTF8.self) else {
      throw MalformedBytes("a string is not UTF-8")
    }
    return text
  }

  public mutating func digest() throws(MalformedBytes) -> Digest {
    Digest(words: try (bigEndian(8), bigEndian(8), bigEndian(8), bigEndian(8)))
  }

  /// An unsigned integer of `count` bytes.
  public mutating func bigEndian(_ count: Int) throws(MalformedBytes) -> UInt64 {
    var word: UInt64 = 0
    for _ in 0..<count { word = word << 8 | UInt64(try byte()) }
    return word
  }

  /// Skips these bytes if they come next, and returns whether they did.
  public mutating func skip(_ expected: some Collection<UInt8>) -> Bool {
    guard bytes[place...].starts(with: expected) else { return false }
    place += expected.count
    return true
  }

  /// Reads a count-prefixed list. Each value takes at least one byte, which bounds the count.
  public mutating func list<Value>(
    _ read: (inout ByteReader) throws -> Value
  ) throws -> [Value] {
    var values: [Value] = []
    for _ in 0..<(try count(in: 0...end - place)) { values.append(try read(&self)) }
    return values
  }
}
