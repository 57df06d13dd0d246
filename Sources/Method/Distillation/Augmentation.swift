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
/// It may be JSON, or text with an introduction, Markdown, a label such as `New question:`, and an
/// answer or a remark after the instruction.
///
/// - Parameter source: the instruction that the augmentor was given. If it has lettered choices,
///   the new one must have them, too; text after the old choices is appended to the new ones.
///   Otherwise, the reply may end with lines of the source, such as a format instruction.
/// - Throws: for a reply without an instruction, such as a refusal, and for an instruction of more
///   than `charactersMax` characters.
public func cleanProposal(
  _ reply: String, like source: String, charactersMax: Int
) throws(ProposalRejection) -> String {
  let spoken = withoutReasoning(reply) ?? ""
  let written = structuredItems(in: spoken).map { $0.first ?? "" } ?? spoken
  guard !trimmed(written).isEmpty else { throw .empty }
  if isRefusal(written) { throw .form("a refusal") }

  var stem = written
  var ending = ""
  if let old = ChoiceQuestion(source) {
    let plain = written.replacing("**", with: "")
    guard let new = ChoiceQuestion(plain) else { throw .form("without choices") }
    let lines = nonBlankLines(of: plain).prefix { choice($0, "A") == nil }
    stem = lines.filter { !isChatter($0) || $0.contains("?") }.joined(separator: " ")
    if stem.isEmpty { throw .empty }
    ending = "\n" + (new.choices + old.behind).joined(separator: "\n")
  }
  // Its choices make any sentence a question, such as one that they complete.
  let found = instruction(in: stem, like: source) ?? (ending.isEmpty ? nil : stem)
  guard let text = found.map({ $0 + ending }) else { throw .form("not a question") }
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
