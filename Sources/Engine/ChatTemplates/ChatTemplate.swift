public import Domain

/// A model family's chat template: the text and special tokens around the system prompt, the user
/// messages and the assistant messages.
///
/// `P` of eq. 2 is the system prompt; `<STOP>` is `stop`. User and model text becomes `.text` and
/// is never parsed for special tokens; only the template itself adds `.special`.
///
/// - Source: Li et al. 2024, eq. 2 and 3, figure 3.
public struct ChatTemplate: Hashable, Codable, Sendable {
  /// The name used in the settings.
  public let name: String
  /// The special token that ends an answer: `<STOP>` of figure 3.
  public let stop: String

  /// The start of every conversation.
  var opening: [PromptPart]
  /// Wraps the system prompt; nil if the family has none. Omitted when the prompt is empty.
  var system: Frame?
  /// Used when the system prompt is empty: the model's default system prompt, if it has one.
  var withoutSystem: [PromptPart] = []
  /// Before each user message.
  let question: [PromptPart]
  /// Follows `question` if the first user message does not begin with an image.
  var textLead: [PromptPart] = []
  /// Around the images if they come before the first question.
  var imagesFirst = Frame(before: [], after: [.text("\n")])
  /// Around the images if they come after the first question; nil: they always come first.
  var imagesLast: Frame? = Frame(before: [.text("\n")], after: [])
  /// Between a question and its answer; contains the instruction's `<STOP>` if the family has one.
  let questionEnd: [PromptPart]
  /// Used instead in all turns but the last, which alone has a reasoning model's empty think block.
  var earlierQuestionEnd: [PromptPart]?
  /// Directly before and after an answer's text; trained with it.
  public let answerLead: String
  let answerTail: String
  /// Between an answer's `<STOP>` and the next question.
  let nextTurn: [PromptPart]
  /// White space around questions and answers is removed.
  var trims = false

  struct Frame: Hashable, Codable, Sendable {
    var before: [PromptPart] = []
    /// Between two images.
    var between: [PromptPart] = []
    var after: [PromptPart] = []
  }

  /// The template for a model whose tokenizer prepends these special tokens to every input. Other
  /// programs add them if the template does not.
  public func beginning(with specialTokens: [String]) -> ChatTemplate {
    var template = self
    if opening.isEmpty { template.opening = specialTokens.map(PromptPart.special) }
    return template
  }

  /// A reply that must be one of these texts, in this family's format.
  public func choice(of texts: [String]) -> ReplyForm { .choice(texts, lead: answerLead) }

  /// Special tokens that end generation, for `Sampling.stops`.
  public var stops: [String] { [stop] }

  /// All special tokens that the template emits, sorted. They must be in the model's vocabulary.
  public var specialTokens: [String] {
    let frames = [system, imagesFirst, imagesLast].compactMap(\.self).flatMap {
      $0.before + $0.between + $0.after
    }
    let parts = [
      opening, frames, withoutSystem, question, textLead, questionEnd, earlierQuestionEnd ?? [],
      nextTurn,
    ].joined()
    var names: Set<String> = [stop]
    for case .special(let name) in parts { names.insert(name) }
    return names.sorted()
  }

  /// Renamed members are encoded under their names from 1.0.
  private enum CodingKeys: String, CodingKey {
    case name, stop, opening, system, withoutSystem, question, textLead, questionEnd
    case earlierQuestionEnd, answerLead, answerTail, nextTurn, trims
    case imagesFirst = "picturesFirst"
    case imagesLast = "picturesLast"
  }
}

extension ChatTemplate {
  /// The prompt for an answer: `[P, V, Q]` or `[P, Q, V]`, then later turns (eq. 2).
  ///
  /// - Parameters:
  ///   - system: `P`; ignored if the template has no system prompt.
  ///   - preamble: begins the first question, before its images if the family allows that.
  ///   - images: `V`, one after another; empty for a conversation without an image.
  ///   - placement: whether the images come before or after the first question.
  ///   - history: turns before this question, answers included.
  ///   - question: `Q_t`, the question to answer.
  /// - Returns: without a preamble, exactly the parts with which `trainingSample` of the same
  ///   conversation begins.
  public func prompt(
    system: String, preamble: String = "", images: [Digest],
    placement: ImagePlacement = .beforeQuestion,
    history: [Turn] = [], question: String
  ) -> Prompt {
    var builder = PartBuilder()
    appendConversation(
      to: &builder, system: system, preamble: preamble, images, placement, turns: history,
      open: question)
    return Prompt(builder.parts.map(\.part))
  }

