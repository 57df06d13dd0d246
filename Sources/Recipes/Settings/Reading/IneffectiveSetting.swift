/// A setting that the user has given, and that can have no effect in the run.
package struct IneffectiveSetting: Sendable {
  package var key: String
  package var isFromFile: Bool
  /// Completes "only for".
  var runs: SettingsMessage
}

extension [IneffectiveSetting] {
  /// One sentence for each reason. Settings are named as the user has given them.
  package var warnings: [String] {
    var reasons: [SettingsMessage] = []
    for setting in self where !reasons.contains(setting.runs) { reasons.append(setting.runs) }
    return reasons.map { runs in
      let settings = filter { $0.runs == runs }
      let names = settings.map { $0.isFromFile ? $0.key : SettingSpelling.flag.name(of: $0.key) }
      let verbs = names.count == 1 ? "has no effect: it is" : "have no effect: they are"
      let spelling: SettingSpelling = settings.allSatisfy(\.isFromFile) ? .key : .flag
      return "\(names.joined(separator: ", ")) \(verbs) only for \(runs.text(spelling))"
    }
  }
}
