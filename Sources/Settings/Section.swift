import ComdChatTemplates
import ComdLocations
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
  /// A value, with the line and the key path at which its problems are reported.
  struct Entry {
    var node: Node
    var line: Int
    var path: String
  }

  /// The path of this mapping, like `models.teacher`; empty for the whole file.
  private let path: String
  private let line: Int
  let log: ProblemLog
  /// The keys that have been looked up, in that order.
  private var knownKeys: [String] = []
  /// The keys that have not been reported as removed or ignored.
  private var entries: [(key: String, line: Int, node: Node)]
  /// Replaces a mapping that is absent or invalid, so its own missing keys are not reported.
  private let isStandIn: Bool

  init(_ mapping: Node.Mapping, path: String, line: Int, log: ProblemLog, isStandIn: Bool = false) {
    self.path = path
    self.line = line
    self.log = log
    self.isStandIn = isStandIn
    entries = mapping.map { key, value in
      (key: key.scalar?.string ?? "?", line: key.mark?.line ?? line, node: value)
    }
  }

  private func path(to key: String) -> String { path.isEmpty ? key : path + "." + key }

  /// The value of a key, if present. Marks the key as known.
  func entry(_ key: String) -> Entry? {
    if !knownKeys.contains(key) { knownKeys.append(key) }
    return entries.first { $0.key == key }.map {
      Entry(node: $0.node, line: $0.line, path: path(to: key))
    }
  }

  /// The text of a scalar as it is written; nil for anything else. Marks the key as known.
  func written(_ key: String) -> String? { entry(key)?.node.scalar?.string }

  /// The value of an optional scalar; nil when it is absent or invalid. Invalid values are
  /// reported.
  func value<Value>(_ key: String, _ parser: ValueParser<Value>) -> Value? {
    entry(key).flatMap { read($0, parser) }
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
    return section(entry, reading)
  }

  /// Reads each mapping of the list under a key; an absent list is an empty one.
  func list<Value>(_ key: String, _ reading: (Section) -> Value) -> [Value] {
    if entry(key)?.node.isEmptyScalar == true { return [] }
    return items(key, allowed: "a list of mappings")?.map { section($0, reading) } ?? []
  }

  /// Reads the list of exactly `count` scalars under a key; nil when absent or invalid.
  func values<Value>(_ key: String, count: Int, _ parser: ValueParser<Value>) -> [Value]? {
    let allowed = "a list of \(count), each \(parser.allowed)"
    let values = items(key, count: count...count, allowed: allowed)?.compactMap { read($0, parser) }
    return values?.count == count ? values : nil
  }

  /// Reads the list of strings under a key; empty when it is absent or invalid.
  func texts(_ key: String) -> [String] {
    if entry(key)?.node.isEmptyScalar == true { return [] }
    return items(key, allowed: "a list of strings")?.compactMap { read($0, .text) } ?? []
  }

  /// Reads the list of words under a key, at least one; nil when absent or invalid.
  func words(_ key: String, of allowed: [String]) -> [String]? {
    let expected = "a list of one or more of: " + allowed.joined(separator: ", ")
    guard let items = items(key, count: 1...Int.max, allowed: expected) else { return nil }
    let words = items.compactMap { item -> String? in
      if let word = item.node.scalar?.string, allowed.contains(word) { return word }
      let given = item.node.shortText
      let kind = SettingsProblem.Kind.unknownWord(
        given: given, nearest: nearest(to: given, among: allowed), allowed: allowed)
      log.note(kind, line: item.line, key: item.path)
      return nil
    }
    return words.count == items.count ? words : nil
  }

  /// Reports a problem at the line of its key, or of the section when the key is absent.
  func note(_ kind: SettingsProblem.Kind, _ key: String) {
    log.note(kind, line: entries.first { $0.key == key }?.line ?? line, key: path(to: key))
  }

  /// Reports a key of an earlier version, if it is present. It is not offered as an allowed key.
  func refuseRemoved(_ key: String, advice: String) {
    guard let line = removeEntry(key) else { return }
    log.note(.removedKey(advice: advice), line: line, key: path(to: key))
  }

  /// - Returns: the key's line; nil if it is absent.
  private func removeEntry(_ key: String) -> Int? {
    entries.firstIndex { $0.key == key }.map { entries.remove(at: $0).line }
  }

  /// Reports unknown keys.
  func close() {
    for (key, line, _) in entries where !knownKeys.contains(key) {
      let kind = SettingsProblem.Kind.unknownKey(
        nearest: nearest(to: key, among: knownKeys), allowed: knownKeys)
      // Without a space after the colon, the value, perhaps a secret, is part of the key.
      let name = String(key.prefix { $0 != ":" })
      log.note(kind, line: line, key: path(to: name == key ? key : name + ":…"))
    }
  }

  private static let allowed = "a mapping of keys to values"

  private func noteMissing(_ key: String, allowed: String) {
    if !isStandIn { note(.missing(allowed: allowed), key) }
  }

  private func standIn(path: String, line: Int) -> Section {
    Section([:], path: path, line: line, log: log, isStandIn: true)
  }

  private func section<Value>(_ entry: Entry, _ reading: (Section) -> Value) -> Value {
    guard let mapping = entry.node.isEmptyScalar ? [:] : entry.node.mapping else {
      refuse(entry, allowed: Self.allowed)
      return reading(standIn(path: entry.path, line: entry.line))
    }
    let section = Section(mapping, path: entry.path, line: entry.line, log: log)
    let value = reading(section)
    section.close()
    return value
  }

  /// The items of the list under a key; nil when it is absent or invalid.
  private func items(_ key: String, count: ClosedRange<Int> = 0...Int.max, allowed: String)
    -> [Entry]?
  {
    guard let entry = entry(key) else { return nil }
    guard let items = entry.node.sequence, count.contains(items.count) else {
      refuse(entry, allowed: allowed)
      return nil
    }
    return items.enumerated().map { index, item in
      Entry(node: item, line: item.mark?.line ?? entry.line, path: entry.path + "[\(index)]")
    }
  }

  private func read<Value>(_ entry: Entry, _ parser: ValueParser<Value>) -> Value? {
    let text = entry.node.scalar?.string
    if let value = text.flatMap(parser.read) { return value }
    refuse(entry, shownAs: text.flatMap { parser.redacted?($0) }, allowed: parser.allowed)
    return nil
  }

  /// Reports an invalid value.
  func refuse(_ entry: Entry, shownAs shown: String? = nil, allowed: String) {
    let given = shown ?? entry.node.shortText
    log.note(.badValue(given: given, allowed: allowed), line: entry.line, key: entry.path)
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
