public import ComdDomain

/// Chooses all difficult instructions and, to prevent forgetting, an equal number of random easy
/// ones. More easy ones are added if needed to reach `least`.
///
/// Unjudged instructions are skipped. The choice does not depend on the order of `assessments`.
///
/// - Parameters:
///   - least: the minimum number to choose, if available.
///   - seed: `Seeds.easySample` of the iteration.
/// - Returns: both in id order.
/// - Source: Li et al. 2023, section 3.3.3.
public func chooseForAugmentation(
  _ assessments: [(id: InstructionID, assessment: Assessment)], atLeast least: Int, seed: UInt64
) -> (difficult: [InstructionID], easy: [InstructionID]) {
  var difficult: [InstructionID] = []
  var easy: [InstructionID] = []
  for (id, assessment) in assessments {
    switch assessment {
    case .judged(_, _, _, difficult: true): difficult.append(id)
    case .judged(_, _, _, difficult: false): easy.append(id)
    case .unjudged: continue
    }
  }
  var random = SeededRandom(seed: seed)
  let count = max(difficult.count, least - difficult.count)
  return (difficult.sorted(), random.shuffled(easy.sorted()).prefix(count).sorted())
}

/// Extracts the new instruction from an augmentor's reply.
///
/// Strips white space, quotation marks and emphasis around the text, and a label such as `New
/// question:` before it. Rejects a reply that is empty, has more than one line, no letter or digit,
/// or more than `charactersMax` characters.
///
/// - Parameter source: the instruction that the augmentor was given. If it has lettered choices,
///   the new one must have them, too; text after the old choices is appended to the new ones.
///   Otherwise, the reply may end with lines of the source, such as a format instruction.
public func cleanProposal(
  _ reply: String, like source: String, charactersMax: Int
) throws(ProposalRejection) -> String {
  var text = bare(reply)
  guard !text.isEmpty else { throw .empty }
  var ending = ""
  if let old = ChoiceQuestion(source) {
    guard let new = ChoiceQuestion(text) else { throw .form("without choices") }
    text = new.question
    ending = "\n" + (new.choices + old.behind).joined(separator: "\n")
  } else if case let lines = nonBlankLines(of: text),
    lines.dropFirst().allSatisfy({ source.contains($0) })
  {
    text = lines.first ?? ""
    ending = lines.dropFirst().map { "\n" + $0 }.joined()
  }
  guard !text.contains(where: \.isNewline) else { throw .form("more than one line") }
  text = bare(text)
  guard !text.isEmpty else { throw .empty }
  guard text.contains(where: { $0.isLetter || $0.isNumber }) else {
    throw .form("no letter or digit")
  }
  text += ending
  guard text.count <= charactersMax else {
    throw .form("longer than \(charactersMax) characters")
  }
  return text
}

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

func nonBlankLines(of text: String) -> [String] {
  text.split(whereSeparator: \.isNewline).map(trimmed).filter { !$0.isEmpty }
}

/// The text of `A. dog`, `A) dog` or `(A) dog`; nil if the line is not this choice.
private func choice(_ line: String, _ letter: Character) -> String? {
  let rest = line.first.map { "(（".contains($0) } == true ? line.dropFirst() : line[...]
  guard rest.first == letter, let mark = rest.dropFirst().first, ".):．）：、".contains(mark) else {
    return nil
  }
  let text = trimmed(rest.dropFirst(2))
  return text.isEmpty ? nil : text
}

/// Strips the labels, quotes and emphasis that models put around the text.
private func bare(_ text: String) -> String {
  withoutMarks(withoutLabel(withoutMarks(trimmed(text))))
}

private let labels = [
  "new question:", "new instruction:", "question:", "instruction:", "new question or instruction:",
  "新问题:", "问题:", "新しい質問:", "質問:", "новый вопрос:", "вопрос:", "nueva pregunta:", "pregunta:",
  "given question:", "nouvelle question:", "neue frage:", "frage:",
]

private func withoutLabel(_ text: String) -> String {
  let start = folded(trimmed(text.prefix(60).filter { !"*#_".contains($0) }))
  guard labels.contains(where: start.hasPrefix),
    let colon = text.firstIndex(where: { ":：".contains($0) })
  else { return text }
  // The label may be emphasized together with its colon.
  return trimmed(text[text.index(after: colon)...].drop { "*_".contains($0) })
}

private func withoutMarks(_ text: String) -> String {
  let pairs = [
    ("**", "**"), ("*", "*"), ("\"", "\""), ("“", "”"), ("„", "“"), ("'", "'"), ("`", "`"),
    ("«", "»"),
    ("「", "」"), ("『", "』"),
  ]
  for (open, close) in pairs
  where text.count >= open.count + close.count && text.hasPrefix(open) && text.hasSuffix(close) {
    let inside = text.dropFirst(open.count).dropLast(close.count)
    if !inside.contains(open), !inside.contains(close) { return trimmed(inside) }
  }
  return text
}
