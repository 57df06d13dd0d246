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
/// It compares answers, and not their wording. The kind of the question decides what is taken from
/// each reply: a letter, a yes or no, a number, one of the question's alternatives, or a phrase. So
/// "3" agrees with "I can count three cups", and "I can count four cups" does not. No rule measures
/// how many words two replies share. Where none applies, the match is `undecided`.
///
/// The rules know English, German, French, Spanish and Chinese. In other languages, more answers
/// are undecided. `Tests/Fixtures/Agreement` has the model-labelled pairs on which they are
/// measured.
public struct ReferenceAnswer: Sendable {
  /// Longer texts are only tested for equality, which bounds the time of a comparison.
  private static let parsedBytesMax = 8_000

  public let text: String
  private let question: Question
  private let reply: ParsedReply

  public init(_ text: String, to question: String) {
    self.text = text
    self.question = Question(String(question.suffix(Self.parsedBytesMax)))
    reply = ParsedReply(String(text.prefix(Self.parsedBytesMax)), to: self.question)
  }

  /// The text of a JSON field. It is an extracted value, such as a name, unless it is a sentence.
  public init(field text: String) {
    self.init(text, to: words(of: text).count > 5 ? "Describe it." : "Transcribe it.")
  }

  /// A model's reply without its reasoning; nil if it has no answer, or is a refusal.
  public init?(_ reply: GenerationResult?, to question: String) {
    guard let text = reply.flatMap({ withoutReasoning($0.text) }), !trimmed(text).isEmpty,
      !isRefusal(text)
    else { return nil }
    self.init(text, to: question)
  }

  /// Whether its answer is a letter, a yes or no, a number or a phrase, so that most other answers
  /// can be compared with it without a judge.
  public var isShort: Bool {
    if letter(in: text, reply) != nil || question.kind == .verbatim { return true }
    if question.kind == .open { return reply.meaning.count <= 4 }
    return reply.polarity(for: question) != nil || reply.alternative(for: question) != nil
      || quantity(in: reply) != nil || attributes(in: reply) != nil
      || question.kind != .polar && reply.phrases(for: question)?.isElaborated == false
  }

  /// Nil unless its answer is a yes or a no.
  public var isYes: Bool? { reply.polarity(for: question) }

  /// Compares another reply with this one. An empty reply or a refusal is `different`.
  public func match(_ answer: String) -> AnswerMatch {
    if trimmed(answer) == trimmed(text) { return .same }
    if trimmed(answer).isEmpty || isRefusal(answer) { return .different }
    if normalised(answer) == normalised(text) { return .same }
    guard max(answer.utf8.count, text.utf8.count) <= Self.parsedBytesMax else {
      return question.kind == .verbatim ? .different : .undecided
    }
    let other = ParsedReply(answer, to: question)
    return matchLetters(answer, other) ?? matchTranscriptions(answer, other)
      ?? matchConclusions(other) ?? matchWording(other) ?? matchPhrases(other)
      ?? matchRestatement(other) ?? .undecided
  }

  // MARK: Rules, each of which returns nil if it does not apply

  private func matchLetters(_ answer: String, _ other: ParsedReply) -> AnswerMatch? {
    AnswerMatch(letter(in: text, reply), letter(in: answer, other))
  }

  /// The letter that a reply names, or that of the only choice whose words it has.
  private func letter(in text: String, _ reply: ParsedReply) -> String? {
    guard let choices = question.choices else { return nil }
    if let letter = chosenLetter(in: text, choices: choices) { return letter }
    let said = reply.firstSentence.flatMap(\.terms).filter(\.isMeaningful).texts
    let named = zip(letters, choices).filter { _, choice in
      let words = ParsedReply(choice, to: question).meaning.texts
      return !words.isEmpty && said.contains(words)
    }
    return named.count == 1 && !said.contains(Term.negation.text) ? named[0].0 : nil
  }

  /// A transcription has to have the same words, but a sentence may quote it.
  private func matchTranscriptions(_ answer: String, _ other: ParsedReply) -> AnswerMatch? {
    // A scale "reads" a measurement, whose spelling does not matter.
    let isMeasurement = [reply, other].contains { $0.isBareNumber && $0.meaning.count > 1 }
    guard question.kind == .verbatim, !isMeasurement else { return nil }
    let own = transcription(in: text, reply)
    let others = transcription(in: answer, other)
    if own.text == others.text { return .same }
    return own.isCertain && others.isCertain ? .different : nil
  }

  /// - Returns: `isCertain` is false for a sentence about the text that does not set it off.
  private func transcription(in text: String, _ reply: ParsedReply) -> (
    text: String, isCertain: Bool
  ) {
    let frame = text.prefix { !"\"“„«「:：*".contains($0) }
    let frameTerms = ParsedReply(String(frame), to: question).meaning.texts
    let isFramed = frameTerms.contains {
      question.given.contains($0) || ["read", "say"].contains($0)
    }
    let isSentence =
      isFramed && frameTerms.allSatisfy { question.given.contains($0) || $0.count < 12 }
    guard isSentence, frameTerms.count <= 6 else { return (normalised(text), true) }
    let rest = text.dropFirst(frame.count).drop { "\"“„«「:：* \n".contains($0) }
    let quoted = rest.prefix { !"\"”“»」*".contains($0) }
    return quoted.isEmpty ? (normalised(text), false) : (normalised(String(quoted)), true)
  }

