/// The declaration of one setting. `SettingsTable` has all of them.
public struct Setting<Value: Hashable & Sendable>: Sendable {
  package let info: SettingInfo
  let type: ValueType<Value>
  let member: Member<Value>
  let defaultValue: DefaultValue<Value>
  let paperValue: Value?
  /// What a shared file may show of a value; nil if it may show nothing.
  let withoutSecrets: @Sendable (Value) -> Value?

  /// Its key in a config file, such as `finetune.batch_size`.
  public var key: String { info.key }

  /// - Parameters:
  ///   - member: where `RunSettings` keeps the value. Without one, the value is read as
  ///     `settings[\.name]`, and `default` has to be a constant.
  ///   - scopes: the runs that have this setting. It is an error to give it to any other run.
  ///   - needs: those of them in which it can have an effect. Another run warns if it is given, and
  ///     does not suggest it.
  ///   - defaultValue: if it is omitted, the default is the member's initial value.
  ///   - paper: replaces the default under `preset: paper`.
  ///   - secret: for a value that may contain an API key, what a shared file may show of it.
  init(
    _ key: String, _ type: ValueType<Value>, in member: Member<Value>? = nil,
    for scopes: [Scope] = [], needs: [Scope] = [],
    default defaultValue: DefaultValue<Value> = .initial,
    paper: Value? = nil, flag: SettingFlag? = nil, pin: Pin = .value,
    secret: (@Sendable (Value) -> Value?)? = nil, help: SettingsMessage
  ) {
    let member = member ?? .stored(under: key)
    self.type = type
    self.member = member
    self.defaultValue = defaultValue
    paperValue = paper
    withoutSecrets = secret ?? { $0 }

    var constant: Value?
    var rule: SettingsMessage?
    switch defaultValue {
    case .initial: constant = member.get(.blank)
    case .unset: break
    case .constant(let value): constant = value
    case .derived(let text, _), .chosen(let text, _): rule = text
    }
    info = SettingInfo(
      key: key, form: type.form, words: type.words, allowed: type.allowed, help: help, flag: flag,
      constantDefault: constant.map { type.write($0).description }, defaultRule: rule,
      paperValue: paper.map { type.write($0).description }, isRepeatable: type.combine != nil,
      isSecret: secret != nil, scopes: scopes, needs: needs, pin: pin)
  }

  /// The value of a key's entries; nil if there are none, or if one is invalid.
  func read(_ readers: [ValueReader]) -> Value? {
    let values = readers.compactMap(type.read)
    guard let first = values.first, values.count == readers.count else { return nil }
    return values.dropFirst().reduce(first) { type.combine?($0, $1) ?? $1 }
  }
}

/// The parts of a declaration that do not depend on the type of its value.
package struct SettingInfo: Sendable {
  package let key: String
  package let form: ValueForm
  /// The allowed values, if they are few.
  package let words: [String]
  /// The allowed values, as in "an integer from 1 to 16".
  package let allowed: String
  package let help: SettingsMessage
  package let flag: SettingFlag?
  /// The default as YAML; nil if there is none, or if `defaultRule` describes it.
  let constantDefault: String?
  let defaultRule: SettingsMessage?
  let paperValue: String?
  /// Whether a second flag adds to the value, instead of replacing it.
  package let isRepeatable: Bool
  let isSecret: Bool
  let scopes: [Scope]
  let needs: [Scope]
  let pin: Pin

  /// The default for a reader, as in "4; 16 with preset paper"; nil if there is none.
  package func defaultText(_ spelling: SettingSpelling) -> String? {
    let usual = defaultRule?.text(spelling) ?? constantDefault
    guard let paperValue, paperValue != usual else { return usual }
    return "\(usual ?? "unset"); \(paperValue) with the preset paper"
  }

  func applies(to settings: RunSettings) -> Bool { scopes.allSatisfy { $0.contains(settings) } }

  /// Why the setting has no effect in a run that has it; nil if it can have one.
  func unmetNeed(in settings: RunSettings) -> Scope? { needs.first { !$0.contains(settings) } }
}

/// The flag of a setting. It is also a keyword argument in Python.
package struct SettingFlag: Sendable {
  /// The flags that commands take together, under one title of `--help`.
  package enum Group: String, Sendable {
    case inputs, task, plan, verdict, instructions, endpoint, student, answering
  }

  /// Without the dashes in front.
  package let name: String
  /// The placeholder for its value in `--help`.
  package let valueName: String?
  package let group: Group

  init(_ name: String, _ valueName: String? = nil, in group: Group) {
    self.name = name
    self.valueName = valueName
    self.group = group
  }
}

