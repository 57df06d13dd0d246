/// The formats of the `cluster.yaml` that a run saves. Its first line tells them apart.
///
/// Such a file is upgraded whenever it is read, so it keeps its meaning when a key is renamed or
/// removed. A file that the user has written has no format, and has to use the present keys.
package enum SavedFormat: Int, CaseIterable, Sendable {
  case release3 = 1
  case release4

  static let current = release4

  /// The first line of a saved file.
  static var header: String {
    "# Written by comd in format \(current.rawValue). Any other key has its default: see "
      + "docs/reference/settings.md.\n"
  }

  /// Nil for a file that comd has not saved.
  ///
  /// - Throws: if a newer version has saved it.
  init?(ofText text: String, file: String) throws(SettingsError) {
    if let number = text.prefixMatch(of: /# Written by comd in format (\d+)\./)?.1 {
      guard let format = Int(number).flatMap(SavedFormat.init(rawValue:)) else {
        let reason = "it was written by a newer version of comd; use that version"
        throw SettingsError(problems: [SettingsProblem(file: file, kind: .unreadable(reason))])
      }
      self = format
    } else if text.hasPrefix("# Written by comd. Any other key") {
      self = .release4
    } else if text.hasPrefix("# Written by comd from the options of this run.") {
      self = .release3
    } else {
      return nil
    }
  }

  /// The same settings with the present keys.
  func upgraded(_ file: WrittenValue) -> WrittenValue {
    var file = file
    for format in Self.allCases where format.rawValue >= rawValue {
      switch format {
      case .release3: file.upgradeFromRelease3()
      case .release4: break
      }
    }
    return file
  }
}

extension GivenSettings {
  /// The settings that a run has stored as the text of a config file.
  ///
  /// - Parameter format: for a text without the first line of a saved file.
  package init(saved text: String, format: SavedFormat = .release4) throws(SettingsError) {
    try self.init(yaml: text, file: "cluster.yaml", savedIn: format)
  }
}

extension WrittenValue {
  /// 3.0 saved every key, also those that the run did not use.
  fileprivate mutating func upgradeFromRelease3() {
    let isTask = self["task"] != nil
    if self["task.agreement"] != nil { self["task.target"] = nil }
    self["task.agreement"] = nil
    move("task.max_teacher_requests", to: "method.max_teacher_requests")
    move("task.resolution", to: "models.student.resolution")
    move("task.teacher_resolution", to: "models.teacher.resolution")
    if self["data.captions"] == nil, self["data.conversations"] == nil { self["pretrain"] = nil }
    if self["models.student.encoder"] != nil { self["finetune"] = nil }
    if isTask {
      self["max_new_tokens.judge"] = nil
      self["max_new_tokens.instruction"] = nil
      // It was saved even if the student turned out to be too small for LoRA.
      let projectorRate = "finetune.projector_learning_rate"
      if self[projectorRate]?.text == "0.0001" { self[projectorRate] = nil }
    } else {
      upgradeMethodFromRelease3()
    }
  }

  private mutating func upgradeMethodFromRelease3() {
    // The preset now decides these. One that the user has changed stays, and is reported.
    let isPaper = self["method.preset"]?.text == "paper"
    let implied = [
      "train_on": isPaper ? "new" : "all", "samples": isPaper ? "multi-turn" : "single-turn",
      "images": isPaper ? "same" : "fresh", "max_rouge_l": "0.7", "max_turns": "8",
      "max_instruction_chars": "500",
    ]
    for (name, value) in implied where self["method." + name]?.text == value {
      self["method." + name] = nil
    }
    // These only tuned how a limit is spent.
    for name in ["sources", "judged_answers", "instructions_per_request"] {
      self["method." + name] = nil
    }

    // What 3.0 did without these keys.
    var absent = [
      "method.answers_per_request": "1", "finetune.lora": "false", "finetune.min_steps": "0",
      "method.max_teacher_requests": "none", "models.student.resolution": "original",
    ]
    if self["models.teacher.path"] != nil { absent["models.teacher.resolution"] = "original" }
    for (key, value) in absent where self[key] == nil { self[key] = .plain(value) }
  }

  /// A value at the new key takes precedence.
  private mutating func move(_ old: String, to new: String) {
    if let value = self[old], self[new] == nil { self[new] = value }
    self[old] = nil
  }

  /// The value of a dotted key. Setting it has no effect unless its section is a mapping.
  private subscript(key: String) -> WrittenValue? {
    get {
      key.split(separator: ".").reduce(self) { (section: WrittenValue?, name) in
        section?.fields?.first { $0.name == name }?.value
      }
    }
    set {
      guard var fields else { return }
      let name = String(key.prefix { $0 != "." })
      let place = fields.firstIndex { $0.name == name }
      if name != key {
        guard let place else { return }
        fields[place].value[String(key.dropFirst(name.count + 1))] = newValue
      } else {
        if let place { fields.remove(at: place) }
        if let newValue { fields.append(Field(name: name, value: newValue)) }
      }
      content = .mapping(fields)
    }
  }
}
