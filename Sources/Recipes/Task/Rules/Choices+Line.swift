import ComdMessages

extension Choices {
  /// Splits a list of names as a line of CSV: `sand, water, "snow, ice"`.
  ///
  /// A name in double quotes is kept as it is, and a quote within it is written twice. Any other
  /// name loses the white space around it, and may contain quotes, as `5" nail` does.
  ///
  /// - Throws: `Invalid` if a quoted name is not closed, or if text follows it.
  public static func names(inLine line: String) throws(Invalid) -> [String] {
    // In a string's characters, a comma or a quote would merge with a combining mark after it.
    var rest = line.unicodeScalars[...]
    var names: [String] = []
    repeat {
      rest = rest.drop { $0.properties.isWhitespace }
      let quoted = rest.first == "\"" ? try takeQuotedName(from: &rest) : nil
      let untilComma = rest.prefix { $0 != "," }
      rest = rest[untilComma.endIndex...]
      let unquoted = trimmed(String(untilComma))
      if let quoted, !unquoted.isEmpty {
        throw Invalid(
          description: "expected a comma after the quoted choice \(quoted.debugDescription); put "
            + "the whole name in quotes, and write a quote within it twice")
      }
      names.append(quoted ?? unquoted)
    } while rest.popFirst() != nil
    return names
  }

  private static func takeQuotedName(from rest: inout Substring.UnicodeScalarView) throws(Invalid)
    -> String
  {
    rest.removeFirst()
    var name = ""
    while let scalar = rest.popFirst() {
      if scalar == "\"" {
        guard rest.first == "\"" else { return name }
        rest.removeFirst()
      }
      name.unicodeScalars.append(scalar)
    }
    throw Invalid(
      description: "the quote before \(String(name.prefix(40)).debugDescription) is never closed")
  }
}
