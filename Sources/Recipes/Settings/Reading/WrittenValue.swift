import Foundation
import Yams

/// A value as the user writes it, before its setting's type has read it.
struct WrittenValue: Hashable, Codable, Sendable, CustomStringConvertible {
  enum Content: Hashable, Codable, Sendable {
    /// A scalar without quotes, such as a number.
    case plain(String)
    /// A scalar that is a string, whatever it looks like.
    case quoted(String)
    case list([WrittenValue])
    case mapping([Field])
  }

  struct Field: Hashable, Codable, Sendable {
    var name: String
    var value: WrittenValue
  }

  var content: Content
  /// The line of its key in a config file, from 1; 0 if it is not from a file.
  var line = 0

  static func plain(_ text: String) -> Self { Self(content: .plain(text)) }
  static func quoted(_ text: String) -> Self { Self(content: .quoted(text)) }
  static func list(_ items: [Self]) -> Self { Self(content: .list(items)) }

  /// Fields without a value are left out.
  static func mapping(_ fields: [(name: String, value: Self?)]) -> Self {
    let present = fields.compactMap { name, value in value.map { Field(name: name, value: $0) } }
    return Self(content: .mapping(present))
  }

  var text: String? {
    switch content {
    case .plain(let text), .quoted(let text): text
    case .list, .mapping: nil
    }
  }

  var items: [WrittenValue]? {
    if case .list(let items) = content { items } else { nil }
  }

  /// Null stands for an empty mapping.
  var fields: [Field]? {
    if case .mapping(let fields) = content { return fields }
    return isNull ? [] : nil
  }

  /// The value as YAML, on one line.
  var description: String {
    switch content {
    case .plain(let text): return text
    case .quoted(let text): return Self.quoting(text)
    case .list(let items): return "[" + items.map(\.description).joined(separator: ", ") + "]"
    case .mapping(let fields):
      let lines = fields.map { field in
        let isWord = field.name.wholeMatch(of: /[a-z_]+/) != nil
        return "\(isWord ? field.name : Self.quoting(field.name)): \(field.value)"
      }
      return "{" + lines.joined(separator: ", ") + "}"
    }
  }

  /// A copy in which absolute paths have lost their folders.
  var withoutFolders: WrittenValue {
    switch content {
    case .quoted(let text) where text.hasPrefix("/"): .quoted(URL(filePath: text).lastPathComponent)
    case .plain, .quoted: self
    case .list(let items): .list(items.map(\.withoutFolders))
    case .mapping(let fields): .mapping(fields.map { ($0.name, $0.value.withoutFolders) })
    }
  }

  /// A JSON string is also valid YAML.
  private static func quoting(_ text: String) -> String {
    let encoder = JSONEncoder()
    encoder.outputFormatting = .withoutEscapingSlashes
    let json = (try? encoder.encode(text)).map { String(decoding: $0, as: UTF8.self) } ?? "\"\""
    // JSON has these as they are, but YAML forbids them or takes them for line breaks.
    return json.unicodeScalars.map { scalar in
      switch scalar.value {
      case 0x7F...0x9F, 0x2028, 0x2029, 0xFFFE, 0xFFFF: String(format: "\\u%04X", scalar.value)
      default: String(scalar)
      }
    }.joined()
  }
}

// MARK: - YAML

extension WrittenValue {
  /// Parses a YAML document. One without content is an empty mapping.
  ///
  /// - Parameter file: its name in errors.
  init(yaml text: String, file: String) throws(SettingsError) {
    try YAMLLimits.check(text, file: file)
    let root: Node?
    do {
      // Only its setting decides whether `007` is a number or a text.
      root = try Yams.compose(yaml: text, .basic)
    } catch {
      throw SettingsError(problems: syntaxProblems(error, file: file))
    }
    self = root.map { WrittenValue($0, line: 1) } ?? .mapping([])
  }

