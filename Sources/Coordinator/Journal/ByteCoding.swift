import Domain

/// Encodes integers as LEB128: 7 bits per byte, least significant first.
struct ByteWriter {
  private(set) var bytes: [UInt8] = []

  mutating func byte(_ byte: UInt8) { bytes.append(byte) }

  mutating func word(_ word: UInt64) {
    var rest = word
    while rest >= 0x80 {
      bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
      rest >>= 7
    }
    bytes.append(UInt8(rest))
  }

  /// Zigzag encoding, so that small numbers of either sign take few bytes.
  mutating func number(_ number: Int64) {
    word(UInt64(bitPattern: number << 1 ^ number >> 63))
  }

  mutating func count(_ count: Int) { word(UInt64(count)) }
  mutating func job(_ job: JobID) { word(UInt64(bitPattern: job.number)) }

  mutating func raw(_ more: [UInt8]) { bytes += more }

  /// Writes the length first.
  mutating func block(_ block: [UInt8]) {
    count(block.count)
    bytes += block
  }

  mutating func text(_ text: String) { block(Array(text.utf8)) }

  mutating func removeAll() { bytes.removeAll(keepingCapacity: true) }
}

/// Reads what `ByteWriter` wrote, and trusts nothing.
struct ByteReader {
  private let bytes: [UInt8]
  private var place = 0
  private var end: Int { bytes.count }

  init(_ bytes: [UInt8]) { self.bytes = bytes }

  var isAtEnd: Bool { place == end }

  mutating func byte() throws(JournalError) -> UInt8 {
    guard place < end else { throw .malformed("it ends too early") }
    defer { place += 1 }
    return bytes[place]
  }

  mutating func word() throws(JournalError) -> UInt64 {
    var word: UInt64 = 0
    for shift in stride(from: 0 as UInt64, to: 70, by: 7) {
      let next = try byte()
      if shift == 63, next > 1 { break }
      word |= UInt64(next & 0x7f) << shift
      if next < 0x80 { return word }
    }
    throw .malformed("a number is too long")
  }

  /// A number of either sign: `last` and the difference that was written.
  mutating func number(
    after last: Int64 = 0, in range: ClosedRange<Int>
  ) throws(JournalError) -> Int64 {
    let word = try word()
    let difference = Int64(bitPattern: word >> 1) ^ -Int64(bitPattern: word & 1)
    let (number, isTooFar) = last.addingReportingOverflow(difference)
    guard !isTooFar, range.contains(Int(number)) else { throw Self.outOfRange("\(number)", range) }
    return number
  }

  /// An unsigned number.
  mutating func count(in range: ClosedRange<Int>) throws(JournalError) -> Int {
    let word = try word()
    guard let count = Int(exactly: word), range.contains(count) else {
      throw Self.outOfRange("\(word)", range)
    }
    return count
  }

  private static func outOfRange(_ found: String, _ range: ClosedRange<Int>) -> JournalError {
    .malformed("a number is \(found), allowed: \(range.lowerBound) to \(range.upperBound)")
  }

  mutating func job() throws(JournalError) -> JobID { JobID(Int64(try count(in: .ordinals))) }

  mutating func raw(_ count: Int) throws(JournalError) -> [UInt8] {
    guard count >= 0, count <= end - place else { throw .malformed("it ends too early") }
    defer { place += count }
    return Array(bytes[place..<place + count])
  }

  mutating func block() throws(JournalError) -> [UInt8] { try raw(try count(in: .bytes)) }

  mutating func text() throws(JournalError) -> String {
    guard let text = String(validating: try block(), as: UTF8.self) else {
      throw .malformed("a text is not UTF-8")
    }
    return text
  }

  /// A list with its count first. Each value takes at least one byte, which limits a valid count.
  mutating func list<Value>(
    _ read: (inout ByteReader) throws -> Value
  ) throws -> [Value] {
    let count = try count(in: 0...end - place)
    var values: [Value] = []
    values.reserveCapacity(count)
    for _ in 0..<count { values.append(try read(&self)) }
    return values
  }
}
