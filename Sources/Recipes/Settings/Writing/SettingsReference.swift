/// The table as data. scripts/references.py turns it into docs/reference/settings.md, and into the
/// keyword arguments of the Python module.
package struct SettingsReference: Encodable, Sendable {
  struct Entry: Encodable, Sendable {
    var key: String
    var form: String
    var allowed: String
    var words: [String]
    var help: String
    var `default`: String?
    /// The runs that have the setting; empty for all.
    var onlyFor: [String]
    /// Those of them in which it can have an effect; empty for all.
    var effectiveIn: [String]
    var isPinned: Bool
    var isSecret: Bool
    var flag: String?
    var flagGroup: String?
    var isRepeatable: Bool
    /// The help with the names that Python has for other settings.
    var pythonHelp: String
  }

  let settings: [Entry]

  package init() {
    let infos = Dictionary(uniqueKeysWithValues: SettingsTable.all.map { ($0.info.key, $0.info) })
    let lines = SettingsTable.all.map { YAMLLine(key: $0.info.key, value: "") }
    settings = sections(of: lines, depth: 0).flatMap(\.lines).compactMap { infos[$0.key] }.map {
      Entry($0)
    }
  }
}

extension SettingsReference.Entry {
  fileprivate init(_ info: SettingInfo) {
    let isPinned = if case .notPinned = info.pin { false } else { true }
    self.init(
      key: info.key, form: info.form.rawValue, allowed: info.allowed, words: info.words,
      help: info.help.text(.key), default: info.defaultText(.key),
      onlyFor: info.scopes.map { $0.runs.text(.key) },
      effectiveIn: info.needs.map { $0.runs.text(.key) }, isPinned: isPinned,
      isSecret: info.isSecret,
      flag: info.flag?.name, flagGroup: info.flag?.group.rawValue, isRepeatable: info.isRepeatable,
      pythonHelp: info.help.text(.python))
  }
}