  private init(_ node: Node, line: Int) {
    self.line = line
    switch node {
    case .scalar(let scalar):
      let isPlain = scalar.style == .plain && scalar.tag != Tag(.str)
      content = isPlain ? .plain(scalar.string) : .quoted(scalar.string)
    case .sequence(let items):
      content = .list(items.map { WrittenValue($0, line: $0.mark?.line ?? line) })
    case .mapping(let mapping):
      content = .mapping(
        mapping.map { key, value in
          Field(
            name: key.scalar?.string ?? "?",
            value: WrittenValue(value, line: key.mark?.line ?? line))
        })
    case .alias(let alias): content = .plain("*" + alias.anchor.rawValue)
    }
  }

  /// The value as an object of `JSONSerialization`, with YAML's rules for plain scalars.
  var jsonObject: Any {
    switch content {
    case .quoted(let text): return text
    case .list(let items): return items.map(\.jsonObject)
    case .mapping(let fields):
      return Dictionary(fields.map { ($0.name, $0.value.jsonObject) }, uniquingKeysWith: { $1 })
    case .plain(let text):
      let node = Node(text, .implicit, .plain)
      if node.null != nil { return NSNull() }
      if let flag = node.bool { return flag }
      // As an integer, a long sexagesimal number would overflow.
      if !text.contains(":"), let integer = node.int { return integer }
      return node.float.map { $0 as Any } ?? text
    }
  }
}

// MARK: - Scalars

extension WrittenValue {
  /// Whether it is `null`, `~` or nothing at all, without quotes.
  var isNull: Bool {
    guard case .plain(let text) = content else { return false }
    return Node(text, .implicit, .plain).null != nil
  }
}

// A flag has no quotes, so these read a text whether or not it had any.

extension Bool {
  /// Any of YAML's Booleans, such as `True`, `FALSE` or `no`.
  init?(yaml text: String) {
    guard let value = Node(text, .implicit, .plain).bool else { return nil }
    self = value
  }
}

extension Double {
  /// Any of YAML's decimal numbers, such as `2e-5` or `10_000`. No setting takes infinity, and
  /// `1:30` is more likely a mistake than 90.
  init?(yaml text: String) {
    guard text.allSatisfy({ "0123456789+-._eE".contains($0) }),
      let value = Node(text, .implicit, .plain).float
    else { return nil }
    self = value
  }
}

extension FixedWidthInteger {
  /// A decimal number without a fraction, such as `3`, `3.0` or `1e4`. `010` is ten, not octal.
  init?(yaml text: String) {
    // Larger numbers may have been rounded.
    let number = Double(yaml: text).flatMap { abs($0) < 0x1p53 ? $0 : nil }
    guard let value = Self(text) ?? number.flatMap({ Self(exactly: $0) }) else { return nil }
    self = value
  }
}

private func syntaxProblems(_ error: any Error, file: String) -> [SettingsProblem] {
  func syntax(_ problem: String, line: Int = 0) -> [SettingsProblem] {
    [SettingsProblem(file: file, line: line, kind: .syntax(problem))]
  }
  guard let error = error as? YamlError else { return syntax("\(error)") }
  switch error {
  case .scanner(_, let problem, let mark, _), .parser(_, let problem, let mark, _),
    .composer(_, let problem, let mark, _):
    return syntax(problem, line: mark.line)
  case .duplicatedKeysInMapping(let duplicates, let context):
    return Set(duplicates).sorted().prefix(ProblemLog.problemsMax).map {
      SettingsProblem(file: file, line: context.mark.line, key: $0, kind: .duplicateKey)
    }
  // The error's own description quotes the line, which may contain a secret.
  case .reader(let problem, let offset, _, let yaml):
    let before = yaml.prefix(max(offset ?? 0, 0))
    return syntax(problem, line: before.count(where: \.isNewline) + 1)
  case .no, .memory, .writer, .emitter, .representer, .dataCouldNotBeDecoded:
    return syntax("\(error)")
  }
}
