import ChatTemplates
import Locations
import Yams

/// Collects problems while a file is read, so that all of them are reported at once.
final class ProblemLog {
  let file: String
  private(set) var problems: [SettingsProblem] = []

  init(file: String) { self.file = file }

  func note(_ problem: SettingsProblem) { problems.append(problem) }

  func note(_ kind: SettingsProblem.Kind, line: Int, key: String) {
    note(SettingsProblem(file: file, line: line, key: key, kind: kind))
  }
}

/// Reads the keys of one YAML mapping.
///
/// Looking up a key marks it as known, and `close` reports all other keys, so no separate list of
/// known keys is needed.
final class Section {
  struct Entry {
    var line: Int
    var node: Node
  }

  /// The path of this mapping, like `models.teacher`; empty for the whole file.
  let path: String
  let line: Int
  let log: ProblemLog
  private(set) var asked: [String] = []
  private let entries: [(key: String, entry: Entry)]
  /// Replaces a mapping that is absent or invalid, so its own missing keys are not reported.
  private let isStandIn: Bool

  init(_ mapping: Node.Mapping, path: String, line: Int, log: ProblemLog, isStandIn: Bool = false) {
    self.path = path
    self.line = line
    self.log = log
    self.isStandIn = isStandIn
    entries = mapping.map { key, value in
      (key.scalar?.string ?? "?", Entry(line: key.mark?.line ?? line, node: value))
    }
  }

  func path(to key: String) -> String { path.isEmpty ? key : path + "." + key }

  /// The value of a key, if present. Marks the key as known.
  func entry(_ key: String) -> Entry? {
    if !asked.contains(key) { asked.append(key) }
    return entries.first { $0.key == key }?.entry
  }

  /// The value of an optional scalar; nil when it is absent or invalid. Invalid values are
  /// reported.
  func value<Value>(_ key: String, _ parser: ValueParser<Value>) -> Value? {
    guard let entry = entry(key) else { return nil }
    return read(entry.node, parser, line: entry.line, key: path(to: key))
  }

  /// Reads a scalar into `place`, which keeps its default when the key is absent or invalid.
  func take<Value>(_ key: String, _ parser: ValueParser<Value>, into place: inout Value) {
    if let value = value(key, parser) { place = value }
  }

  /// Like `value`, but also reports an absent key.
  func required<Value>(_ key: String, _ parser: ValueParser<Value>) -> Value? {
    if entry(key) == nil { noteMissing(key, allowed: parser.allowed) }
    return value(key, parser)
  }

  /// Reads the mapping under a key; an empty one is used when it is absent or not a mapping.
  func section<Value>(
    _ key: String, required: Bool = false, _ reading: (Section) -> Value
  ) -> Value {
    guard let entry = entry(key) else {
      if required { noteMissing(key, allowed: Self.allowed) }
      return reading(standIn(path: path(to: key), line: line))
    }
    return section(entry.node, path: path(to: key), line: entry.line, reading)
  }

  /// Reads each mapping of the list under a key; an absent list is an empty one.
  func list<Value>(_ key: String, _ reading: (Section) -> Value) -> [Value] {
    guard let entry = entry(key), !entry.node.isEmptyScalar else { return [] }
    guard let items = entry.node.sequence else {
      note(.badValue(given: entry.node.shortText, allowed: "a list of mappings"), key)
      return []
    }
    return items.enumerated().map { index, item in
      let line = item.mark?.line ?? entry.line
      return section(item, path: path(to: key) + "[\(index)]", line: line, reading)
    }
  }

  /// Reads the list of exactly `count` scalars under a key; nil when absent or invalid.
  func values<Value>(_ key: String, count: Int, _ parser: ValueParser<Value>) -> [Value]? {
    guard let entry = entry(key) else { return nil }
    let allowed = "a list of \(count), each \(parser.allowed)"
    guard let items = entry.node.sequence, items.count == count else {
      note(.badValue(given: entry.node.shortText, allowed: allowed), key)
      return nil
    }
    let values = items.enumerated().compactMap { index, item in
      read(item, parser, line: item.mark?.line ?? entry.line, key: path(to: key) + "[\(index)]")
    }
    return values.count == count ? values : nil
  }

