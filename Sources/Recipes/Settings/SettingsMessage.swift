/// How settings are named for one kind of user.
public enum SettingSpelling: String, Hashable, Sendable {
  /// `task.group_by`, as in a config file.
  case key
  /// `--group-by`, or the key if the setting has no flag.
  case flag
  /// `grouping`, the property of `RunOptions`.
  case swift
  /// `group_by`, the keyword argument, or the key if the setting has none.
  case python

  /// The name of a setting, or of the setting that a key such as `task.choices[2]` is a part of.
  public func name(of key: String) -> String {
    let wholeKey = ModelKeys.shorthand(for: key) ?? String(key.prefix { $0 != "[" })
    guard
      let (property, setting) = SettingsTable.declarations.first(where: { declaration in
        declaration.setting.info.key == wholeKey
      })
    else { return key }
    switch (self, setting.info.flag?.name) {
    case (.key, _), (.flag, nil), (.python, nil): return key
    case (.flag, let flag?): return "--" + flag
    case (.python, let flag?): return "`\(flag.replacing("-", with: "_"))`"
    case (.swift, _): return "`\(property)`"
    }
  }
}

/// A text that refers to settings by their keys, so that each user sees the names that they know:
///
///     let message: SettingsMessage = "needs \(key: "task.prompt")"
///     message.text(.flag)  // needs --prompt
public struct SettingsMessage: Hashable, Sendable, ExpressibleByStringInterpolation {
  enum Part: Hashable, Sendable {
    case text(String)
    case key(String)
  }

  public struct StringInterpolation: StringInterpolationProtocol {
    var parts: [Part] = []

    public init(literalCapacity: Int, interpolationCount: Int) {}
    public mutating func appendLiteral(_ text: String) { parts.append(.text(text)) }
    public mutating func appendInterpolation(key: String) { parts.append(.key(key)) }
    public mutating func appendInterpolation<Value>(_ value: Value) {
      parts.append(.text(String(describing: value)))
    }
  }

  let parts: [Part]

  init(parts: [Part]) { self.parts = parts }
  public init(stringLiteral text: String) { parts = [.text(text)] }
  public init(stringInterpolation: StringInterpolation) { parts = stringInterpolation.parts }

  public func text(_ spelling: SettingSpelling) -> String {
    parts.map { part in
      switch part {
      case .text(let text): text
      case .key(let key): spelling.name(of: key)
      }
    }.joined()
  }
}
