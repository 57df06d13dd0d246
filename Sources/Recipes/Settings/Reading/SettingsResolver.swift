import ComdClients
import ComdMessages
import ComdSharedRules

/// The settings of a run, and where their values are from.
package struct ResolvedSettings: Sendable {
  package var settings: RunSettings
  package var chosenDefaults: ChosenDefaults
  /// The keys that the user has set, with short forms expanded.
  package var givenKeys: Set<String>
  /// Keys of the config file that flags or options have made irrelevant.
  package var skippedKeys: [String]
  package var ineffective: [IneffectiveSetting]
}

/// Turns what the user has given into settings. This is the only way to get them, from a config
/// file, from flags and from the libraries alike.
///
/// A setting takes the first of these values that exists:
/// 1. that of a flag, of `--set` or of a library's option,
/// 2. that of the config file,
/// 3. the default with which the run has started,
/// 4. that of the preset,
/// 5. its default.
struct SettingsResolver {
  private(set) var given: GivenSettings
  private(set) var context: DefaultContext
  let inputs: RunSettings.Inputs
  let log = ProblemLog()
  private let table: [any AnySetting]
  private let keptDefaults: ChosenDefaults
  private var chosenDefaults = ChosenDefaults()
  private var skippedKeys: [String]
  /// Whether a flag or an option names the student, and not the config file.
  private let replacesStudent: Bool

  init(
    _ given: GivenSettings, inputs: RunSettings.Inputs, environment: RunEnvironment,
    keeping keptDefaults: ChosenDefaults, table: [any AnySetting] = SettingsTable.all
  ) {
    self.given = given
    self.inputs = inputs
    self.keptDefaults = keptDefaults
    self.table = table
    // That another model replaces the file's goes without saying.
    skippedKeys = given.droppedKeys.filter { ModelKeys.shorthand(for: $0) == nil }
    replacesStudent = given.entries["models.student"]?.contains { $0.origin.file == nil } == true
    let origin = given.file.map(ValueOrigin.file) ?? .caller
    context = DefaultContext(
      settings: .blank, environment: environment, givenValues: [:], configFolder: origin.folder)
  }

  /// - Throws: `SettingsError` with all problems, or an error of the environment.
  mutating func resolveAll() throws -> ResolvedSettings {
    let unknown = given.unknownKeyProblems(in: table, offering: [])
    log.problems = unknown + given.problems
    for role in ModelRole.allCases { try expandModelName(of: role) }
    for setting in table {
      let key = setting.info.key
      context.givenValues[key] = setting.readAny(given.readers(of: key, inputs, log))
    }
    chooseKindOfRun()
    for setting in table { try setting.resolve(in: &self) }
    checkConsistency()
    // Only now is it known which settings are worth suggesting.
    log.problems.replaceSubrange(
      unknown.indices, with: given.unknownKeyProblems(in: table, offering: effectiveSettings))
    guard log.problems.isEmpty else { throw SettingsError(problems: log.problems) }
    return ResolvedSettings(
      settings: context.settings, chosenDefaults: chosenDefaults,
      givenKeys: Set(given.entries.keys).subtracting(skippedKeys), skippedKeys: skippedKeys,
      ineffective: ineffectiveSettings)
  }

  /// The settings that can have an effect in this run. A prompt would make it a task.
  private var effectiveSettings: [any AnySetting] {
    table.filter { setting in
      let info = setting.info
      return info.key == SettingsTable.shared.prompt.key
        || (info.applies(to: context.settings) && info.unmetNeed(in: context.settings) == nil)
    }
  }

  private var ineffectiveSettings: [IneffectiveSetting] {
    table.map(\.info).compactMap { info in
      guard let entry = given.entries[info.key]?.last, info.applies(to: context.settings),
        let need = info.unmetNeed(in: context.settings)
      else { return nil }
      return IneffectiveSetting(
        key: info.key, isFromFile: entry.origin.file != nil, runs: need.runs)
    }
  }

  func note(_ kind: SettingsProblem.Kind, at key: String) {
    log.problems.append(given.problem(kind, at: key))
  }

  /// Stores the value of one setting.
  mutating func resolve<Value>(_ setting: Setting<Value>) throws {
    let key = setting.key
    if let scope = setting.info.scopes.first(where: { !$0.contains(context.settings) }) {
      if given.contains(key) { refuse(key, outside: scope) }
      return
    }
    let givenValue = context.givenValues[key].flatMap { $0.base as? Value }
    guard let value = try givenValue ?? defaultValue(of: setting) else { return }
    do {
      try setting.member.set(&context.settings, value)
    } catch {
      note(.conflict("\(error)"), at: key)
    }
  }