  /// Compares the chosen alternative, the yes or no, the number, or an attribute such as the color.
  private func matchConclusions(_ other: ParsedReply) -> AnswerMatch? {
    let replies = [reply, other]
    if let match = AnswerMatch(reply.alternative(for: question), other.alternative(for: question)) {
      return match
    }
    if let match = AnswerMatch(reply.polarity(for: question), other.polarity(for: question)) {
      // "Yes, it is a cat" does not answer "Can you name the animal?" with yes.
      let saysNothingElse = replies.contains { $0.clauses.count == 1 && $0.isBare }
      let isAnswer = question.kind == .polar || saysNothingElse
      if isAnswer || match == .different { return match }
    }
    // A bare number shows what a question such as "Which year?" asks for.
    let isNumeric =
      replies.contains(where: \.isBareNumber) && question.kind != .polar && question.kind != .open
    if let own = quantity(in: reply, isNumeric: isNumeric),
      let others = quantity(in: other, isNumeric: isNumeric)
    {
      let units = [own, others].compactMap(\.unit)
      if units.count == 2, units[0].text != units[1].text {
        // 500 g may be 0.5 kg, but 5 g is not 5 kg. Three cats may be three animals.
        if units.allSatisfy({ $0.role == .unit }) {
          return own.digits == others.digits ? .different : .undecided
        }
        if own.digits == others.digits, !question.asksForNumber { return nil }
      }
      // 17:42 is 5:42 in the afternoon.
      let minutes = [own, others].map { $0.digits.drop { $0 != ":" } }
      if own.digits != others.digits, !minutes[0].isEmpty, minutes[0] == minutes[1], !units.isEmpty
      {
        return .undecided
      }
      return own.digits == others.digits ? .same : .different
    }
    if let own = attributes(in: reply), let others = attributes(in: other) {
      let shades = replies.map { $0.attributes(.shade, for: question) }
      return own == others && AnswerMatch(shades[0], shades[1]) != .different ? .same : .different
    }
    return isBesideThePoint(other, unlike: reply) || isBesideThePoint(reply, unlike: other)
      ? .different : nil
  }

  private func quantity(in reply: ParsedReply, isNumeric: Bool = false) -> ParsedReply.Quantity? {
    if case .number(let counted) = question.kind {
      return reply.quantity(counting: counted, for: question)
    }
    return isNumeric ? reply.quantity(counting: nil, for: question) : nil
  }

  private func attributes(in reply: ParsedReply) -> Set<String>? {
    guard case .attribute(let group) = question.kind else { return nil }
    return reply.attributes(group, for: question)
  }

  /// Whether a short reply gives no answer of the kind that the other one gives.
  private func isBesideThePoint(_ short: ParsedReply, unlike other: ParsedReply) -> Bool {
    let said = short.meaning
    guard said.count <= 3 else { return false }
    if quantity(in: other) != nil { return !said.contains(.number) && !said.contains(.bound) }
    if other.alternative(for: question) != nil {
      return short.isBare && Set(said.texts).intersection(question.alternatives.texts).count > 1
    }
    let isUnrelated = said.allSatisfy { !question.given.contains($0.text) && $0.role != .number }
    return question.kind == .polar && other.statedPolarity != nil && short.statedPolarity == nil
      && isUnrelated && !said.contains(.negation) && (short.isBare || short.isHedged)
  }

  /// Compares replies that have the same words, apart from function words and from one place.
  private func matchWording(_ other: ParsedReply) -> AnswerMatch? {
    let own = reply.meaning
    let others = other.meaning
    if own.texts == others.texts { return own.isEmpty ? nil : .same }
    if own.isEmpty || others.isEmpty { return .different }

    func isFactual(_ term: Term) -> Bool { term.role == .number || term.role == .negation }
    let rests = [own, others].map { $0.filter { !isFactual($0) }.texts }
    let facts = [own, others].map { $0.filter(isFactual) }
    if rests[0] == rests[1], !rests[0].isEmpty {
      // "Dogs" may be "two dogs".
      let onlyAddsNumbers = facts.contains(where: \.isEmpty) && !facts.joined().contains(.negation)
      return onlyAddsNumbers ? nil : .different
    }

    guard question.kind == .open else { return nil }
    if reply.isBare, other.isBare, !isNested(own, others) { return .different }
    guard let (removed, inserted) = substitution(own, others) else { return nil }
    return removed.contains { term in inserted.contains(where: term.excludes) } ? .different : nil
  }

  /// In any language, a bare answer agrees with a reply that only adds words of the question to it.
  private func matchRestatement(_ other: ParsedReply) -> AnswerMatch? {
    let asked = Set(question.terms.filter { $0.role != .negation }.texts)
    return [(reply, other), (other, reply)].contains { bare, longer in
      let added = longer.meaning.texts.filter { !asked.contains($0) }
      return bare.isBare && !added.isEmpty && bare.meaning.texts == added
    } ? .same : nil
  }

  /// Compares the phrases that answer a question with a short answer.
  private func matchPhrases(_ other: ParsedReply) -> AnswerMatch? {
    let areBare = reply.isBare && other.isBare
    switch question.kind {
    case .open: return nil
    case .number where !areBare || (reply.meaning + other.meaning).contains(.bound): return nil
    case .polar:
      // In a language that the rules do not know, any question looks like a polar one.
      guard areBare, reply.statedPolarity == nil, other.statedPolarity == nil else { return nil }
    default: break
    }
    // One reply names an alternative, and the other may describe it.
    let namesAlternative = [reply, other].contains { $0.alternative(for: question) != nil }
    if namesAlternative, !areBare { return nil }
    return PhraseComparison(reply, other, to: question).match()
  }
}

private func isNested(_ a: [Term], _ b: [Term]) -> Bool {
  Set(a.texts).isSubset(of: b.texts) || Set(b.texts).isSubset(of: a.texts)
}

extension AnswerMatch {
  /// Nil unless both answers are known.
  init?<Answer: Equatable>(_ a: Answer?, _ b: Answer?) {
    guard let a, let b else { return nil }
    self = a == b ? .same : .different
  }
}
