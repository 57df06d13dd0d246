import ComdMessages

extension GivenSettings {
  /// The config file of `comd init`. It sets these values, and has the other keys as comments.
  ///
  /// - Throws: `SettingsError` if the values are invalid.
  package func template() throws -> String {
    let table = SettingsTable.shared
    var placeholders: [String: String] = [:]
    if !contains(section: table.teacher.name.key) {
      placeholders[table.teacher.path.key] = "models/teacher"
    }
    if !contains(table.images.key) { placeholders[table.images.key] = "data/images" }
    var complete = self
    for (key, value) in placeholders { complete.set(key, to: value) }
    // The keys of a judge and an augmentor are those of the teacher, and are not repeated.
    let repeated = [table.judge.name.key + ".", table.augmentor.name.key + "."]
    let resolved = try complete.resolve(inputs: .unchecked)

    let lines = SettingsTable.all.compactMap { setting -> YAMLLine? in
      let info = setting.info
      var line = YAMLLine(key: info.key, value: "", comment: wrapped(info.comment))
      if resolved.givenKeys.contains(info.key) {
        let written = setting.written(in: resolved.settings, hidingSecrets: false)
        line.value = placeholders[info.key] ?? written?.description ?? ""
      } else if repeated.contains(where: info.key.hasPrefix) {
        return nil
      } else {
        line.value = info.constantDefault ?? ""
        line.isCommentedOut = true
      }
      return line
    }
    return """
      # Config of a distillation run: comd run --config cluster.yaml --dir RUN
      # Relative paths start at this file's folder. A key that is commented out has its default,
      # which is the same as without a config file. Flags and --set KEY=VALUE override any key.
      # The judge and the augmentor have the same keys as the teacher.

      \(yamlText(of: lines, separator: "\n"))
      """
  }
}

extension SettingInfo {
  /// The help, with what the commented-out line does not show.
  fileprivate var comment: String {
    var sentences = [help.text(.key)]
    if !words.isEmpty { sentences.append("One of: \(words.joined(separator: ", ")).") }
    if let text = defaultText(.key), text != constantDefault {
      sentences.append("Default: \(text).")
    }
    return sentences.joined(separator: " ")
  }
}

private func wrapped(_ text: String, width: Int = 92) -> [String] {
  var lines: [String] = []
  for word in text.split(separator: " ") {
    if let last = lines.last, last.count + 1 + word.count <= width {
      lines[lines.count - 1] += " " + word
    } else {
      lines.append(String(word))
    }
  }
  return lines
}