  private mutating func defaultValue<Value>(of setting: Setting<Value>) throws -> Value? {
    let isPaper = context.settings.method.preset == .paper && setting.paperValue != nil
    let kept = setting.keepsDefault ? keptDefaults[setting.key] : nil
    let value: Value?
    if let kept {
      value = kept.flatMap {
        setting.type.read(ValueReader(written: $0, key: setting.key, origin: .caller, log: log))
      }
    } else {
      value = try isPaper ? setting.paperValue : presentDefault(of: setting)
    }

    if setting.isChosen, !isPaper {
      chosenDefaults.values[setting.key] = .some(value.map(setting.type.write))
    } else if setting.keepsDefault {
      let effective = value ?? setting.member.get(context.settings)
      chosenDefaults.keep(effective.map(setting.type.write), for: setting.key)
    }
    return value
  }

  private mutating func presentDefault<Value>(of setting: Setting<Value>) throws -> Value? {
    switch setting.defaultValue {
    case .initial, .unset: return nil
    case .constant(let value): return value
    case .derived(_, let rule): return rule(context)
    case .chosen(_, let rule):
      // Settings that will be refused are not worth a request to an endpoint or to the Hub.
      if !log.problems.isEmpty { context.environment = context.environment.offline }
      return try rule(context)
    }
  }

  private mutating func refuse(_ key: String, outside scope: Scope) {
    let isFromFile = given.entries[key, default: []].allSatisfy { $0.origin.file != nil }
    if scope.dependsOnStudent, replacesStudent, isFromFile {
      skippedKeys.append(key)
    } else {
      note(.conflict(SettingsMessage(parts: [.text("only for ")] + scope.runs.parts)), at: key)
    }
  }

  /// Replaces `teacher: NAME` by the key that the name's form calls for.
  private mutating func expandModelName(of role: ModelRole) throws {
    let section = "models.\(role.rawValue)"
    guard let reader = given.readers(of: section, .unchecked, log).last else { return }
    let entries = given.entries.removeValue(forKey: section)
    guard let name = ValueType<String>.modelName.read(reader) else { return }

    var key = section + ".path"
    if role == .student {
      if name == ClassifierSettings.automatic { return }
      if EndpointSettings.isEndpoint(name) {
        return reader.note(.conflict("the student cannot be an endpoint: name a local model"))
      }
      // With pixels in its name, even a vision-language model stands for its vision encoder.
      let hasPixels = ClassifierSettings.Encoder(name).pixels != nil
      let isTask = given.contains("task.prompt")
      if try hasPixels || (isTask && context.environment.isEncoder(name)) {
        key = section + ".encoder"
      }
    } else if EndpointSettings.isEndpoint(name) || name == EndpointSettings.human.url {
      key = section + ".endpoint"
    }
    if given.contains(key) { reader.note(.conflict("this model is named twice; remove one name")) }
    given.entries[key] = entries
  }

  /// Decides what scopes and defaults anywhere in the table depend on: whether the run is a task,
  /// its preset, and which roles have a model or an endpoint of their own.
  private mutating func chooseKindOfRun() {
    if given.contains("task.prompt") {
      context.settings.useTask()
    } else if let preset = context.givenValues["method.preset"]?.base as? MethodPreset {
      context.settings.method.preset = preset
    }
    context.settings.method.hasOwnAugmentor = given.contains(section: "models.augmentor")
    for role in ModelRole.allCases where given.contains(section: "models.\(role.rawValue)") {
      let endpointKey = "models.\(role.rawValue).endpoint"
      if role == .student { continue }
      guard given.contains(endpointKey) else {
        context.settings[modelOf: role] = .teacher(path: "")
        continue
      }
      let isHuman = context.givenValues[endpointKey]?.base as? String == EndpointSettings.human.url
      context.settings[modelOf: role] = .endpoint
      context.settings.endpoints[role] = isHuman ? .human : EndpointSettings(url: "", model: "")
    }
  }
}

extension GivenSettings {
  /// Validates these values, and adds the defaults.
  ///
  /// - Parameter keptDefaults: those of a run that has started, which are not chosen again.
  /// - Throws: `SettingsError` with all problems at once, or an error of `environment`.
  package func resolve(
    inputs: RunSettings.Inputs, environment: RunEnvironment = RunEnvironment(),
    keeping keptDefaults: ChosenDefaults = ChosenDefaults()
  ) throws -> ResolvedSettings {
    var resolver = SettingsResolver(
      self, inputs: inputs, environment: environment, keeping: keptDefaults)
    return try resolver.resolveAll()
  }
}

extension RunSettings {
  /// Whether the files and folders that the settings name must exist.
  public enum Inputs: Hashable, Sendable { case mustExist, unchecked }

  /// Loads and validates a config file without looking at its models, endpoints or images. The
  /// defaults that depend on those are the ones for a small model and a small folder.
  ///
  /// - Throws: `SettingsError` with all problems, each with its line, key and allowed values.
  public static func load(file: String, inputs: Inputs = .unchecked) throws -> RunSettings {
    try GivenSettings(file: file).resolve(inputs: inputs).settings
  }

  /// Like `load`, for the text of a config file. `file` appears in error messages, and relative
  /// paths start at its folder.
  public static func parse(_ text: String, file: String, inputs: Inputs = .unchecked) throws
    -> RunSettings
  {
    try GivenSettings(yaml: text, file: file).resolve(inputs: inputs).settings
  }
}
