public import ComdMessages

/// A model family's chat template: the text and special tokens around the system prompt, the user
/// messages and the assistant messages.
///
/// `P` of eq. 2 is the system prompt; `<STOP>` is `stop`. User and model text becomes `.text` and
/// is never parsed for special tokens; only the template itself adds `.special`.
///
/// - Source: Li et al. 2023, eq. 2 and 3, figure 3.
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
  /// The parts that precede each user message.
  let question: [PromptPart]
  /// Follows `question` if the first user message does not begin with an image.
  var textLead: [PromptPart] = []
  /// Around the images at the start of a message; `after` also follows those in its middle.
  var imagesFirst = Frame(before: [], after: [.text("\n")])
  /// Around the images after a text; nil if the template moves all images to the start.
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
  /// Replaces `nextTurn`, `question` and `imagesFirst.before` if a later user message begins with
  /// an image; nil if it is their concatenation.
  var nextTurnWithImage: [PromptPart]?
  /// Between two adjacent text parts of a message; nil is a newline.
  var betweenTexts: String?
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
      nextTurn, nextTurnWithImage ?? [],
    ].joined()
    var names: Set<String> = [stop]
    for case .special(let name) in parts { names.insert(name) }
    return names.sorted()
  }
}

extension ChatTemplate {
  /// Whether images stay where a message has them. LLaVA's templates move them before its text.
  public var keepsImagePositions: Bool { imagesLast != nil }

  /// The prompt for the answer to the last message, as `apply_chat_template` renders it with
  /// `add_generation_prompt`.
  ///
  /// - Parameters:
  ///   - messages: an optional system message, then user and assistant messages in alternation,
  ///     ending with the user's. Only user messages have images.
  ///   - system: `P`, the system prompt for messages that have none. A template without a system
  ///     role ignores it, and puts a system message before the first user message.
  /// - Returns: exactly the parts with which `trainingSample` of the same messages begins.
  public func prompt(_ messages: [Message<Digest>], system: String = "") -> Prompt {
    Prompt(render(messages.map { ($0, .none) }, system: system).map(\.part))
  }

  /// A conversation as a training sample, with the loss on answers and their `<STOP>` only (eq. 3).
  /// For a truncated answer, the loss covers its tokens but not the `<STOP>`.
  ///
  /// - Parameters:
  ///   - turns: `C_i` of eq. 1; at least one.
  ///   - system: as for `prompt`.
  public func trainingSample(_ turns: [Turn<Digest>], system: String = "") -> TrainingSample {
    precondition(!turns.isEmpty, "a conversation has at least one turn")
    let messages = turns.flatMap { turn -> [(Message<Digest>, Loss)] in
      turn.prompt.map { ($0, .none) }
        + [(.assistant(turn.answer), turn.isTruncated ? .text : .textAndStop)]
    }
    return TrainingSample(render(messages, system: system))
  }

  /// A sample of independent turns, each with its complete prompt, as at inference. They share
  /// their prefix up to the last image, which is therefore encoded once.
  ///
  /// - Precondition: there is at least one turn, and all prompts are equal up to their last image.
  public func singleTurnSample(_ turns: [Turn<Digest>], system: String = "") -> TrainingSample {
    let samples = turns.map { trainingSample([$0], system: system).parts }
    guard samples.count > 1 else { return TrainingSample(samples[0]) }
    let imageEnd = samples[0].lastIndex { if case .image = $0.part { true } else { false } }
    let prefix = samples[0].prefix(imageEnd.map { $0 + 1 } ?? 0)
    precondition(samples.allSatisfy { $0.starts(with: prefix) }, "the turns share no prefix")
    return TrainingSample(Array(prefix), branches: samples.map { Array($0[prefix.count...]) })
  }

  /// The tokens of a message that count towards the loss.
  private enum Loss { case none, text, textAndStop }

  private func render(
    _ all: [(message: Message<Digest>, loss: Loss)], system defaultSystem: String
  ) -> [SamplePart] {
    let own = all.prefix { $0.message.role == .system }.map(\.message)
    var messages = Array(all.dropFirst(own.count))
    let systemPrompt = own.flatMap(\.texts).joined(separator: betweenTexts ?? "\n")
    if system == nil, !systemPrompt.isEmpty, !messages.isEmpty {
      let text = messages[0].message.parts.prefix { if case .image = $0 { true } else { false } }
      messages[0].message.parts.insert(.text(systemPrompt), at: text.count)
    }
    var builder = PartBuilder()
    builder.append(opening + systemParts(own.isEmpty ? defaultSystem : systemPrompt))
    let lastQuestion = messages.lastIndex { $0.message.role != .assistant }
    for (index, (message, loss)) in messages.enumerated() {
      if message.role == .assistant {
        let text = answerLead + joined(message.texts) + (loss == .text ? "" : answerTail)
        builder.append(.text(text), trained: loss != .none)
        builder.append(.special(stop), trained: loss == .textAndStop)
      } else {
        builder.append(userParts(message, isFirst: index == 0))
        builder.append(index == lastQuestion ? questionEnd : earlierQuestionEnd ?? questionEnd)
      }
    }
    return builder.parts
  }

  func systemParts(_ text: String) -> [PromptPart] {
    guard let system, !text.isEmpty else { return withoutSystem }
    return system.before + [.text(text)] + system.after
  }

  private func joined(_ texts: [String]) -> String {
    (trims ? texts.map { trimmed($0) } : texts).joined(separator: betweenTexts ?? "\n")
  }

  /// A user message with the tokens before it.
  private func userParts(_ message: Message<Digest>, isFirst: Bool) -> [PromptPart] {
    let content =
      keepsImagePositions
      ? message.parts : message.images.map { .image($0) } + message.texts.map { .text($0) }
    let afterText = imagesLast ?? imagesFirst
    var parts: [PromptPart]
    switch (content.first, isFirst) {
    case (.image?, true): parts = question + imagesFirst.before
    case (.image?, false): parts = nextTurnWithImage ?? nextTurn + question + imagesFirst.before
    case (_, true): parts = question + textLead
    case (_, false): parts = nextTurn + question
    }
    var frame = imagesFirst
    for (index, part) in content.enumerated() {
      switch (index > 0 ? content[index - 1] : nil, part) {
      case (.text?, .text): parts.append(.text(betweenTexts ?? "\n"))
      case (.text?, .image):
        frame = afterText
        parts += frame.before
      case (.image?, .image): parts += frame.between
      case (.image?, .text): parts += imagesFirst.after
      case (nil, _): break
      }
      switch part {
      case .text(let text): parts.append(.text(joined([text])))
      case .image(let digest): parts.append(.image(digest))
      }
    }
    if case .image? = content.last { parts += afterText.after }
    return parts
  }
}

/// Collects parts and joins adjacent texts of one kind, so that they are tokenised together.
private struct PartBuilder {
  var parts: [SamplePart] = []

  mutating func append(_ added: [PromptPart]) {
    for part in added { append(part) }
  }

  mutating func append(_ part: PromptPart, trained: Bool = false) {
    if part == .text("") { return }
    if case .text(let text) = part, let last = parts.last, last.trained == trained,
      case .text(let before) = last.part
    {
      parts[parts.count - 1].part = .text(before + text)
    } else {
      parts.append(SamplePart(part, trained: trained))
    }
  }
}
