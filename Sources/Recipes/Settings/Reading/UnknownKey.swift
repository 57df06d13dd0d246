/// A key that the user has given, and that is not in the table.
struct UnknownKey: Hashable, Sendable {
  var key: String
  var entry: GivenSettings.Entry

  /// Its problem suggests a similar key of the nearest known section, or the same name in another.
  ///
  /// - Parameter offered: the settings of the table that may be suggested.
  func problems(in table: [any AnySetting], offering offered: [any AnySetting])
    -> [SettingsProblem]
  {
    let section = nearestSection(in: table)
    let name = String(key.dropFirst(section.isEmpty ? 0 : section.count + 1))
    // Later settings matter to more users: fine-tuning follows pretraining in the table.
    let namesake = offered.map(\.info.key).last { $0.hasSuffix("." + name) }
    let reader = ValueReader(
      written: entry.written, key: key, origin: entry.origin, log: ProblemLog())
    let allowed = offered.names(in: section)
    let similar = nearest(to: name, among: allowed)
    // Other trainers have flat keys, so `prompt` is no misspelling of `prompts`.
    let guess = section.isEmpty ? namesake ?? similar : similar ?? namesake
    reader.refuseKey(named: name, allowed: allowed, suggesting: guess)
    return reader.log.problems
  }

  private func nearestSection(in table: [any AnySetting]) -> String {
    var section = ""
    for dot in key.indices where key[dot] == "." {
      let inner = String(key[..<dot])
      if table.names(in: inner).isEmpty { break }
      section = inner
    }
    return section
  }
}
