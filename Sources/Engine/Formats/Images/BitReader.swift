/// Why the cost of decoding a HEIC or AVIF file cannot be told.
struct MalformedHEIF: Error {
  let found: String

  init(_ found: String) { self.found = found }
}

/// Reads the big-endian fields of a HEIC or AVIF file.
struct BitReader {
  private let bytes: ArraySlice<UInt8>
  /// In bits.
  private var position = 0

  init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes }

  /// The bytes of which no bit has been read.
  var rest: ArraySlice<UInt8> { bytes.dropFirst((position + 7) / 8) }
  var bytesLeft: Int { rest.count }

  mutating func skip(_ bits: Int) throws(MalformedHEIF) {
    guard bits <= 8 * bytes.count - position else { throw MalformedHEIF("a truncated header") }
    position += bits
  }

  /// An unsigned number of up to 64 bits. One beyond `Int.max` is read as that.
  mutating func read(_ bits: Int) throws(MalformedHEIF) -> Int {
    try skip(bits)
    var value: UInt64 = 0
    for bit in position - bits..<position {
      let byte = bytes[bytes.startIndex + bit / 8]
      value = value << 1 | UInt64(byte >> (7 - bit % 8) & 1)
    }
    return Int(clamping: value)
  }

  mutating func flag() throws(MalformedHEIF) -> Bool { try read(1) == 1 }

  /// An Exp-Golomb code: `ue(v)` in HEVC, and `uvlc()` in AV1.
  mutating func golomb() throws(MalformedHEIF) -> Int {
    var zeros = 0
    while try !flag() {
      zeros += 1
      guard zeros < 32 else { throw MalformedHEIF("a number of more than 32 bits") }
    }
    return (1 << zeros) - 1 + (try read(zeros))
  }

  /// A reader of the next bytes, which this one skips.
  mutating func take(bytes count: Int) throws(MalformedHEIF) -> BitReader {
    guard (0...bytesLeft).contains(count) else { throw MalformedHEIF("a truncated box or unit") }
    let taken = rest.prefix(count)
    position += 8 * count
    return BitReader(taken)
  }
}
