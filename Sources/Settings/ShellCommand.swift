/// A command line for `/bin/sh` in which names in braces, such as `{model}`, stand for values.
///
/// The values become environment variables, so that no character of a path has a meaning for the
/// shell.
public struct ShellCommand: Sendable {
  public let text: String
  /// The line for the shell.
  public let line: String
  /// The variables that the line refers to, by the name in braces.
  public let variables: [String: String]

  /// - Parameter names: what may stand in braces.
  /// - Returns: nil if a placeholder is between quotes together with something other than a plain
  ///   word. That may be a command of its own, in which a path would be read as code.
  public init?(_ text: String, names: some Collection<String>) {
    let variables = Dictionary(uniqueKeysWithValues: names.map { ($0, "COMD_\($0.uppercased())") })
    func filled(_ part: Substring, with form: (_ variable: String) -> String) -> String {
      variables.reduce(String(part)) { $0.replacing("{\($1.key)}", with: form($1.value)) }
    }
    var line = ""
    var rest = text[...]
    while let mark = rest.firstIndex(where: { "\\'\"".contains($0) }) {
      line += filled(rest[..<mark]) { "\"$\($0)\"" }
      rest = rest[mark...]
      if rest.first == "\\" {
        line += rest.prefix(2)
        rest = rest.dropFirst(2)
        continue
      }
      let quoted = Self.quoted(rest)
      rest = rest.dropFirst(quoted.count + 2)
      if filled(quoted, with: { _ in "" }) == quoted {
        line += text[mark..<rest.startIndex]
      } else {
        guard filled(quoted, with: { _ in "" }).allSatisfy(Self.isPlain) else { return nil }
        line += "\"" + filled(quoted) { "${\($0)}" } + "\""
      }
    }
    (self.text, self.variables) = (text, variables)
    self.line = line + filled(rest) { "\"$\($0)\"" }
  }

  /// What is between the quote at the beginning and the next one of its kind, or the end.
  private static func quoted(_ text: Substring) -> Substring {
    let inside = text.dropFirst()
    var isEscaped = false
    return inside.prefix { character in
      if isEscaped {
        isEscaped = false
      } else if character == text.first {
        return false
      } else {
        isEscaped = character == "\\" && text.first == "\""
      }
      return true
    }
  }

  private static func isPlain(_ character: Character) -> Bool {
    character.isLetter || character.isNumber || "_./:=,@%+-".contains(character)
  }
}
