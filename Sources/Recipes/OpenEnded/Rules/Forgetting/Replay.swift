import ComdData
public import ComdMessages
public import ComdSharedRules

/// Replay: the student is also trained on its own untrained answers to other instructions about
/// its training images. Without them, it learns to answer everything as the teacher has answered
/// the user's instructions, and ignores a request for another length or format.
///
/// - Source: Shin et al. 2017, Continual Learning with Deep Generative Replay.
public enum Replay {
  /// An instruction for the untrained student, about the images of one that is taught.
  public struct Item: Hashable, Sendable {
    /// It has the id of the taught instruction, and the same prompt up to the last image.
    public var instruction: Instruction
    /// The taught answer, if `instruction` is the taught one with another format.
    var taught: String?

    /// What to train on; nil if the reply is empty, or might contradict the teacher.
    public func answered(with reply: String, isTruncated: Bool) -> AnsweredInstruction? {
      var answered = AnsweredInstruction(instruction, answer: reply, isTruncated: isTruncated)
      answered.isReplayed = true
      if answered.isBlank { return nil }
      guard let taught else { return answered }
      let reference = ReferenceAnswer(taught, to: instruction.text)
      return reference.isShort && reference.match(reply) != .same ? nil : answered
    }
  }

  public static let perImageMax = 2
  /// A longer answer is trained on without an end, so the student does not learn to stop there.
  public static let tokensMax = 48
  /// One in this many is the taught instruction with another format.
  private static let reformattedEvery = 3
  private static let reformattedCharactersMax = 300

  /// The probability that a taught answer brings a replayed one.
  ///
  /// The loss is a mean over tokens, so replayed sentences would drown out answers of one word.
  /// Their number therefore follows the taught words, once there are enough to cover all forms.
  ///
  /// - Parameter words: of all taught answers together.
  public static func share(ofAnswers answers: Int, words: Int) -> Double {
    let shareMax = 0.4
    let enoughForAllForms = 200
    let wordsPerReplay = 50
    let wanted = max(enoughForAllForms, words / wordsPerReplay)
    return min(shareMax, Double(wanted) / Double(max(1, answers)))
  }

  /// What to ask the untrained student. An item's wording depends only on the taught answer that
  /// brings it, so a later iteration can reuse the replies.
  public static func items(beside taught: [AnsweredInstruction], seeds: Seeds) -> [Item] {
    let taughtTexts = Set(Set(taught.map(\.instruction.text)).map { contentWords(of: $0) })
    let taughtWords = taught.lazy.map { words(of: $0.answer).count }.reduce(0, +)
    let share = share(ofAnswers: taught.count, words: taughtWords)
    var textsByImages: [[Digest]: [String]] = [:]
    return taught.sorted { $0.instruction.id < $1.instruction.id }.compactMap { source in
      let images = source.instruction.images
      guard textsByImages[images, default: []].count < perImageMax,
        let item = item(beside: source, share: share, seeds: seeds),
        !taughtTexts.contains(contentWords(of: item.instruction.text)),
        !textsByImages[images, default: []].contains(item.instruction.text)
      else { return nil }
      textsByImages[images, default: []].append(item.instruction.text)
      return item
    }
  }

  private static func item(beside source: AnsweredInstruction, share: Double, seeds: Seeds) -> Item?
  {
    let taught = source.instruction
    var random = SeededRandom(seed: seeds.draw("replay", item: taught.id.number))
    guard random.unit() < share, !source.isBlank else { return nil }

    // A follow-up shares the tokens of its image through the first message of its conversation.
    var messages = taught.prefixThroughImages
    guard messages.last?.texts.isEmpty == true,
      !messages.contains(where: { $0.role == .assistant })
    else { return nil }

    var text = ReplayedInstructions.general[random.below(ReplayedInstructions.general.count)]
    var taughtAnswer: String?
    if random.below(reformattedEvery) == 0, messages.count == taught.messages.count,
      let question = firstSentence(of: taught.text)
    {
      let formats = ReplayedInstructions.formats
      text = question + " " + formats[random.below(formats.count)]
      taughtAnswer = source.answer
    }
    messages[messages.count - 1].parts.append(.text(text))
    let instruction = Instruction(
      id: taught.id, messages: messages, type: .conversation, lineage: taught.lineage)
    return Item(instruction: instruction, taught: taughtAnswer)
  }

  /// Later sentences often ask for a format of their own. Nil if the first is empty or very long.
  private static func firstSentence(of text: String) -> String? {
    let start = String(text.prefix(reformattedCharactersMax + 1))
    let sentence = start.prefixMatch(of: /.+?(?:[.?!](?=\s)|[。？！]|(?=\n)|$)/)?.output
    return sentence.flatMap { $0.count <= reformattedCharactersMax ? String($0) : nil }
  }
}
