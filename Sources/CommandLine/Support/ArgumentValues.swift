import ComdBasics
import ComdPlatform
import ComdSettings
import Foundation

// Rules for the values of all commands' arguments, so that no option has to repeat them.

/// The flags whose values are text. Any other value may be a path.
private let textFlags = Set(
  ["--set", "--recall", "--system-prompt", "--image-token", "--served-model-name"]
    + SettingsTable.flags.filter { $0.form != .path && $0.form != .paths }
    .compactMap { setting in setting.flag.map { "--" + $0.name } })

/// The arguments with paths as the shell means them. Shells do not expand `~` in `--dir=~/run`, and
/// service files and job scripts may not use a shell at all.
func withPathsResolved(_ arguments: [String]) -> [String] {
  zip(arguments, values(of: arguments)).map { argument, given in
    let (flag, value) = given
    if textFlags.contains(flag) || flag.hasSuffix("-key") || value.contains("://")
      || value.hasPrefix("file:")
    {
      return argument
    }
    return String(argument.dropLast(value.count)) + unambiguousPath(value)
  }
}

/// The API keys and the URLs with secrets on a command line.
struct ArgumentSecrets {
  private struct Secret {
    /// The argument's index.
    var place: Int
    /// The argument, or its part after `=`.
    var value: String
    /// What messages show instead of the value.
    var shown: String
  }

  private static let url = SharedRegex(/[A-Za-z]+:\/\/|[^\/\s]+:\S*@|[^?\s]+\?[\w-]+=/)
  private static let key = SharedRegex(/(sk-|hf_)[A-Za-z0-9_-]{20,}/)

  private let found: [Secret]

  init(_ arguments: [String]) {
    found = values(of: arguments).enumerated().compactMap { place, given in
      var (flag, value) = given
      if flag == "--set", let parts = value.wholeMatch(of: /([^=]*)=(.*)/) {
        flag = String(parts.1).replacing("_", with: "-")
        value = String(parts.2)
      }
      if value.prefixMatch(of: Self.url) != nil {
        let url = RedactedURL(value)
        return url.secrets.isEmpty
          ? nil : Secret(place: place, value: value, shown: url.description)
      }
      // A placeholder such as `EMPTY` is no secret, and may occur in unrelated text.
      let namesSource = value.hasPrefix("env:") || value.hasPrefix("file:")
      let isGivenAsKey = flag.hasSuffix("-key") && value.count >= 6 && !namesSource
      let looksLikeKey = value.wholeMatch(of: Self.key) != nil
      return isGivenAsKey || looksLikeKey ? Secret(place: place, value: value, shown: "KEY") : nil
    }
  }

  /// Removes the secrets from a message that may quote an argument.
  func cleaned(_ text: String) -> String {
    found.reduce(text) { $0.replacing($1.value, with: $1.shown) }
  }

  /// Overwrites the secrets in this process's command line, which `ps` shows to every user.
  static func hideFromProcessList() {
    for secret in ArgumentSecrets(CommandLine.arguments).found {
      guard let argument = CommandLine.unsafeArgv[secret.place] else { continue }
      let length = Int(strlen(argument))
      let count = min(secret.value.utf8.count, length)
      (argument + length - count).update(repeating: CChar(UInt8(ascii: "*")), count: count)
    }
  }
}

/// For each argument, the value in it and the flag that precedes the value. Either may be empty.
private func values(of arguments: [String]) -> [(flag: String, value: String)] {
  zip([""] + arguments, arguments).map { before, argument in
    guard argument.hasPrefix("--") else {
      return (before.hasPrefix("--") && !before.contains("=") ? before : "", argument)
    }
    let flag = argument.prefix { $0 != "=" }
    return (String(flag), String(argument.dropFirst(flag.count + 1)))
  }
}
