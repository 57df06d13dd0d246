public import ComdDistillation

/// One error in a config file.
public struct SettingsProblem: Hashable, Sendable, CustomStringConvertible {
  public enum Kind: Hashable, Sendable {
    /// Not YAML; the parser's message.
    case syntax(String)
    /// The key is not known here; `nearest` is the most similar known key.
    case unknownKey(nearest: String?, allowed: [String])
    case duplicateKey
    /// An earlier version had this key, and it cannot be ignored; `advice` says what to do instead.
    case removedKey(advice: String)
    /// A required key is missing; `allowed` describes its value.
    case missing(allowed: String)
    /// The value is invalid for this key.
    case badValue(given: String, allowed: String)
    /// A list contains a word that is not allowed; `nearest` is the most similar allowed one.
    case unknownWord(given: String, nearest: String?, allowed: [String])
    /// Two values are each valid but cannot be combined.
    case conflict(String)
    /// The file or folder that the value names does not exist.
    case notFound(path: String)
    /// A prompt template is invalid for its role.
    case prompt(PromptError)
    /// A file in the prompts folder is not named after a prompt.
    case unknownPrompt(nearest: String?, allowed: [String])
    case unreadable(String)
  }

  public var file: String
  /// From 1; 0 for the whole file.
  public var line: Int
  /// The value's key path, like `finetune.learning_rate` or `evaluate[0].name`; empty for the file.
  public var key: String
  public var kind: Kind

  public var description: String {
    let place = line > 0 ? "\(file):\(line): " : "\(file): "
    return place + (key.isEmpty ? "" : "\(key): ") + explanation
  }

  private var explanation: String {
    switch kind {
    case .syntax(let problem): "invalid YAML: \(problem)"
    case .unknownKey(let nearest, let allowed): "unknown key" + hint(nearest, allowed)
    case .duplicateKey: "duplicate key; keep one"
    case .removedKey(let advice): "no longer supported: \(advice)"
    case .missing(let allowed): "missing; expected \(allowed)"
    case .badValue(let given, let allowed): "invalid value '\(given)'; expected \(allowed)"
    case .unknownWord(let given, let nearest, let allowed):
      "unknown '\(given)'" + hint(nearest, allowed)
    case .conflict(let problem): problem
    case .prompt(let error): "\(error)"
    case .unknownPrompt(let nearest, let allowed): "unknown prompt name" + hint(nearest, allowed)
    case .unreadable(let reason): "cannot be read: \(reason)"
    case .notFound(let path): "there is no file or folder '\(path)'"
    }
  }

  private func hint(_ nearest: String?, _ allowed: [String]) -> String {
    let suggestion = nearest.map { " did you mean '\($0)'?" } ?? ""
    return ";\(suggestion) allowed here: \(allowed.joined(separator: ", "))"
  }
}

/// All errors in a config file, in line order.
public struct SettingsError: Error, Hashable, Sendable, CustomStringConvertible {
  public var problems: [SettingsProblem]

  public init(problems: [SettingsProblem]) {
    self.problems = problems.sorted { ($0.line, $0.key) < ($1.line, $1.key) }
  }

  public var description: String { problems.map(\.description).joined(separator: "\n") }
}
