/// A JSON document (RFC 8259) that preserves the order of object members.
///
/// Used instead of Foundation's because vocabularies need keys compared bytewise (Swift compares
/// strings by canonical equivalence, which would merge distinct tokens), a depth limit, and output
/// that is byte-identical on every platform.
public enum JSONValue: Hashable, Sendable {
  case null
  case bool(Bool)
  case integer(Int64)
  case number(Double)
  /// A verbatim number, `true` or `false`, from the lenient dialect.
  case literal(String)
  case string(String)
  case array([JSONValue])
  case object([JSONMember])

  /// An object from pairs, in the given order.
  public static func members(_ pairs: [(String, JSONValue)]) -> JSONValue {
    .object(pairs.map { JSONMember(name: $0.0, value: $0.1) })
  }
}

extension JSONValue: ExpressibleByDictionaryLiteral, ExpressibleByStringLiteral {
  public init(dictionaryLiteral pairs: (String, JSONValue)...) { self = .members(pairs) }
  public init(stringLiteral text: String) { self = .string(text) }
}

public struct JSONMember: Hashable, Sendable {
  public var name: String
  public var value: JSONValue

  public init(name: String, value: JSONValue) {
    self.name = name
    self.value = value
  }
}

extension JSONValue {
  /// Like `member`, but also returns nil for null.
  public subscript(_ name: String) -> JSONValue? {
    let value = member(name)
    if case .null = value { return nil }
    return value
  }

  /// The last member with this name, as in most parsers; nil if absent or this is not an object.
  public func member(_ name: String) -> JSONValue? {
    guard case .object(let members) = self else { return nil }
    let length = name.utf8.count
    return members.last { $0.name.utf8.count == length && $0.name.utf8.elementsEqual(name.utf8) }?
      .value
  }

  /// An integer, also when written like `4.0`.
  public var integerValue: Int? {
    switch self {
    case .integer(let value): Int(value)
    case .number(let value): Int(exactly: value)
    case .null, .bool, .literal, .string, .array, .object: nil
    }
  }

  /// Any number of the strict dialect.
  public var real: Double? {
    switch self {
    case .integer(let value): Double(value)
    case .number(let value): value
    case .null, .bool, .literal, .string, .array, .object: nil
    }
  }

  /// A description of the value's type, for error messages.
  public var kind: String {
    switch self {
    case .null: "null"
    case .bool(let value): "\(value)"
    case .integer(let value): "\(value)"
    case .number(let value): "\(value)"
    case .literal(let word): word
    case .string(let value): "\"\(String(value.unicodeScalars.prefix(60)))\""
    case .array(let values): "an array of \(values.count)"
    case .object(let members): "an object of \(members.count)"
    }
  }
}
