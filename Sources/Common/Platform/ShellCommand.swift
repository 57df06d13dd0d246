/// A command line for `/bin/sh` with placeholders in braces, such as `{model}`.
///
/// Values are passed as environment variables, so the shell never interprets characters in a path.
public struct ShellCommand: Sendable {
  public let text: String
  /// The line for the shell.
  public let line: String
  /// The environment variable for each placeholder.
  public let variables: [String: String]

  /// - Parameter names: the allowed placeholders.
  /// - Returns: nil if a placeholder is quoted together with anything but a plain word. Such a
  ///   string may be a nested command, in which a path would be interpreted as code.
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
    self.text = text
    self.variables = variables
    self.line = line + filled(rest) { "\"$\($0)\"" }
  }

  /// The text from the opening quote to the matching one, or to the end.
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
