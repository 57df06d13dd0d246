public import ComdMessages

/// Whether two replies give the same answer to a question.
public enum AnswerMatch: Sendable {
  case same
  case different
  /// Only a reader could tell, such as for two descriptions in other words.
  case undecided
}

/// An answer with which others are compared: the teacher's, or a label. This is comd's one
/// definition of agreement for free text.
///
/// The reference decides how it is compared (`ShortAnswer`). If it is a letter, a yes or no, a
/// number or a few words, rules take the same from the other reply. So "3" agrees with "I can count
/// three cups", and "I can count four cups" does not. A longer reference agrees only with its own
/// text, and other replies are `undecided`.
///
/// The rules know English, German, French, Spanish and Chinese. In other languages, more answers
/// are undecided. `Tests/Fixtures/Agreement` has the model-labelled pairs on which they are
/// measured.
public struct ReferenceAnswer: Sendable {
  /// Longer texts are only tested for equality, which bounds the time of a comparison.
  private static let parsedBytesMax = 8_000

  public let text: String
  private let question: Question
  private var short: ShortAnswer?

  public init(_ text: String, to question: String) {
    self.text = text
    self.question = Question(String(question.suffix(Self.parsedBytesMax)))
    guard text.utf8.count <= Self.parsedBytesMax else { return }
    short = ShortAnswer(ParsedReply(text, to: self.question), text: text, to: self.question)
  }

  /// The text of a JSON field. It is an extracted value, such as a name, unless it is a sentence.
  public init(field text: String) {
    self.init(text, to: "")
    if words(of: text).count <= 5 { short = .verbatim }
  }

  /// A model's reply without its reasoning; nil if it has no answer, or is a refusal.
  public init?(_ reply: GenerationResult?, to question: String) {
    guard let text = reply.flatMap({ withoutReasoning($0.text) }), !trimmed(text).isEmpty,
      !isRefusal(text)
    else { return nil }
    self.init(text, to: question)
  }

  /// Whether most other answers can be compared with it without a judge.
  public var isShort: Bool { short != nil }

  /// Nil unless its answer is a yes or a no.
  public var isYes: Bool? {
    if case .yesOrNo(let isYes) = short { isYes } else { nil }
  }

  /// Compares another reply with this one. An empty reply or a refusal is `different`.
  public func match(_ answer: String) -> AnswerMatch {
    if trimmed(answer) == trimmed(text) { return .same }
    if trimmed(answer).isEmpty || isRefusal(answer) { return .different }
    if normalised(answer) == normalised(text) { return .same }
    guard let short, answer.utf8.count <= Self.parsedBytesMax else { return .undecided }

    let other = ParsedReply(answer, to: question, expectsPolarity: isYes != nil)
    let match: AnswerMatch? =
      switch short {
      case .verbatim: .different
      case .letter(let letter): AnswerMatch(letter, other.letter(in: answer, for: question))
      case .alternative(let chosen): AnswerMatch(chosen, other.alternative(for: question))
      case .yesOrNo(let isYes): matchPolarity(isYes, other)
      case .number(let quantity, let counted):
        other.quantity(counting: counted, for: question).map(quantity.match)
      case .words(_, let isYes) where other.statedPolarity != nil:
        AnswerMatch(isYes, other.statedPolarity) ?? .undecided
      case .words(let own, _):
        differsInEnding(answer)
          ? .undecided : FewWords(other, to: question).map { own.match($0, given: question.given) }
      }
    return match ?? (isBesideThePoint(other, unlike: short) ? .different : .undecided)
  }

  /// "There are no dogs" may also answer how many there are.
  private func matchPolarity(_ isYes: Bool, _ other: ParsedReply) -> AnswerMatch? {
    let count = other.quantity(counting: nil, for: question)
    return AnswerMatch(isYes, other.polarity(for: question))
      ?? (isYes || !other.isBare ? nil : AnswerMatch("0", count?.digits))
  }

  /// "Hotels" names the same thing as "hotel", but it is a wrong transcription.
  private func differsInEnding(_ answer: String) -> Bool {
    let texts = [text, answer].map { words(of: $0) }
    guard texts.allSatisfy({ $0.count == 1 }) else { return false }
    let stems = [text, answer].map { ParsedReply($0, to: question).meaning }
    return stems[0].count == 1 && stems[0][0].stem == nil
      && stems[1].contains(where: stems[0][0].isRelated)
  }

  /// Whether a bare reply gives no answer of the kind that the reference gives.
  private func isBesideThePoint(_ other: ParsedReply, unlike short: ShortAnswer) -> Bool {
    let said = other.meaning
    guard other.isBare || other.isHedged, said.count <= 3 else { return false }
    return switch short {
    case .number: !said.contains(.number) && !said.contains(.bound)
    case .alternative: Set(said.texts).intersection(question.alternatives.texts).count != 1
    case .yesOrNo:
      said.allSatisfy {
        !question.given.contains($0.text) && ![.number, .negation].contains($0.role)
      }
    case .letter, .words, .verbatim: true
    }
  }
}

extension ParsedReply.Quantity {
  fileprivate func match(_ other: Self) -> AnswerMatch {
    let units = [unit, other.unit].compactMap(\.self)
    if units.count == 2, units[0].text != units[1].text {
      // 500 g may be 0.5 kg, but 5 g is not 5 kg. Three cats may be three animals.
      if units.allSatisfy({ $0.role == .unit }) {
        return digits == other.digits ? .different : .undecided
      }
      if digits == other.digits { return .undecided }
    }
    // 17:42 is 5:42 in the afternoon.
    let minutes = [digits, other.digits].map { $0.drop { $0 != ":" } }
    if digits != other.digits, !minutes[0].isEmpty, minutes[0] == minutes[1], !units.isEmpty {
      return .undecided
    }
    return digits == other.digits ? .same : .different
  }
}

extension AnswerMatch {
  /// Nil unless both answers are known.
  init?<Answer: Equatable>(_ a: Answer?, _ b: Answer?) {
    guard let a, let b else { return nil }
    self = a == b ? .same : .different
  }
}
