import ComdMessages

/// A multiple-choice question, with its choices on the lines `A. …`, `B. …`.
public struct ChoiceQuestion: Hashable, Sendable {
  /// The text before the choices, on one line.
  public var question: String
  /// At least two, each with its letter, joined into one line. The last choice has no terminator,
  /// so it is assumed to span as many lines as the previous one.
  public var choices: [String] = []
  /// The lines after the choices.
  public var behind: [String] = []

  /// - Returns: nil for a text without choices.
  public init?(_ text: String) {
    // Most questions are one line of ASCII.
    if text.utf8.allSatisfy({ 0x20..<0x80 ~= $0 }) { return nil }
    let lines = nonBlankLines(of: text)
    guard let start = lines.firstIndex(where: { choice($0, "A") != nil }) else { return nil }
    question = lines[..<start].joined(separator: " ")
    var rest = lines[start...]
    var length = 1
    for letter in "ABCDEFGHIJ" {
      guard let place = rest.firstIndex(where: { choice($0, letter) != nil }),
        let text = choice(rest[place], letter)
      else { break }
      if let last = choices.indices.last {
        length = 1 + place - rest.startIndex
        choices[last] = ([choices[last]] + rest[..<place]).joined(separator: " ")
      }
      choices.append("\(letter). \(text)")
      rest = rest[(place + 1)...]
    }
    guard let last = choices.indices.last, last > 0 else { return nil }
    choices[last] = ([choices[last]] + rest.prefix(length - 1)).joined(separator: " ")
    behind = Array(rest.dropFirst(length - 1))
  }
}

package func nonBlankLines(of text: String) -> [String] {
  text.split(whereSeparator: \.isNewline).map(trimmed).filter { !$0.isEmpty }
}

/// The text of `A. dog`, `A) dog` or `(A) dog`; nil if the line is not this choice.
package func choice(_ line: String, _ letter: Character) -> String? {
  let rest = line.first.map { "(（".contains($0) } == true ? line.dropFirst() : line[...]
  guard rest.first == letter, let mark = rest.dropFirst().first, ".):．）：、".contains(mark) else {
    return nil
  }
  let text = trimmed(rest.dropFirst(2))
  return text.isEmpty ? nil : text
}
