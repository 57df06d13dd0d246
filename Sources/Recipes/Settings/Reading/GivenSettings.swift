import Foundation

/// The values that the user has given, by key: first those of a config file, and then the flags or
/// options that override them. `SettingsResolver` validates them, and adds the defaults.
package struct GivenSettings: Hashable, Sendable {
  struct Entry: Hashable, Sendable {
    var written: WrittenValue
    var origin: ValueOrigin
    /// The value of a Swift option, which can be read back even if it is invalid.
    var original: AnyValue?
  }

  /// The path of the config file, and its text.
  package private(set) var file: String?
  package private(set) var fileText: String?
  /// A key has several entries if a repeated flag adds to its value.
  var entries: [String: [Entry]] = [:]
  /// Malformed sections. They are reported together with invalid values, and so are unknown keys.
  private(set) var problems: [SettingsProblem] = []
  private var unknownKeys: [UnknownKey] = []
  /// The keys and sections that `--set` has set to null.
  private var unsetKeys: Set<String> = []
  /// The file's keys that were dropped, because an override has replaced their section.
  private(set) var droppedKeys: [String] = []
  /// The line at which each section of the file starts.
  private var sectionLines: [String: Int] = [:]

  package init() {}

  /// Reads a config file. Its relative paths start at its folder.
  ///
  /// - Throws: if it cannot be read, or is not YAML.
  package init(file: String) throws(SettingsError) {
    try self.init(yaml: readConfig(file), file: file)
  }

  init(
    yaml text: String, file: String, table: [any AnySetting] = SettingsTable.all,
    savedIn format: SavedFormat? = nil
  ) throws(SettingsError) {
    self.file = file
    fileText = text
    let format = try SavedFormat(ofText: text, file: file) ?? format
    let written = try WrittenValue(yaml: text, file: file)
    let root = format?.upgraded(written) ?? written
    let reader = ValueReader(written: root, key: "", origin: .file(file), log: ProblemLog())
    addSection(reader, table)
    problems = reader.log.problems
  }

  /// Whether a flag or an option has given a value.
  package var hasOverrides: Bool {
    !unsetKeys.isEmpty || entries.values.joined().contains { $0.origin.file == nil }
  }

  /// Whether a flag or an option has set the key, or any key below it.
  package func isOverridden(section: String) -> Bool {
    if unsetKeys.contains(section) { return true }
    return entries.contains { key, entries in
      (key + ".").hasPrefix(section + ".") && entries.contains { $0.origin.file == nil }
    }
  }

  package func contains(_ key: String) -> Bool { entries[key] != nil }

  /// Whether the key, or any key below it, has a value.
  func contains(section: String) -> Bool {
    entries.keys.contains { $0 == section || $0.hasPrefix(section + ".") }
  }

  /// The value that a setting was given; nil if it has none, or an invalid one from a file or flag.
  package subscript<Value>(setting: Setting<Value>) -> Value? {
    get {
      if let original = entries[setting.key]?.last?.original { return original.base as? Value }
      return setting.read(readers(of: setting.key, .unchecked, ProblemLog()))
    }
    set {
      guard let newValue else {
        entries[setting.key] = nil
        return
      }
      let written = setting.type.write(newValue)
      replace(
        setting.key, by: Entry(written: written, origin: .caller, original: AnyValue(newValue)))
    }
  }

  /// Gives a setting the value of its flag. A flag that may be repeated adds to the key's value.
  package mutating func add(flagValue text: String, for setting: SettingInfo) {
    let entry = Entry(written: .quoted(text), origin: .caller)
    if setting.isRepeatable {
      entries[setting.key, default: []].append(entry)
    } else {
      replace(setting.key, by: entry)
    }
  }

  /// Gives any key a value, as `--set` does. A list, a mapping or null is written as in YAML.
  package mutating func set(_ key: String, to text: String) {
    let table = SettingsTable.all
    let isText = table.first { $0.info.key == key }?.info.form == .text
    let log = ProblemLog()
    do {
      let isYAML = !isText && (text.hasPrefix("[") || text.hasPrefix("{"))
      let written = isYAML ? try WrittenValue(yaml: text, file: key) : .argument(text)
      add(ValueReader(written: written, key: key, origin: .caller, log: log), table)
    } catch {
      log.problems += error.problems.map { SettingsProblem(key: key, kind: $0.kind) }
    }
    problems += log.problems
  }

  /// Checks each value by itself, and that the files which they name exist.
  package func validateValues() throws(SettingsError) {
    let log = ProblemLog()
    for setting in SettingsTable.all {
      _ = setting.readAny(readers(of: setting.info.key, .mustExist, log))
    }
    if !log.problems.isEmpty { throw SettingsError(problems: log.problems) }
  }

  func readers(of key: String, _ inputs: RunSettings.Inputs, _ log: ProblemLog) -> [ValueReader] {
    entries[key, default: []].map {
      ValueReader(written: $0.written, key: key, origin: $0.origin, inputs: inputs, log: log)
    }
  }

  /// - Parameter offered: the settings that may be suggested.
  func unknownKeyProblems(in table: [any AnySetting], offering offered: [any AnySetting])
    -> [SettingsProblem]
  {
    unknownKeys.flatMap { $0.problems(in: table, offering: offered) }
  }

  /// A problem at the place of a key. For a key without a value, that is its section in the file.
  func problem(_ kind: SettingsProblem.Kind, at key: String) -> SettingsProblem {
    if let entry = entries[key]?.last {
      return SettingsProblem(
        file: entry.origin.file, line: entry.written.line, key: key, kind: kind)
    }
    let sections = sequence(first: key) { $0.isEmpty ? nil : SettingsTable.section(of: $0) }
    let line = sections.lazy.compactMap { self.sectionLines[$0] }.first
    return SettingsProblem(file: file, line: line ?? 0, key: key, kind: kind)
  }

  // MARK: - Keys

  /// An override of a whole section, such as another teacher, drops the file's keys in it.
  /// They describe what has been replaced, and an API key must not go to another server.
  private mutating func replace(_ key: String, by entry: Entry) {
    if entry.origin.file == nil {
      let dropped = entries.filter { $0.key.hasPrefix(key + ".") && $0.value[0].origin.file != nil }
      for key in dropped.keys { entries[key] = nil }
      droppedKeys += dropped.keys.sorted()
    }
    entries[key] = [entry]
  }

  /// Null selects the default. In a config file, there is nothing else to override.
  private mutating func unset(_ key: String, from origin: ValueOrigin) {
    guard origin.file == nil else { return }
    entries = entries.filter { !($0.key + ".").hasPrefix(key + ".") }
    unsetKeys.insert(key)
  }

  private mutating func add(_ reader: ValueReader, _ table: [any AnySetting]) {
    if unknownKeys.count >= ProblemLog.problemsMax { return }
    let key = reader.key
    let entry = Entry(written: reader.written, origin: reader.origin)
    let setting = table.first { $0.info.key == key }?.info
    let isSection = !table.names(in: key).isEmpty
    // This is what remains of a section whose keys are commented out.
    let isEmptySection = isSection && reader.written.text == ""
    if setting == nil, !isSection {
      unknownKeys.append(UnknownKey(key: key, entry: entry))
    } else if reader.written.isNull, !isEmptySection {
      unset(key, from: reader.origin)
    } else if isSection, setting == nil || reader.fields != nil {
      // `lora: { r: 4 }` also stands for `lora: true`.
      if setting?.form == .boolean {
        let written = WrittenValue(content: .plain("true"), line: reader.written.line)
        entries[key] = [Entry(written: written, origin: reader.origin)]
      }
      addSection(reader, table)
    } else {
      replace(key, by: entry)
    }
  }

  private mutating func addSection(_ reader: ValueReader, _ table: [any AnySetting]) {
    guard let fields = reader.fields else {
      return reader.refuse(allowed: ValueReader.mappingAllowed)
    }
    if reader.origin.file != nil { sectionLines[reader.key] = reader.written.line }
    for field in fields { add(field.reader, table) }
  }
}

