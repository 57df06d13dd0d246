public import ComdOpenEndedRules

/// One error in the settings of a run.
public struct SettingsProblem: Hashable, Sendable, CustomStringConvertible {
  public enum Kind: Hashable, Sendable {
    /// Not YAML; the parser's message.
    case syntax(String)
    /// The key is not known here; `nearest` is the most similar known key.
    case unknownKey(nearest: String?, allowed: [String])
    case duplicateKey
    /// A required key is missing; `allowed` describes its value.
    case missing(allowed: String)
    /// The value is invalid for this key.
    case badValue(given: String, allowed: String)
    /// A list contains a word that is not allowed; `nearest` is the most similar allowed one.
    case unknownWord(given: String, nearest: String?, allowed: [String])
    /// The value is valid by itself, but does not fit other settings or the models.
    case conflict(SettingsMessage)
    /// The file or folder that the value names does not exist.
    case notFound(path: String)
    /// A prompt template is invalid for its role.
    case prompt(PromptError)
    /// A file in the prompts folder is not named after a prompt.
    case unknownPrompt(nearest: String?, allowed: [String])
    case unreadable(String)
  }

  /// The file that has the problem; nil for a flag or an option.
  public var file: String?
  /// From 1; 0 for the whole file.
  public var line = 0
  /// The value's key path, like `finetune.learning_rate` or `evaluate[0].name`; empty for the file.
  public var key = ""
  public var kind: Kind

  public var description: String { text(.flag) }

  /// The problem, with its place. A problem in a file names settings by their keys, whatever
  /// `spelling` is.
  public func text(_ spelling: SettingSpelling) -> String {
    let spelling = file == nil ? spelling : .key
    let place = file.map { line > 0 ? "\($0):\(line): " : "\($0): " } ?? ""
    return place + (key.isEmpty ? "" : "\(spelling.name(of: key)): ") + explanation(spelling)
  }

  private func explanation(_ spelling: SettingSpelling) -> String {
    switch kind {
    case .syntax(let problem): "invalid YAML: \(problem)"
    case .unknownKey(let nearest, let allowed): "unknown key" + hint(nearest, allowed)
    case .duplicateKey: "duplicate key; keep one"
    case .missing(let allowed): "missing; expected \(allowed)"
    case .badValue(let given, let allowed): "invalid value '\(given)'; expected \(allowed)"
    case .unknownWord(let given, let nearest, let allowed):
      "unknown '\(given)'" + hint(nearest, allowed)
    case .conflict(let message): message.text(spelling)
    case .prompt(let error): "\(error)"
    case .unknownPrompt(let nearest, let allowed): "unknown prompt name" + hint(nearest, allowed)
    case .unreadable(let reason): "cannot be read: \(reason)"
    case .notFound(let path): "there is no file or folder '\(path)'"
    }
  }

  private func hint(_ nearest: String?, _ allowed: [String]) -> String {
    let suggestion = nearest.map { " did you mean '\($0)'?" } ?? ""
    if allowed.isEmpty {
      return ", in a section that this run does not use;"
        + (nearest == nil ? " remove it" : suggestion)
    }
    return ";\(suggestion) allowed here: \(allowed.joined(separator: ", "))"
  }
}

/// All errors in the settings of a run, in line order.
public struct SettingsError: Error, Hashable, Sendable, CustomStringConvertible {
  public var problems: [SettingsProblem]

  public init(problems: [SettingsProblem]) {
    self.problems = problems.sorted { ($0.line, $0.key) < ($1.line, $1.key) }
  }

  /// A setting whose value does not fit the models or the data.
  ///
  /// - Parameter key: empty if the message names the settings that would help.
  public init(key: String, _ message: SettingsMessage) {
    problems = [SettingsProblem(key: key, kind: .conflict(message))]
  }

  public var description: String { text(.flag) }

  /// One line for each problem.
  public func text(_ spelling: SettingSpelling) -> String {
    problems.map { $0.text(spelling) }.joined(separator: "\n")
  }
}
