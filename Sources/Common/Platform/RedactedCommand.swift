import Foundation

/// A shell command without the secrets that are written in it: its URLs' secrets, and the values of
/// variables and flags whose names suggest one.
public struct RedactedCommand: Sendable, CustomStringConvertible {
  private let command: String
  private var replacements: [(secret: String, shown: String)] = []

  public init(_ command: String) {
    self.command = command
    for match in command.matches(of: /[A-Za-z]+:\/\/[^\s"']+/) where !match.output.hasPrefix("tcp:")
    {
      let url = RedactedURL(String(match.output))
      if !url.secrets.isEmpty { replacements.append((String(match.output), url.description)) }
    }
    let words = command.matches(of: /(?:"[^"]*"|'[^']*'|\S)+/).map(\.output)
    for (before, word) in zip([""] + words, words) {
      let parts = word.split(separator: "=", maxSplits: 1)
      let isAssignment = parts.count == 2 && isName(parts[0])
      guard isAssignment || before.hasPrefix("-") else { continue }
      let name = isAssignment ? parts[0] : before
      let value = isAssignment ? parts[1] : word
      let secret = value.trimmingCharacters(in: ["\"", "'"])
      // Shorter values, such as that of `--eos-token 2`, would also match unrelated text.
      if isName(name), suggestsSecret(name), secret.count >= 6, !secret.hasPrefix("$"),
        !secret.hasPrefix("--")
      {
        replacements.append((secret, "KEY"))
      }
    }
  }

  public var description: String { cleaned(command) }

  /// Removes the command's secrets from a text, such as the command's output.
  public func cleaned(_ text: String) -> String {
    replacements.reduce(text) { $0.replacing($1.secret, with: $1.shown) }
  }
}

private func isName(_ text: Substring) -> Bool { text.wholeMatch(of: /[A-Za-z0-9_.-]+/) != nil }
