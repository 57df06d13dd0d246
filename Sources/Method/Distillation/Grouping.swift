public import Domain

/// An instruction with the teacher's answer: `(V_k, X_k, A_k)` of section 3.3.1.
public struct AnsweredInstruction: Hashable, Sendable {
  public var instruction: Instruction
  public var answer: String
  /// The teacher's answer was truncated at the token limit.
  public var isTruncated: Bool
  public init(_ instruction: Instruction, answer: String, isTruncated: Bool = false) {
    self.instruction = instruction
    self.answer = answer
    self.isTruncated = isTruncated
  }

  /// The answer is empty or white space only.
  public var isBlank: Bool { answer.allSatisfy(\.isWhitespace) }

  var turn: Turn {
    var text = trimmed(answer)
    // The last word may be incomplete. Some scripts have no spaces between words.
    if isTruncated, let space = text.lastIndex(where: \.isWhitespace), text[space...].count <= 40 {
      text = trimmed(text[..<space])
    }
    return Turn(question: instruction.text, answer: text, isTruncated: isTruncated)
  }
}

/// Groups single-turn answers into conversations as in eq. 1: all answers about one image become
/// the turns of one conversation.
///
/// Turns and conversations are reshuffled in each iteration, regardless of the order of `answered`,
/// so that the student cannot overfit to a fixed order. More than `turnsMax` turns are split into
/// several conversations. Text-only instructions are not grouped. Blank answers are dropped, so
/// that the student is not trained on empty replies. Whitespace around an answer comes from the
/// tokenizer and is removed.
///
/// - Parameter seeds: determine the order, and the position of each image (eq. 2).
/// - Source: Li et al. 2024, section 3.3.1.
public func groupIntoConversations(
  _ answered: [AnsweredInstruction], turnsMax: Int, iteration: Int, seeds: Seeds
) -> [Conversation] {
  precondition(turnsMax > 0, "at least 1 turn expected, \(turnsMax) given")
  var groups: [[AnsweredInstruction]] = []
  var groupOf: [[Digest]: Int] = [:]
  var random = SeededRandom(seed: seeds.turnOrder(iteration: iteration))
  for item in random.shuffled(answered.sorted { $0.instruction.id < $1.instruction.id })
  where !item.isBlank {
    let images = item.instruction.images
    if let group = groupOf[images], groups[group].count < turnsMax {
      groups[group].append(item)
    } else {
      if !images.isEmpty { groupOf[images] = groups.count }
      groups.append([item])
    }
  }
  return groups.map { group in
    let first = group[0].instruction
    return Conversation(
      images: first.images,
      placement: drawnPlacement(seed: seeds.placement(first.id, iteration: iteration)),
      turns: group.map(\.turn))
  }
}

/// Samples one of the two image placements of eq. 2, each with probability ½.
public func drawnPlacement(seed: UInt64) -> ImagePlacement {
  var random = SeededRandom(seed: seed)
  return random.below(2) == 0 ? .beforeQuestion : .afterQuestion
}
