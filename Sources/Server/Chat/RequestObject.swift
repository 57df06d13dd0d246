import ComdBasics

/// A JSON object of a request. It records which members are read, so that none is ignored.
///
/// A member whose value is null counts as absent. All methods throw a `ChatProblem` that begins
/// with the member's path, such as `messages[0].content`.
struct RequestObject {
  private let path: String
  private var unread: [String: JSONValue] = [:]

  /// More members than any valid object has.
  private static let membersMax = 200

  /// Reads an object with `body`, and rejects it if a member remains unread.
  ///
  /// - Parameter path: empty for the request's body.
  static func read<Value>(
    _ value: JSONValue, at path: String, _ body: (inout RequestObject) throws -> Value
  ) throws -> Value {
    let place = path.isEmpty ? "the body" : path
    guard case .object(let members) = value, members.count <= membersMax else {
      throw ChatProblem(
        "\(place): expected an object of at most \(membersMax) members, got \(value.kind)")
    }
    var object = RequestObject(path: path)
    for member in members where member.value != .null {
      guard object.unread.updateValue(member.value, forKey: member.name) == nil else {
        throw object.problem(member.name, "occurs more than once; keep one")
      }
    }
    let result = try body(&object)
    if let name = object.unread.keys.min() { throw object.problem(name, unsupported) }
    return result
  }

  private static let unsupported = "not supported by this server; remove it from the request"

  func path(of name: String) -> String {
    (path.isEmpty ? "" : path + ".") + String(name.unicodeScalars.prefix(100))
  }

  func problem(_ name: String, _ reason: String) -> ChatProblem {
    ChatProblem("\(path(of: name)): \(reason)")
  }

  mutating func value(_ name: String) -> JSONValue? { unread.removeValue(forKey: name) }

  /// - Parameter convert: returns nil for a value that is not the expected one.
  mutating func value<Value>(
    _ name: String, expected: String, _ convert: (JSONValue) throws -> Value?
  ) throws -> Value? {
    guard let value = value(name) else { return nil }
    guard let converted = try convert(value) else {
      throw problem(name, "must be \(expected), got \(value.kind)")
    }
    return converted
  }

  func required<Value>(_ name: String, _ value: Value?) throws -> Value {
    guard let value else { throw ChatProblem("\(path(of: name)) is missing") }
    return value
  }

  mutating func string(_ name: String) throws -> String? {
    try value(name, expected: "a string") { if case .string(let text) = $0 { text } else { nil } }
  }

  mutating func requiredString(_ name: String) throws -> String {
    let text = try string(name)
    return try required(name, text)
  }

  mutating func bool(_ name: String) throws -> Bool? {
    try value(name, expected: "true or false") {
      if case .bool(let flag) = $0 { flag } else { nil }
    }
  }

  mutating func integer(_ name: String, in range: ClosedRange<Int>) throws -> Int? {
    let bounds =
      range.upperBound < .max
      ? " between \(range.lowerBound) and \(range.upperBound)"
      : range.lowerBound > .min ? " of at least \(range.lowerBound)" : " of 64 bits"
    return try value(name, expected: "an integer" + bounds) { value in
      value.integerValue.flatMap { range.contains($0) ? $0 : nil }
    }
  }

  mutating func number(_ name: String, in range: ClosedRange<Double>) throws -> Double? {
    try value(name, expected: "between \(range.lowerBound) and \(range.upperBound)") { value in
      value.real.flatMap { range.contains($0) ? $0 : nil }
    }
  }

  mutating func object<Value>(
    _ name: String, _ body: (inout RequestObject) throws -> Value
  ) throws -> Value? {
    guard let value = value(name) else { return nil }
    return try Self.read(value, at: path(of: name), body)
  }

  /// Accepts the member of an unsupported feature only with values that do not request it.
  mutating func accept(_ name: String, only allowed: JSONValue...) throws {
    guard let value = value(name) else { return }
    if allowed.contains(value) || value.real.map({ allowed.contains(.number($0)) }) == true {
      return
    }
    throw problem(name, "\(value.kind) is \(Self.unsupported)")
  }
}