extension WrittenValue {
  /// The scalar of `--set KEY=VALUE`. Quotes are a part of a text, except those around a null.
  /// An empty value is not null, because it is more likely a shell variable that is not set.
  fileprivate static func argument(_ text: String) -> Self {
    func isNull(_ word: Substring) -> Bool { !word.isEmpty && plain(String(word)).isNull }
    if isNull(text[...]) { return .plain(text) }
    let inner = text.dropFirst().dropLast()
    let isQuotedNull = isNull(inner) && ["\"\(inner)\"", "'\(inner)'"].contains(text)
    return .quoted(isQuotedNull ? String(inner) : text)
  }
}

private func readConfig(_ file: String) throws(SettingsError) -> String {
  func failure(_ kind: SettingsProblem.Kind) -> SettingsError {
    SettingsError(problems: [SettingsProblem(file: file, kind: kind)])
  }
  let bytesMax = YAMLLimits.bytesMax
  guard isFile(file) || !FileManager.default.fileExists(atPath: file) else {
    throw failure(.unreadable("a file is expected"))
  }
  guard let handle = try? FileHandle(forReadingFrom: URL(fileURLWithPath: file)),
    let data = try? handle.read(upToCount: bytesMax + 1) ?? Data()
  else { throw failure(.notFound(path: file)) }
  guard data.count <= bytesMax, let text = String(data: data, encoding: .utf8) else {
    throw failure(.syntax("expected UTF-8 text of at most \(bytesMax) bytes"))
  }
  return text
}
