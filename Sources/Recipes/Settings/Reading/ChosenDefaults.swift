/// The defaults with which a run has started. It stores them and keeps them, even if its limit, its
/// images or its endpoint change, or if a later version of comd has other defaults.
package struct ChosenDefaults: Hashable, Codable, Sendable {
  /// Those that comd has chosen by looking at the limit, the images, the endpoint and the models.
  /// Nil if the choice was to leave the setting unset.
  var values: [String: WrittenValue?] = [:]
  /// Those of the other settings for which `keepsDefault` holds.
  var others: [String: WrittenValue?]?

  package init() {}

  package func contains(_ key: String) -> Bool { values[key] != nil }

  package var areOnlyChosen: Bool { others == nil }

  /// The outer nil means that the run has no default for this key.
  subscript(key: String) -> WrittenValue?? { values[key] ?? others?[key] }

  mutating func keep(_ value: WrittenValue?, for key: String) {
    others = (others ?? [:]).merging([key: value]) { $1 }
  }

  /// Takes the settings of an earlier version's run as its defaults.
  package mutating func keep(_ settings: GivenSettings, where isIncluded: (String) -> Bool) {
    for setting in SettingsTable.all where setting.keepsDefault && isIncluded(setting.info.key) {
      let key = setting.info.key
      if let entry = settings.entries[key]?.last { keep(entry.written, for: key) }
    }
  }

  /// Keeps a setting unset, unless the run has a default for it.
  package mutating func keepUnset(_ key: String) {
    if self[key] == nil { keep(nil, for: key) }
  }

  /// Adds the defaults that a later start has needed.
  package func adding(_ later: ChosenDefaults) -> ChosenDefaults {
    var all = self
    all.values.merge(later.values) { kept, _ in kept }
    all.others = (others ?? [:]).merging(later.others ?? [:]) { kept, _ in kept }
    return all
  }

  /// Without the defaults in some top-level sections that follow from other settings.
  package func releasing(_ sections: Set<String>) -> ChosenDefaults {
    var rest = self
    rest.others = others?.filter { !sections.contains(String($0.key.prefix { $0 != "." })) }
    return rest
  }
}

extension AnySetting {
  /// Whether a run that has started keeps this setting's default: one that was chosen for it, that
  /// its results depend on, or that limits or filters them.
  ///
  /// A run's folder may be a stranger's, so this never holds for a path, a command or an API key.
  var keepsDefault: Bool {
    let table = SettingsTable.shared
    if isChosen || [table.maxTeacherRequests.key, table.target.key].contains(info.key) {
      return true
    }
    if table.filters.contains(where: { $0.key == info.key }) { return true }
    guard case .value = info.pin, info.key != table.preset.key else { return false }
    return info.constantDefault != nil || info.defaultRule != nil
  }
}
