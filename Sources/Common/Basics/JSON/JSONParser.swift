/// Parses one JSON value.
public struct JSONParser {
  public enum Dialect {
    /// RFC 8259, for model files, where every number must be valid.
    case strict
    /// For user datasets, where most fields are ignored and an error in one of those must not
    /// invalidate the record. Numbers are kept verbatim, including `NaN` and `Infinity`, and
    /// strings may contain line breaks, but no NUL.
    case lenient
  }

  public struct Failure: Error {
    /// The index of the first unexpected byte.
    public var place: Int
    public var expected: String
    /// The document may be valid, but is beyond the limit that `expected` states.
    public var isOverLimit = false
  }

  /// The most values in a document. A value takes 2 bytes in a file, and up to 100 in memory.
  public static let valuesMax = 1_000_000
  /// The same for a document that lists a whole vocabulary or dataset.
  public static let tableValuesMax = 4_000_000

  private let bytes: [UInt8]
  private let isStrict: Bool
  private var position = 0
  /// The current string's bytes, with escapes resolved.
  private var unescaped: [UInt8] = []
  /// Deeper nesting is refused: the recursion could overflow the stack.
  private var depthMax: Int { isStrict ? 64 : 128 }

  public static func parse(
    _ bytes: [UInt8], _ dialect: Dialect, valuesMax: Int = JSONParser.valuesMax
  ) throws(Failure) -> JSONValue {
    if let place = placeOfValue(after: valuesMax, in: bytes) {
      throw Failure(place: place, expected: "at most \(valuesMax) values", isOverLimit: true)
    }
    var parser = JSONParser(bytes: bytes, isStrict: dialect == .strict)
    let value = try parser.value(depth: 0)
    guard parser.visible() == nil else { throw parser.expected("the end") }
    return value
  }

  private func expected(_ what: String) -> Failure { Failure(place: position, expected: what) }

  /// Skips white space and returns the next byte without consuming it; nil at the end.
  private mutating func visible() -> UInt8? {
    while position < bytes.count {
      let byte = bytes[position]
      guard byte == 0x20 || (0x09...0x0d).contains(byte) else { return byte }
      if isStrict, byte == 0x0b || byte == 0x0c { return byte }
      position += 1
    }
    return nil
  }

  private mutating func value(depth: Int) throws(Failure) -> JSONValue {
    guard depth < depthMax else {
      throw Failure(place: position, expected: "at most \(depthMax) levels", isOverLimit: true)
    }
    switch visible() {
    case UInt8(ascii: "\""): return .string(try text())
    case UInt8(ascii: "{"): return try object(depth: depth)
    case UInt8(ascii: "["): return try list(depth: depth)
    default: return try literal()
    }
  }

  private mutating func object(depth: Int) throws(Failure) -> JSONValue {
    position += 1
    var members: [JSONMember] = []
    if visible() == UInt8(ascii: "}") {
      position += 1
      return .object(members)
    }
    while true {
      guard visible() == UInt8(ascii: "\"") else { throw expected("a quoted field name") }
      let name = try text()
      guard visible() == UInt8(ascii: ":") else { throw expected("a colon") }
      position += 1
      members.append(JSONMember(name: name, value: try value(depth: depth + 1)))
      if try ends(with: UInt8(ascii: "}"), "a comma or }") { return .object(members) }
    }
  }

  private mutating func list(depth: Int) throws(Failure) -> JSONValue {
    position += 1
    var values: [JSONValue] = []
    if visible() == UInt8(ascii: "]") {
      position += 1
      return .array(values)
    }
    while true {
      values.append(try value(depth: depth + 1))
      if try ends(with: UInt8(ascii: "]"), "a comma or ]") { return .array(values) }
    }
  }

  /// Consumes a comma or the closing bracket `end`, and returns whether it was the bracket.
  private mutating func ends(with end: UInt8, _ what: String) throws(Failure) -> Bool {
    let byte = visible()
    guard byte == end || byte == UInt8(ascii: ",") else { throw expected(what) }
    position += 1
    return byte == end
  }

  private mutating func literal() throws(Failure) -> JSONValue {
    let start = position
    while position < bytes.count, isOfLiteral(bytes[position]) { position += 1 }
    let word = String(decoding: bytes[start..<position], as: UTF8.self)
    if word == "null" { return .null }
    guard let value = isStrict ? strictValue(word) : lenientValue(word) else {
      position = start
      throw expected("a value")
    }
    return value
  }

  /// Parses a string and returns it without its quotes.
  private mutating func text() throws(Failure) -> String {
    position += 1
    var start = position
    unescaped.removeAll(keepingCapacity: true)
    while position < bytes.count {
      switch bytes[position] {
      case UInt8(ascii: "\""):
        let text: String?
        if unescaped.isEmpty {
          text = textInUTF8(bytes, start..<position)
        } else {
          unescaped += bytes[start..<position]
          text = textInUTF8(unescaped, 0..<unescaped.count)
        }
        guard let text else { throw expected("text in UTF-8") }
        position += 1
        return text
      case UInt8(ascii: "\\"):
        unescaped += bytes[start..<position]
        position += 1
        try escape()
        start = position
      case 0..<0x20 where isStrict: throw expected("no bare control characters in a string")
      case 0: throw expected("no NUL in a string")
      default: position += 1
      }
    }
    throw expected("a closing quotation mark")
  }