  /// A conversation as a training sample, with the loss on answers and their `<STOP>` only (eq. 3).
  /// For a truncated answer, the loss covers its tokens but not the `<STOP>`.
  ///
  /// - Parameters:
  ///   - conversation: `(V_i, C_i)` of eq. 1; at least one turn.
  ///   - system: `P`; ignored if the template has no system prompt.
  public func trainingSample(_ conversation: Conversation, system: String) -> TrainingSample {
    precondition(!conversation.turns.isEmpty, "a conversation has at least one turn")
    var builder = PartBuilder()
    appendConversation(
      to: &builder, system: system, conversation.images, conversation.placement,
      turns: conversation.turns, open: nil)
    return TrainingSample(builder.parts)
  }

  /// A sample in which each turn is an independent single-turn prompt, as at inference. The image
  /// comes first, as a shared prefix.
  public func singleTurnSample(_ conversation: Conversation, system: String) -> TrainingSample {
    precondition(!conversation.turns.isEmpty, "a conversation has at least one turn")
    let samples = conversation.turns.map { turn in
      let alone = Conversation(
        images: conversation.images, placement: .beforeQuestion, turns: [turn])
      return trainingSample(alone, system: system).parts
    }
    let imageEnd = samples[0].lastIndex { if case .image = $0.part { true } else { false } }
    guard samples.count > 1, let imageEnd else { return TrainingSample(samples[0]) }
    return TrainingSample(
      Array(samples[0][...imageEnd]),
      branches: samples.map { Array($0[(imageEnd + 1)...]) })
  }

  private func appendConversation(
    to builder: inout PartBuilder, system text: String, preamble: String = "", _ images: [Digest],
    _ placement: ImagePlacement, turns: [Turn], open: String?
  ) {
    builder.append(opening + systemParts(text))
    let questions = turns.map(\.question) + (open.map { [$0] } ?? [])
    for (index, asked) in questions.map(cleaned).enumerated() {
      builder.append(index == 0 ? [] : nextTurn)
      builder.append(question)
      builder.append(
        index == 0 ? illustrated(preamble, asked, by: images, placement) : [.text(asked)])
      builder.append(index + 1 < questions.count ? earlierQuestionEnd ?? questionEnd : questionEnd)
      if index < turns.count {
        let turn = turns[index]
        builder.append(
          .text(answerLead + cleaned(turn.answer) + (turn.isTruncated ? "" : answerTail)),
          trained: true)
        builder.append(.special(stop), trained: !turn.isTruncated)
      }
    }
  }

  func systemParts(_ text: String) -> [PromptPart] {
    guard let system, !text.isEmpty else { return withoutSystem }
    return system.before + [.text(text)] + system.after
  }

  private func cleaned(_ text: String) -> String { trims ? trimmed(text) : text }

  /// `[V, Q]` or `[Q, V]`; with a preamble, `[preamble, V, Q]`.
  private func illustrated(
    _ preamble: String, _ question: String, by images: [Digest], _ placement: ImagePlacement
  ) -> [PromptPart] {
    let whole = PromptPart.text(
      [preamble, question].filter { !$0.isEmpty }.joined(separator: "\n\n"))
    if images.isEmpty { return textLead + [whole] }
    func shown(_ frame: Frame) -> [PromptPart] {
      frame.before + images.map { [PromptPart.image($0)] }.joined(separator: frame.between)
        + frame.after
    }
    guard var last = imagesLast else { return shown(imagesFirst) + [whole] }
    if placement == .afterQuestion || question.isEmpty && !preamble.isEmpty {
      return textLead + [whole] + shown(last)
    }
    if preamble.isEmpty { return shown(imagesFirst) + [whole] }
    last.after = imagesFirst.after
    return textLead + [.text(preamble)] + shown(last) + [.text(question)]
  }
}

/// Collects parts and joins adjacent texts of one kind, so that they are tokenised together.
private struct PartBuilder {
  var parts: [TrainingPart] = []

  mutating func append(_ added: [PromptPart]) {
    for part in added { append(part) }
  }

  mutating func append(_ part: PromptPart, trained: Bool = false) {
    guard case .text(let text) = part else {
      parts.append(TrainingPart(part, trained: trained))
      return
    }
    guard !text.isEmpty else { return }
    if let last = parts.last, last.trained == trained, case .text(let before) = last.part {
      parts[parts.count - 1].part = .text(before + text)
    } else {
      parts.append(TrainingPart(part, trained: trained))
    }
  }
}
