import ComdData
public import ComdMessages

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
    let plain = withoutBold(written)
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