  private mutating func escape() throws(Failure) {
    guard position < bytes.count else { throw expected("an escape") }
    let byte = bytes[position]
    switch byte {
    case UInt8(ascii: "n"): unescaped.append(0x0a)
    case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): unescaped.append(byte)
    case UInt8(ascii: "t"): unescaped.append(0x09)
    case UInt8(ascii: "r"): unescaped.append(0x0d)
    case UInt8(ascii: "b"): unescaped.append(0x08)
    case UInt8(ascii: "f"): unescaped.append(0x0c)
    case UInt8(ascii: "u"):
      unescaped += try letter().utf8
      return
    default: throw expected("an escape such as \\n")
    }
    position += 1
  }

  /// Decodes an escape such as `u00e9`, or a surrogate pair such as `ud83d\ude00`.
  private mutating func letter() throws(Failure) -> Unicode.Scalar {
    let start = position
    var code = try hexadecimal()
    if (0xd800..<0xdc00).contains(code), position < bytes.count,
      bytes[position] == UInt8(ascii: "\\")
    {
      position += 1
      let low = try hexadecimal()
      code = (0xdc00..<0xe000).contains(low) ? 0x10000 + (code - 0xd800) << 10 + low - 0xdc00 : code
    }
    guard code != 0 || isStrict, let letter = Unicode.Scalar(code) else {
      position = start
      throw expected(code == 0 ? "no NUL in a string" : "a complete surrogate pair")
    }
    return letter
  }

  private mutating func hexadecimal() throws(Failure) -> UInt32 {
    guard position + 5 <= bytes.count, bytes[position] == UInt8(ascii: "u") else {
      throw expected("u and four hexadecimal digits")
    }
    var code: UInt32 = 0
    for place in position + 1...position + 4 {
      guard let digit = Character(Unicode.Scalar(bytes[place])).hexDigitValue else {
        throw expected("u and four hexadecimal digits")
      }
      code = code << 4 | UInt32(digit)
    }
    position += 5
    return code
  }
}

/// Where a document has more than `count` values; nil if it does not. Allocates nothing.
private func placeOfValue(after count: Int, in bytes: [UInt8]) -> Int? {
  guard bytes.count > count else { return nil }
  var values = 1
  var isInText = false
  var hasJustOpened = false
  var place = 0
  while place < bytes.count {
    let byte = bytes[place]
    if isInText {
      if byte == UInt8(ascii: "\\") { place += 1 }
      isInText = byte != UInt8(ascii: "\"")
    } else if byte > 0x20 {
      let isClosing = byte == UInt8(ascii: "]") || byte == UInt8(ascii: "}")
      if byte == UInt8(ascii: ",") || hasJustOpened && !isClosing { values += 1 }
      if values > count { return place }
      hasJustOpened = byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{")
      isInText = byte == UInt8(ascii: "\"")
    }
    place += 1
  }
  return nil
}

private func isOfLiteral(_ byte: UInt8) -> Bool {
  switch byte {
  case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): true
  case UInt8(ascii: "0")...UInt8(ascii: "9"): true
  case UInt8(ascii: "+"), UInt8(ascii: "-"), UInt8(ascii: "."): true
  default: false
  }
}

private func lenientValue(_ word: String) -> JSONValue? {
  switch word {
  case "true", "false", "NaN", "Infinity", "-Infinity": .literal(word)
  default: decimal(word) == nil ? nil : .literal(word)
  }
}

private func strictValue(_ word: String) -> JSONValue? {
  func isDigit(_ byte: UInt8?) -> Bool { (0x30...0x39).contains(byte ?? 0) }
  let digits = word.utf8.dropFirst(word.utf8.first == UInt8(ascii: "-") ? 1 : 0)
  guard isDigit(digits.first) else { return Bool(word).map { .bool($0) } }
  // Swift's own parser would also accept `01` and `1.`.
  if digits.first == UInt8(ascii: "0"), isDigit(digits.dropFirst().first) { return nil }
  if let integer = Int64(word) { return .integer(integer) }
  let fraction = digits.drop { $0 != UInt8(ascii: ".") }
  guard fraction.isEmpty || isDigit(fraction.dropFirst().first) else { return nil }
  return decimal(word).flatMap { $0.isFinite ? .number($0) : nil }
}

/// Rejects letters other than an exponent's `e`, because Swift would accept `inf` and `0x1`.
private func decimal(_ word: String) -> Double? {
  word.utf8.allSatisfy { $0 | 0x20 == UInt8(ascii: "e") || $0 < 0x3a } ? Double(word) : nil
}

/// Decodes UTF-8; nil if the bytes are invalid.
private func textInUTF8(_ bytes: [UInt8], _ range: Range<Int>) -> String? {
  guard let text = try? UTF8Span(validating: bytes.span.extracting(range)) else { return nil }
  return String(copying: text)
}
