/// A JSON document (RFC 8259), with the members of objects in the order of the file.
///
/// Written here rather than taken from Foundation because vocabularies need keys compared by bytes
/// (Swift's strings are equal when canonically equivalent, tokens are not), a bound on depth, and
/// output that is the same byte for byte everywhere.
public enum JSONValue: Hashable, Sendable {
  case null
  case bool(Bool)
  case integer(Int64)
  case number(Double)
  /// A number, `true` or `false` as it is written, from the lenient dialect.
  case literal(String)
  case string(String)
  case array([JSONValue])
  case object([JSONMember])

  /// An object from pairs, in the given order.
  public static func members(_ pairs: [(String, JSONValue)]) -> JSONValue {
    .object(pairs.map { JSONMember(name: $0.0, value: $0.1) })
  }
}

public struct JSONMember: Hashable, Sendable {
  public var name: String
  public var value: JSONValue

  public init(name: String, value: JSONValue) { (self.name, self.value) = (name, value) }
}

extension JSONValue {
  /// Like `member`, but nil also for null.
  public subscript(_ name: String) -> JSONValue? {
    let value = member(name)
    if case .null = value { return nil }
    return value
  }

  /// The last member of that name, as most readers take it; nil when absent or not an object.
  public func member(_ name: String) -> JSONValue? {
    guard case .object(let members) = self else { return nil }
    return members.last { $0.name == name && $0.name.utf8.elementsEqual(name.utf8) }?.value
  }

  /// What the value is, for error messages.
  public var kind: String {
    switch self {
    case .null: "null"
    case .bool(let value): "\(value)"
    case .integer(let value): "\(value)"
    case .number(let value): "\(value)"
    case .literal(let word): word
    case .string(let value): "\"\(value.prefix(60))\""
    case .array(let values): "an array of \(values.count)"
    case .object(let members): "an object of \(members.count)"
    }
  }
}
