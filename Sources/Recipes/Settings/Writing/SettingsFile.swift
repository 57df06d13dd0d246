import ComdMessages

// Settings as the text of a config file, and as the values that a run pins.

extension RunSettings {
  /// All settings as a config file that is safe to share.
  ///
  /// Anything that may contain an API key is omitted and listed at the top: commands, strings in
  /// `extra_body`, and parts of URLs. The coordinator's addresses are omitted too. Paths are
  /// absolute.
  public var redacted: String {
    configText(of: SettingsTable.all.filter { !$0.info.key.hasPrefix("coordinator.") })
  }

  /// The settings that a run's results depend on, by their key. A run does not resume if one of
  /// them has changed.
  ///
  /// Keys and values are a stored format: a key may be added, but no value may be written in
  /// another way.
  public var pinnedValues: [String: String] { pinnedValues(of: SettingsTable.all) }

  func pinnedValues(of table: [any AnySetting]) -> [String: String] {
    var values: [String: String] = [:]
    for setting in table {
      let written = setting.written(in: self, hidingSecrets: false)
      let value: String?
      switch setting.info.pin {
      case .value: value = written?.description
      case .fileName: value = written?.withoutFolders.description
      case .text(let text): value = text(self)
      case .effect, .notPinned: continue
      }
      values[setting.info.key] = value ?? "none"
    }
    return values
  }

  /// A setting that has another value than before. Neither value shows a secret.
  package struct Change: Sendable {
    package var key: String
    package var old: String
    package var new: String
    /// Whether a run that has started cannot take the new value.
    package var isPinned: Bool
  }

  package func changes(since old: RunSettings) -> [Change] {
    SettingsTable.all.compactMap { setting in
      let texts = [old, self].map {
        setting.written(in: $0, hidingSecrets: true)?.description ?? "not set"
      }
      if texts[0] == texts[1] { return nil }
      let isPinned = if case .notPinned = setting.info.pin { false } else { true }
      return Change(key: setting.info.key, old: texts[0], new: texts[1], isPinned: isPinned)
    }
  }

  func configText(of table: [any AnySetting]) -> String {
    var lines: [YAMLLine] = []
    var omitted: [String] = []
    for setting in table {
      let shown = setting.written(in: self, hidingSecrets: true)
      if shown != setting.written(in: self, hidingSecrets: false) {
        omitted.append(setting.info.key + (shown == nil ? "" : " (in part)"))
      }
      if let shown { lines.append(YAMLLine(key: setting.info.key, value: shown.description)) }
    }
    let notice = omissionNotice + "\(omitted.joined(separator: ", "))\n"
    return (omitted.isEmpty ? "" : notice) + yamlText(of: lines)
  }
}

private let omissionNotice = "# Omitted, because it may contain API keys: "

extension GivenSettings {
  /// The keys whose values a run has saved only in part, or not at all, and that have not been
  /// given again.
  package var omittedKeys: [String] {
    let notice = fileText?.split(separator: "\n").first { $0.hasPrefix(omissionNotice) }
    let keys = notice?.dropFirst(omissionNotice.count).split(separator: ", ") ?? []
    return keys.map { String($0.prefix { $0 != " " }) }.filter { key in
      SettingsTable.all.contains { $0.info.key == key } && !isOverridden(section: key)
        && !droppedKeys.contains(key)
    }
  }
}

extension ResolvedSettings {
  /// The config file that a run saves in its folder, without secrets.
  ///
  /// It has what the user gave, and no defaults. So it can also configure another run, which then
  /// gets the defaults of its own student and limit. The teacher's name is an exception: it finds
  /// the stored answers, even if the endpoint is gone.
  package var savedText: String {
    let keys = givenKeys.union([SettingsTable.shared.teacherEndpoint.servedModel.key])
    let choices = chosenDefaults.values.filter { !keys.contains($0.key) }
      .compactMap { key, value in value.map { "#   \(key): \($0)\n" } }
    return SavedFormat.header
      + settings.configText(of: SettingsTable.all.filter { keys.contains($0.info.key) })
      + (choices.isEmpty ? "" : "# The defaults that comd chose for this run:\n")
      + choices.sorted().joined()
  }
}

/// One key of a config file that is being written.
struct YAMLLine {
  var key: String
  var value: String
  /// The lines of a comment above it.
  var comment: [String] = []
  var isCommentedOut = false
}

/// The sections that a reader looks for first. The others follow in the table's order.
private let firstSections = ["run", "models", "data", "task", "method"]

/// Nests the lines by their dotted keys. A section whose keys are all commented out is too, unless
/// it is at the top level, where an empty section does no harm.
///
/// - Parameter separator: what stands between two sections of the top level.
func yamlText(of lines: [YAMLLine], separator: String = "") -> String {
  func text(of name: String, _ lines: [YAMLLine], depth: Int) -> String {
    let indent = String(repeating: "  ", count: depth)
    let own = lines.first { $0.key.split(separator: ".").count == depth + 1 }
    let inner = lines.filter { $0.key != own?.key }
    // A key such as `lora` is either a value or a section.
    let isSection = inner.contains { !$0.isCommentedOut } || (own == nil && depth == 0)
    let value = isSection ? "" : own?.value ?? ""
    let isCommentedOut = !isSection && own?.isCommentedOut != false
    let comment = (own?.comment ?? []).map { "\(indent)# \($0)\n" }.joined()
    let line = (isCommentedOut ? "# " : "") + name + ":" + (value.isEmpty ? "" : " " + value)
    return comment + indent + line + "\n"
      + sections(of: inner, depth: depth + 1).map { text(of: $0, $1, depth: depth + 1) }.joined()
  }
  return sections(of: lines, depth: 0).map { text(of: $0, $1, depth: 0) }
    .joined(separator: separator)
}

/// The lines by one part of their keys, in the order in which they are written.
func sections(of lines: [YAMLLine], depth: Int) -> [(name: String, lines: [YAMLLine])] {
  func name(_ line: YAMLLine) -> String { String(line.key.split(separator: ".")[depth]) }
  let byName = Dictionary(grouping: lines, by: name)
  var names: [String] = []
  for name in (depth == 0 ? firstSections : []) + lines.map(name) where !names.contains(name) {
    names.append(name)
  }
  return names.compactMap { name in byName[name].map { (name, $0) } }
}