  /// Reads the list of strings under a key; empty when it is absent or invalid.
  func texts(_ key: String) -> [String] {
    guard let entry = entry(key), !entry.node.isEmptyScalar else { return [] }
    guard let items = entry.node.sequence else {
      note(.badValue(given: entry.node.shortText, allowed: "a list of strings"), key)
      return []
    }
    return items.enumerated().compactMap { index, item in
      read(item, .text, line: item.mark?.line ?? entry.line, key: path(to: key) + "[\(index)]")
    }
  }

  /// Reads the list of words under a key, at least one; nil when absent or invalid.
  func words(_ key: String, of allowed: [String]) -> [String]? {
    guard let entry = entry(key) else { return nil }
    guard let items = entry.node.sequence, !items.isEmpty else {
      let words = "a list of one or more of: " + allowed.joined(separator: ", ")
      note(.badValue(given: entry.node.shortText, allowed: words), key)
      return nil
    }
    let words = items.enumerated().compactMap { index, item -> String? in
      if let word = item.scalar?.string, allowed.contains(word) { return word }
      let kind = SettingsProblem.Kind.unknownWord(
        given: item.shortText, nearest: nearest(to: item.shortText, among: allowed),
        allowed: allowed)
      log.note(kind, line: item.mark?.line ?? entry.line, key: path(to: key) + "[\(index)]")
      return nil
    }
    return words.count == items.count ? words : nil
  }

  /// Reports a problem at the line of its key, or of the section when the key is absent.
  func note(_ kind: SettingsProblem.Kind, _ key: String) {
    log.note(kind, line: entries.first { $0.key == key }?.entry.line ?? line, key: path(to: key))
  }

  /// Reports unknown keys.
  func close() {
    for (key, entry) in entries where !asked.contains(key) {
      let kind = SettingsProblem.Kind.unknownKey(
        nearest: nearest(to: key, among: asked), allowed: asked)
      // Without a space after the colon, the value, perhaps a secret, is part of the key.
      let name = String(key.prefix { $0 != ":" })
      log.note(kind, line: entry.line, key: path(to: name == key ? key : name + ":…"))
    }
  }

  private static let allowed = "a mapping of keys to values"

  private func noteMissing(_ key: String, allowed: String) {
    if !isStandIn { note(.missing(allowed: allowed), key) }
  }

  private func standIn(path: String, line: Int) -> Section {
    Section([:], path: path, line: line, log: log, isStandIn: true)
  }

  private func section<Value>(
    _ node: Node, path: String, line: Int, _ reading: (Section) -> Value
  ) -> Value {
    guard let mapping = node.isEmptyScalar ? [:] : node.mapping else {
      let kind = SettingsProblem.Kind.badValue(given: node.shortText, allowed: Self.allowed)
      log.note(kind, line: line, key: path)
      return reading(standIn(path: path, line: line))
    }
    let section = Section(mapping, path: path, line: line, log: log)
    let value = reading(section)
    section.close()
    return value
  }

  private func read<Value>(_ node: Node, _ parser: ValueParser<Value>, line: Int, key: String)
    -> Value?
  {
    if let text = node.scalar?.string, let value = parser.read(text) { return value }
    let given = node.scalar.flatMap { parser.redacted?($0.string) } ?? node.shortText
    log.note(.badValue(given: given, allowed: parser.allowed), line: line, key: key)
    return nil
  }
}

extension Node {
  /// A key without a value.
  var isEmptyScalar: Bool { scalar.map { $0.string.isEmpty && $0.style == .plain } ?? false }

  /// The node's content, shortened for a message.
  var shortText: String {
    switch self {
    case .scalar(let scalar):
      let text = RedactedCommand(String(scalar.string.prefix(4_096))).description
      return text.count > 60 ? text.prefix(60) + "…" : text
    case .mapping: return "a mapping"
    case .sequence: return "a list"
    case .alias(let alias): return "*" + alias.anchor.rawValue
    }
  }
}
