/// The part of Jinja that chat templates use, set up as in `transformers`: with `trim_blocks`,
/// `lstrip_blocks`, loop controls and `raise_exception`.
///
/// An unknown filter, test or method is an error only when it is evaluated, so templates may use
/// any in their tool-calling code. Templates are untrusted: size and nesting are limited, and work
/// is limited by the bytes that it reads and writes.
public struct JinjaTemplate {
  private let statements: [Statement]

  /// - Throws: `JinjaError`.
  public init(_ source: String) throws {
    guard source.utf8.count <= 1 << 18 else { throw JinjaError("the template exceeds 256 KiB") }
    try source.checkMarks()
    var lexer = Lexer(source)
    statements = try Parser(lexer.read()).template()
  }

  /// - Throws: `JinjaError`, also for what the template raises itself.
  public func render(_ variables: [String: JinjaValue]) throws -> String {
    let text = try Interpreter(variables).text(of: statements)
    try text.checkMarks()
    return text
  }
}

public struct JinjaError: Error, CustomStringConvertible {
  var reason: String
  var line: Int?

  init(_ reason: String, line: Int? = nil) {
    self.reason = reason
    self.line = line
  }

  public var description: String {
    (line.map { "line \($0): " } ?? "") + String(Substring(reason.unicodeScalars.prefix(300)))
  }
}

/// A Python-like value; there are no floats.
public enum JinjaValue: Hashable, Sendable {
  case undefined, null
  case bool(Bool)
  case integer(Int)
  case string(String)
  case list([JinjaValue])
  /// Loops iterate over its keys in sorted order.
  case mapping([String: JinjaValue])
  /// An index into the interpreter's namespaces, which all copies share.
  case namespace(Int)
}

extension JinjaValue {
  var isTrue: Bool {
    ![.undefined, .null, .bool(false), .integer(0), .string(""), .list([]), .mapping([:])].contains(
      self)
  }

  /// The approximate size in bytes when printed.
  var size: Int {
    switch self {
    case .string(let text): 1 + text.utf8.count
    case .list(let values): values.reduce(16) { $0 + $1.size }
    case .mapping(let members): members.reduce(16) { $0 + $1.key.utf8.count + $1.value.size }
    case .undefined, .null, .bool, .integer, .namespace: 8
    }
  }

  func text() throws -> String {
    switch self {
    case .undefined: ""
    case .null: "None"
    case .bool(let value): value ? "True" : "False"
    case .integer(let value): "\(value)"
    case .string(let text): text
    case .list, .mapping, .namespace: throw JinjaError("a list or mapping is used as a string")
    }
  }

  func number() throws -> Int {
    guard case .integer(let value) = self else { throw JinjaError("expected an integer") }
    return value
  }

  func elements() throws -> [JinjaValue] {
    switch self {
    case .undefined: []
    case .list(let values): values
    case .string(let text): text.unicodeScalars.map { .string(String($0)) }
    case .mapping(let members): members.keys.sorted { $0.precedes($1) }.map(JinjaValue.string)
    case .null, .bool, .integer, .namespace: throw JinjaError("expected a list")
    }
  }
}
