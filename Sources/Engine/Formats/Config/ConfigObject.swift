import ComdBasics

/// Keys of a configuration file with their values, in the order in which they are written.
typealias ConfigMembers = [(String, JSONValue)]

/// An object of a configuration file, read key by key with defaults and limits.
struct ConfigObject {
  let file: String
  /// Names of the enclosing objects, each followed by a dot; empty at the top.
  let prefix: String
  let members: [JSONMember]

  init(file: String, prefix: String = "", json: JSONValue) throws(FormatError) {
    self.file = file
    self.prefix = prefix
    guard case .object(let members) = json else {
      throw FormatError(
        file: file, subject: prefix.isEmpty ? "document" : "key \(prefix.dropLast())",
        problem: .malformed(found: json.kind), expected: "an object",
        remedy: "use the file as saved by transformers")
    }
    self.members = members
  }

  init(bytes: [UInt8], name: String) throws(FormatError) {
    try self.init(file: name, json: parseJSON(bytes, file: name))
  }

  init(path: String) throws(FormatError) {
    try self.init(bytes: readFile(path, bytesMax: 16 << 20), name: path)
  }

  func failure(
    _ key: String, _ problem: FormatError.Problem, expected: String,
    remedy: String = "correct the key, or use a model that this version supports"
  ) -> FormatError {
    FormatError(
      file: file, subject: "key \(prefix)\(key)", problem: problem, expected: expected,
      remedy: remedy)
  }

  /// The value; nil when it is absent or null.
  func value(_ key: String) -> JSONValue? { JSONValue.object(members)[key] }

  /// Whether the key is null, as opposed to absent.
  func isNull(_ key: String) -> Bool { JSONValue.object(members).member(key) == .null }

  func object(_ key: String) throws(FormatError) -> ConfigObject? {
    guard let value = value(key) else { return nil }
    return try ConfigObject(file: file, prefix: prefix + key + ".", json: value)
  }

  /// The object of that name; if there is none, an empty one, so that every key has its default.
  func objectOrEmpty(_ key: String) throws(FormatError) -> ConfigObject {
    try ConfigObject(file: file, prefix: prefix + key + ".", json: value(key) ?? .object([]))
  }

  /// An integer within `allowed`; by default a size: 1…2³⁰.
  func integer(
    _ key: String, default fallback: Int?, in allowed: ClosedRange<Int> = 1...1 << 30
  ) throws(FormatError) -> Int {
    let expected = "an integer from \(allowed.lowerBound) to \(allowed.upperBound)"
    guard let value = value(key) else {
      guard let fallback, allowed.contains(fallback) else {
        throw failure(key, .missing, expected: expected)
      }
      return fallback
    }
    guard let number = value.integerValue, allowed.contains(number) else {
      throw failure(key, .malformed(found: value.kind), expected: expected)
    }
    return number
  }

  func integers(
    _ key: String, default fallback: [Int], in allowed: ClosedRange<Int>, count: ClosedRange<Int>
  ) throws(FormatError) -> [Int] {
    let given = value(key) ?? .integers(fallback)
    if case .array(let values) = given, count.contains(values.count) {
      let numbers = values.compactMap(\.integerValue).filter(allowed.contains)
      if numbers.count == values.count { return numbers }
    }
    throw failure(
      key, .malformed(found: given.kind),
      expected: "a list of \(count.lowerBound) to \(count.upperBound) integers from "
        + "\(allowed.lowerBound) to \(allowed.upperBound)")
  }

  /// Rejects any other value of a key that would change the results. It may be absent.
  func require(_ key: String, _ supported: JSONValue) throws(FormatError) {
    guard let value = value(key), value != supported else { return }
    throw failure(key, .unsupported(found: value.kind), expected: supported.kind)
  }

  func number(
    _ key: String, default fallback: Double, in allowed: ClosedRange<Double>
  ) throws(FormatError) -> Double {
    guard let value = value(key) else { return fallback }
    guard let number = value.real, allowed.contains(number) else {
      throw failure(
        key, .malformed(found: value.kind),
        expected: "a number from \(allowed.lowerBound) to \(allowed.upperBound)")
    }
    return number
  }

  func bool(_ key: String, default fallback: Bool) throws(FormatError) -> Bool {
    guard let value = value(key) else { return fallback }
    guard case .bool(let bool) = value else {
      throw failure(key, .malformed(found: value.kind), expected: "true or false")
    }
    return bool
  }

  func string(_ key: String) throws(FormatError) -> String? {
    guard let value = value(key) else { return nil }
    guard case .string(let string) = value else {
      throw failure(key, .malformed(found: value.kind), expected: "a string")
    }
    return string
  }

  /// One of a set of words; `fallback` when absent.
  func word<Word: RawRepresentable<String>>(
    _ key: String, default fallback: Word, _ expected: String
  ) throws(FormatError) -> Word {
    guard let string = try string(key) else { return fallback }
    guard let word = Word(rawValue: string) else {
      throw failure(key, .unsupported(found: "\"\(string)\""), expected: expected)
    }
    return word
  }

  /// The one of `known` that `model_type` names; `fallback` when absent.
  func modelType<Member>(
    among known: [Member], _ name: (Member) -> String, default fallback: Member
  ) throws(FormatError) -> Member {
    guard let type = try string("model_type") else { return fallback }
    guard let member = known.first(where: { name($0) == type }) else {
      throw failure(
        "model_type", .unsupported(found: "\"\(type)\""),
        expected: known.map(name).joined(separator: ", "))
    }
    return member
  }

  /// A token id, nil when absent or null.
  func token(_ key: String) throws(FormatError) -> Int32? {
    guard value(key) != nil else { return nil }
    return Int32(try integer(key, default: nil, in: 0...Int(Int32.max)))
  }

  /// One token id or a list of them.
  func tokens(_ key: String) throws(FormatError) -> [Int32]? {
    guard case .array(let values) = value(key) else { return try token(key).map { [$0] } }
    var tokens: [Int32] = []
    for value in values {
      guard let number = value.integerValue, let token = Int32(exactly: number), token >= 0 else {
        throw failure(key, .malformed(found: value.kind), expected: "token ids")
      }
      tokens.append(token)
    }
    return tokens
  }
}

extension JSONValue {
  static func int(_ value: some BinaryInteger) -> JSONValue { .integer(Int64(value)) }
  static func integers(_ values: [Int]) -> JSONValue { .array(values.map(int)) }
  static func numbers(_ values: [Double]) -> JSONValue { .array(values.map(number)) }
  static func token(_ id: Int32?) -> JSONValue { id.map(int) ?? .null }
}

extension JSONValue? {
  /// What was found under a key, for error messages.
  var kind: String { self?.kind ?? "nothing" }
}

/// Reads a JSON document strictly: one value, UTF-8, nothing after it.
/// - Throws: `FormatError` with line and column.
func parseJSON(_ bytes: [UInt8], file: String) throws(FormatError) -> JSONValue {
  do {
    return try JSONParser.parse(bytes, .strict, valuesMax: JSONParser.tableValuesMax)
  } catch {
    let before = bytes.prefix(error.place)
    let line = 1 + before.count { $0 == 0x0a }
    let column = before.count - (before.lastIndex(of: 0x0a) ?? -1)
    let found = bytes.dropFirst(error.place).first.map { "byte 0x\(String($0, radix: 16))" }
    throw FormatError(
      file: file, subject: "JSON at line \(line), column \(column)",
      problem: .malformed(found: found ?? "end of file"), expected: error.expected,
      remedy: "the file is corrupt or not JSON: download or save it again")
  }
}