/// Whether a run's results depend on a setting. If so, the run does not resume with another value.
enum Pin: Sendable {
  case value
  /// Paths count without their folders, so that a run can move to another machine.
  case fileName
  /// This text stands for the value.
  case text(@Sendable (RunSettings) -> String?)
  /// The run compares what the value leads to, such as a model's digest, instead of the value.
  case effect
  /// The value may change when the run resumes.
  case notPinned
}

enum DefaultValue<Value: Sendable>: Sendable {
  /// The initial value of the member, which may be nil.
  case initial
  /// There is none: the member's initial value is only a placeholder.
  case unset
  case constant(Value)
  /// It follows from the settings above it in the table. The message describes the rule.
  case derived(SettingsMessage, @Sendable (DefaultContext) -> Value?)
  /// It also depends on something that may change while a run is interrupted: the request limit,
  /// the images, the endpoint or the Hub. A run that has started keeps the value that it chose.
  case chosen(SettingsMessage, @Sendable (DefaultContext) throws -> Value?)
}

/// Where `RunSettings` keeps the value of a setting.
struct Member<Value: Hashable & Sendable>: Sendable {
  /// Nil if the setting is unset.
  var get: @Sendable (RunSettings) -> Value?
  /// An error is reported as a problem of the setting.
  var set: @Sendable (inout RunSettings, Value) throws -> Void

  static func member(_ path: any WritableKeyPath<RunSettings, Value> & Sendable) -> Self {
    Self(get: { $0[keyPath: path] }, set: { $0[keyPath: path] = $1 })
  }

  /// A member that is nil while the setting is unset.
  static func optional(_ path: any WritableKeyPath<RunSettings, Value?> & Sendable) -> Self {
    Self(get: { $0[keyPath: path] }, set: { $0[keyPath: path] = $1 })
  }

  fileprivate static func stored(under key: String) -> Self {
    Self(get: { $0.values[key]?.base as? Value }, set: { $0.values[key] = AnyValue($1) })
  }
}

extension RunSettings {
  /// The value of a setting that has a constant default, and needs no member: `settings[\.verify]`.
  public subscript<Value>(setting: KeyPath<SettingsTable, Setting<Value>>) -> Value {
    self[SettingsTable.shared[keyPath: setting]]
  }

  subscript<Value>(setting: Setting<Value>) -> Value {
    if let value = setting.member.get(self) { return value }
    guard case .constant(let value) = setting.defaultValue else {
      preconditionFailure("\(setting.key) has no constant default")
    }
    return value
  }
}

// MARK: - Settings of any type

/// The value of any setting.
struct AnyValue: Hashable, Sendable {
  let base: any Hashable & Sendable

  init(_ base: some Hashable & Sendable) { self.base = base }

  static func == (left: Self, right: Self) -> Bool {
    AnyHashable(left.base) == AnyHashable(right.base)
  }

  func hash(into hasher: inout Hasher) { hasher.combine(base) }
}

/// What the code that goes through the whole table needs of a `Setting`.
protocol AnySetting: Sendable {
  var info: SettingInfo { get }
  /// Whether its default is `DefaultValue.chosen`.
  var isChosen: Bool { get }
  func readAny(_ readers: [ValueReader]) -> AnyValue?
  /// Stores the given value, or else the default.
  func resolve(in resolver: inout SettingsResolver) throws
  /// Nil if the setting is unset, or does not apply to the run.
  func written(in settings: RunSettings, hidingSecrets: Bool) -> WrittenValue?
}

extension Setting: AnySetting {
  var isChosen: Bool { if case .chosen = defaultValue { true } else { false } }

  func readAny(_ readers: [ValueReader]) -> AnyValue? { read(readers).map { AnyValue($0) } }

  func resolve(in resolver: inout SettingsResolver) throws { try resolver.resolve(self) }

  func written(in settings: RunSettings, hidingSecrets: Bool) -> WrittenValue? {
    guard info.applies(to: settings), let value = member.get(settings) else { return nil }
    return hidingSecrets ? withoutSecrets(value).map(type.write) : type.write(value)
  }
}

extension [any AnySetting] {
  /// The names of the keys and sections that are directly in a section; "" is the whole file.
  func names(in section: String) -> [String] {
    let prefix = section.isEmpty ? "" : section + "."
    var names: [String] = []
    for setting in self where setting.info.key.hasPrefix(prefix) {
      let name = String(setting.info.key.dropFirst(prefix.count).prefix { $0 != "." })
      if !names.contains(name) { names.append(name) }
    }
    return names
  }
}
