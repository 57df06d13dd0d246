public import ComdMessages

/// An instruction with the teacher's answer: `(V_k, X_k, A_k)` of section 3.3.1.
public struct AnsweredInstruction: Hashable, Codable, Sendable {
  public var instruction: Instruction
  public var answer: String
  /// The teacher's answer was truncated at the token limit.
  public var isTruncated: Bool
  /// The teacher's log-probability of each token, in nats; empty if unknown.
  public var logprobs: [Float]
  /// The answer is not the teacher's, but the untrained student's own.
  public var isReplayed = false

  public init(
    _ instruction: Instruction, answer: String, isTruncated: Bool = false, logprobs: [Float] = []
  ) {
    self.instruction = instruction
    self.answer = answer
    self.isTruncated = isTruncated
    self.logprobs = logprobs
  }

  /// The answer is empty or white space only.
  public var isBlank: Bool { answer.allSatisfy(\.isWhitespace) }

  /// What a student is trained on.
  public var turn: Turn<Digest> {
    var text = trimmedAnswer(answer)
    // The last word may be incomplete. Some scripts have no spaces between words.
    if isTruncated, let space = text.lastIndex(where: \.isWhitespace), text[space...].count <= 40 {
      text = trimmedAnswer(String(text[..<space]))
    }
    return Turn(prompt: instruction.messages, answer: text, isTruncated: isTruncated)
  }
}

/// Independent turns about the same images, which make one training sample: `(V_i, C_i)` of eq. 1.
public struct TurnGroup: Hashable, Sendable {
  /// Each has its complete prompt. The prompts are equal up to their last image.
  public var turns: [Turn<Digest>]
  /// The position of the images in `conversation`.
  public var placement: ImagePlacement

  public init(turns: [Turn<Digest>], placement: ImagePlacement) {
    self.turns = turns
    self.placement = placement
  }

  /// The turns as one conversation, with the images in the first only (eq. 2). Nil if a prompt is
  /// more than images and a question: the user has then chosen its context and its order.
  public var conversation: [Turn<Digest>]? {
    var conversation = turns
    for (index, turn) in turns.enumerated() {
      let question = turn.prompt.last?.text ?? ""
      guard turn.prompt == [.user(question, images: turn.images)] else { return nil }
      conversation[index].prompt = [
        .user(question, images: index == 0 ? turn.images : [], placement: placement)
      ]
    }
    return conversation
  }
}

/// Groups the answers about each image, as in eq. 1.
///
/// Turns and groups are reshuffled in each iteration, regardless of the order of `answered`, so
/// that the student cannot overfit to a fixed order. More than `turnsMax` turns are split into
/// several groups. Text-only instructions are not grouped. Blank answers are dropped, so that the
/// student is not trained on empty replies. Whitespace around an answer comes from the tokenizer
/// and is removed. Replayed answers join a group even if it is full, so they add no training step.
///
/// - Parameter seeds: determine the order, and the position of each image (eq. 2).
/// - Source: Li et al. 2023, section 3.3.1.
public func groupByImage(
  _ answered: [AnsweredInstruction], turnsMax: Int, iteration: Int, seeds: Seeds
) -> [TurnGroup] {
  precondition(turnsMax > 0, "at least 1 turn expected, \(turnsMax) given")
  var groups: [TurnGroup] = []
  var groupOf: [[Message<Digest>]: Int] = [:]
  var random = SeededRandom(seed: seeds.turnOrder(iteration: iteration))
  let sorted = answered.sorted { $0.instruction.id < $1.instruction.id }
  for item in random.shuffled(sorted.filter { !$0.isReplayed }) + sorted.filter(\.isReplayed)
  where !item.isBlank {
    let prefix = item.instruction.prefixThroughImages
    if let group = groupOf[prefix], item.isReplayed || groups[group].turns.count < turnsMax {
      groups[group].turns.append(item.turn)
    } else {
      if !prefix.isEmpty { groupOf[prefix] = groups.count }
      let seed = seeds.placement(item.instruction.id, iteration: iteration)
      groups.append(TurnGroup(turns: [item.turn], placement: drawnPlacement(seed: seed)))
    }
  }
  return groups
}

extension Instruction {
  /// The prompt up to its last image; empty if it has none.
  package var prefixThroughImages: [Message<Digest>] {
    var prefix = messages
    while prefix.last?.images.isEmpty == true { prefix.removeLast() }
    while case .text? = prefix.last?.parts.last { prefix[prefix.count - 1].parts.removeLast() }
    return prefix
  }
}

/// Samples one of the two image placements of eq. 2, each with probability ½.
public func drawnPlacement(seed: UInt64) -> ImagePlacement {
  var random = SeededRandom(seed: seed)
  return random.below(2) == 0 ? .beforeQuestion : .afterQuestion
}
