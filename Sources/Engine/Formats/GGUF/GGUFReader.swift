/// Reads the header of a GGUF file from front to back. Each count and length is checked against the
/// remaining bytes before it is used.
struct GGUFReader {
  let file: MappedFile
  var position = 0

  func failure(
    _ subject: String, _ problem: FormatError.Problem, expected: String
  ) -> FormatError {
    FormatError(
      file: file.path, subject: subject, problem: problem, expected: expected,
      remedy: "the file is corrupt or not GGUF: download or convert it again")
  }

  /// Throws unless `count` items of at least `bytes` bytes each can follow.
  func require(
    _ count: UInt64, of bytes: UInt64, _ subject: @autoclosure () -> String
  ) throws(FormatError) {
    let (needed, overflow) = count.multipliedReportingOverflow(by: bytes)
    let left = UInt64(file.count - position)
    guard !overflow && needed <= left else {
      throw failure(
        subject(),
        .truncated(needsBytes: overflow ? .max : needed, hasBytes: left),
        expected: "\(count) items after byte \(position)")
    }
  }

  /// An unsigned little-endian integer.
  mutating func number(
    bytes: Int, _ subject: @autoclosure () -> String
  ) throws(FormatError) -> UInt64 {
    try require(1, of: UInt64(bytes), subject())
    position += bytes
    return file.number(position - bytes..<position)
  }

  mutating func string(_ subject: @autoclosure () -> String) throws(FormatError) -> String {
    let length = try number(bytes: 8, subject())
    try require(length, of: 1, subject())
    let bytes = file.bytes(position..<position + Int(length))
    guard let text = String(validating: bytes, as: UTF8.self) else {
      throw failure(
        subject(), .malformed(found: "invalid UTF-8 at byte \(position)"),
        expected: "a UTF-8 string")
    }
    position += Int(length)
    return text
  }

  mutating func value(of key: String) throws(FormatError) -> GGUFValue {
    let subject = "key \(key)"
    let type = try number(bytes: 4, subject)
    guard let kind = GGUFType(rawValue: type) else {
      throw failure(subject, .unsupported(found: "type \(type)"), expected: "a type from 0 to 12")
    }
    switch kind {
    case .string: return .string(try string(subject))
    case .bool: return .bool(try number(bytes: 1, subject) != 0)
    case .float32, .float64: return .float(try float(kind, subject))
    case .uint8, .int8, .uint16, .int16, .uint32, .int32, .uint64, .int64:
      return .integer(try integer(kind, subject))
    case .array: return try array(subject)
    }
  }

  private mutating func array(_ subject: String) throws(FormatError) -> GGUFValue {
    let type = try number(bytes: 4, subject)
    let count = try number(bytes: 8, subject)
    guard let kind = GGUFType(rawValue: type), kind != .array else {
      throw failure(
        subject, .unsupported(found: "an array of type \(type)"),
        expected: "an array of numbers, booleans or strings")
    }
    try require(count, of: UInt64(kind.bytesMin), subject)
    let items = 0..<Int(count)
    switch kind {
    case .string:
      return .strings(try items.map { _ throws(FormatError) in try string(subject) })
    case .bool:
      return .bools(try items.map { _ throws(FormatError) in try number(bytes: 1, subject) != 0 })
    case .float32, .float64:
      return .floats(try items.map { _ throws(FormatError) in try float(kind, subject) })
    case .uint8, .int8, .uint16, .int16, .uint32, .int32, .uint64, .int64:
      return .integers(try items.map { _ throws(FormatError) in try integer(kind, subject) })
    case .array: preconditionFailure("nested arrays are rejected earlier")
    }
  }

  private mutating func float(_ kind: GGUFType, _ subject: String) throws(FormatError) -> Double {
    let bits = try number(bytes: kind.bytesMin, subject)
    return kind == .float32 ? Double(Float(bitPattern: UInt32(bits))) : Double(bitPattern: bits)
  }

  private mutating func integer(_ kind: GGUFType, _ subject: String) throws(FormatError) -> Int64 {
    let bits = try number(bytes: kind.bytesMin, subject)
    if [.int8, .int16, .int32, .int64].contains(kind) {
      // Shifting back extends the sign.
      let unused = 64 - 8 * kind.bytesMin
      return Int64(bitPattern: bits << unused) >> unused
    }
    guard let value = Int64(exactly: bits) else {
      throw failure(subject, .unsupported(found: "\(bits)"), expected: "at most 63 bits")
    }
    return value
  }
}

/// The types of metadata values, as numbered in the file.
enum GGUFType: UInt64 {
  case uint8, int8, uint16, int16, uint32, int32, float32, bool, string, array
  case uint64, int64, float64

  /// The fewest bytes that one value takes.
  var bytesMin: Int {
    switch self {
    case .uint8, .int8, .bool: 1
    case .uint16, .int16: 2
    case .uint32, .int32, .float32: 4
    case .uint64, .int64, .float64, .string: 8
    case .array: 12
    }
  }
}
