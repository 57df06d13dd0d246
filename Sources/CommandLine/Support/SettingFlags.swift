import ArgumentParser
import Comd
import ComdClients
import ComdPlatform
import ComdSettings
import Foundation

/// How errors name settings. The Python module asks for the names of its keyword arguments.
let settingSpelling =
  ProcessInfo.processInfo.environment["COMD_OPTION_NAMES"].flatMap(SettingSpelling.init) ?? .flag

/// Stands for one group of flags. The parser tells option groups apart by their types.
protocol FlagGroup: Sendable {
  static var group: SettingFlag.Group { get }
}

enum FlagGroups {
  enum Inputs: FlagGroup { static let group = SettingFlag.Group.inputs }
  enum Task: FlagGroup { static let group = SettingFlag.Group.task }
  enum Plan: FlagGroup { static let group = SettingFlag.Group.plan }
  enum Verdict: FlagGroup { static let group = SettingFlag.Group.verdict }
  enum Instructions: FlagGroup { static let group = SettingFlag.Group.instructions }
  enum Endpoint: FlagGroup { static let group = SettingFlag.Group.endpoint }
  enum Student: FlagGroup { static let group = SettingFlag.Group.student }
  enum Answering: FlagGroup { static let group = SettingFlag.Group.answering }
}

/// The flags that `SettingsTable` declares for one group.
///
/// The parser finds a type's flags by reflection, and hands over their values through `Decodable`.
/// This type does both from the table, instead of having a property for each flag.
struct SettingFlags<Group: FlagGroup>: ParsableArguments, CustomReflectable {
  /// In the table's order. A repeated flag has several entries.
  private var values: [(setting: SettingInfo, text: String)] = []

  private static var settings: [SettingInfo] {
    SettingsTable.flags.filter { $0.flag?.group == Group.group }
  }

  init() {}

  var customMirror: Mirror {
    Mirror(self, children: Self.settings.map { (label: $0.flagName, value: $0.parserDeclaration) })
  }

  init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: FlagKey.self)
    for setting in Self.settings {
      values += try setting.texts(in: container).map { (setting, $0) }
    }
  }

  func validate() throws {
    var given = GivenSettings()
    for (setting, text) in values where setting.key != apiKeySetting {
      given.add(flagValue: text, for: setting)
    }
    do {
      try given.validateValues()
    } catch {
      throw ValidationError(error.text(settingSpelling) + ".")
    }
    for (setting, text) in values { try setting.requireExistingModel(text) }
  }

  /// Overrides the options with these flags.
  func apply(to options: inout RunOptions) {
    for (setting, text) in values {
      options.given.add(flagValue: setting.withoutSecret(text), for: setting)
    }
  }

  /// The values of these flags, for a command that has no run.
  var options: RunOptions {
    var options = RunOptions()
    apply(to: &options)
    return options
  }
}

private struct FlagKey: CodingKey {
  var stringValue: String
  var intValue: Int? { nil }

  init(stringValue: String) { self.stringValue = stringValue }
  init?(intValue: Int) { nil }
}

private let apiKeySetting = SettingsTable.shared.teacherEndpoint.apiKey.key

extension SettingInfo {
  fileprivate var flagName: String { flag?.name ?? key }

  /// The property wrapper that a hand-written flag would have.
  fileprivate var parserDeclaration: Any {
    let name = NameSpecification.customLong(flagName)
    var text = self.help.text(.flag)
    if isRepeatable { text += " May be repeated." }
    if let fallback = defaultText(.flag), !["[]", "{}"].contains(fallback) {
      text += " (default: \(fallback))"
    }
    let help = ArgumentHelp(text, valueName: flag?.valueName ?? flagName)
    let completion: CompletionKind? =
      form == .path || form == .paths ? .file() : words.isEmpty ? nil : .list(words)
    // A class may begin with a minus sign.
    let namesClasses = form == .texts || form == .mapping

    if form == .boolean { return Flag<Bool?>(name: name, inversion: .prefixedNo, help: help) }
    if isRepeatable {
      return Option<[String]>(
        wrappedValue: [], name: name,
        parsing: namesClasses ? .unconditionalSingleValue : .singleValue, help: help,
        completion: completion)
    }
    return Option<String?>(
      name: name, parsing: namesClasses ? .unconditional : .next, help: help, completion: completion
    )
  }

  /// The values that the parser has found for `parserDeclaration`.
  fileprivate func texts(in container: KeyedDecodingContainer<FlagKey>) throws -> [String] {
    let key = FlagKey(stringValue: flagName)
    if form == .boolean {
      return try container.decode(Flag<Bool?>.self, forKey: key).wrappedValue.map { ["\($0)"] }
        ?? []
    }
    if isRepeatable { return try container.decode(Option<[String]>.self, forKey: key).wrappedValue }
    return try container.decode(Option<String?>.self, forKey: key).wrappedValue.map { [$0] } ?? []
  }

  /// Explains the usual mistakes in the value of `--teacher` or `--student`.
  fileprivate func requireExistingModel(_ name: String) throws {
    let table = SettingsTable.shared
    if key == table.teacher.name.key, !Teacher(name).isEndpoint, !Teacher(name).isHuman {
      try requireModel("--teacher", name)
    } else if key == table.student.name.key, name != ClassifierSettings.automatic {
      // The message about a missing file would show the URL's secrets.
      if name.contains(/\bhttps?:\//) {
        throw ValidationError("--student: the student cannot be an endpoint; name a local model.")
      }
      try requireModel("--student", ClassifierSettings.Encoder(name).model)
    }
  }

  fileprivate func withoutSecret(_ text: String) -> String {
    if key == SettingsTable.shared.teacher.name.key {
      return hidingSecretURL(text, of: "--teacher")
    }
    guard key == apiKeySetting, KeySource(written: text) == nil else { return text }
    return hide(text, of: "--" + flagName, in: "COMD_TEACHER_API_KEY")
  }
}

/// A model's name, or `env:NAME` in place of a URL that has a secret.
///
/// - Parameter option: the one that has named the model.
func hidingSecretURL(_ model: String, of option: String) -> String {
  let hasSecret = model.contains("://") && !RedactedURL(model).secrets.isEmpty
  return hasSecret ? hide(model, of: option, in: "COMD_TEACHER_SECRET_URL") : model
}

/// Moves a secret into an environment variable of this process, so that a config file can name it.
/// Child processes do not inherit it; see `childEnvironment`.
///
/// - Returns: `env:VARIABLE`.
private func hide(_ secret: String, of option: String, in variable: String) -> String {
  setenv(variable, secret, 1)
  log(
    "comd: \(option) may contain a secret and is not saved: to resume, pass it again or set "
      + "\(variable). `env:NAME` keeps it out of your shell's history")
  return "env:" + variable
}
