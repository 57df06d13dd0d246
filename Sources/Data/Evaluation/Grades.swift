import ComdMessages

/// The grade of a reply.
public enum Grade: Hashable, Sendable {
  /// From 0 for an incorrect reply to 1 for a correct one.
  case credit(Double)
  /// The reply has no answer in the requested format: it is incorrect, and counted separately.
  case unreadable
  /// Only a reader could grade the reply: it is neither correct nor incorrect.
  case undecided

  /// - Parameter answer: as extracted from a reply; nil if there is none.
  init<Answer: Equatable>(_ answer: Answer?, expected: Answer) {
    self = answer.map { .credit($0 == expected ? 1 : 0) } ?? .unreadable
  }
}

/// Grades a reply. Letters, yes and no are read as a person would read them; `Tally` tries
/// VLMEvalKit's rules first.
///
/// - Parameter question: decides what the answer in a sentence is: see `ReferenceAnswer`.
public func grade(_ reply: String, for expected: ExpectedAnswer, question: String = "") -> Grade {
  switch expected {
  case .exact(let texts):
    agreement(of: reply, with: texts.map { ReferenceAnswer($0, to: question) })
  case .choice(let letter, let choices):
    Grade(chosenLetter(in: answerText(of: reply), choices: choices), expected: letter)
  case .yesNo(let isYes): Grade(saysYes(answerText(of: reply)), expected: isYes)
  case .answers(let texts, .anyNear): nearGrade(reply, texts, question: question)
  case .answers(let references, let metric): .credit(credit(reply, references, by: metric))
  case .like: .undecided
  }
}

/// A reply is correct if it agrees with one reference, and incorrect if it differs from all.
private func agreement(of reply: String, with references: [ReferenceAnswer]) -> Grade {
  let answer = withoutReasoning(reply) ?? ""
  let matches = references.map { $0.match(answer) }
  return matches.contains(.same)
    ? .credit(1) : matches.contains(.undecided) ? .undecided : .credit(0)
}

/// The grade for a table without a metric of its own. Another wording of a sentence is no error.
private func nearGrade(_ reply: String, _ texts: [String], question: String) -> Grade {
  let value = credit(reply, texts, by: .anyNear)
  if value > 0 { return .credit(value) }
  let sentences = texts.filter { words(of: $0).count > 5 }
  return agreement(of: reply, with: sentences.map { ReferenceAnswer($0, to: question) })
}

/// Whether a reply to a yes-or-no question says yes; nil if it says neither or both.
///
/// If the first word is neither, the reply must contain exactly one of the two.
public func saysYes(_ reply: String) -> Bool? {
  let words = normalised(reply).split(separator: " ")
  if words.first == "yes" { return true }
  if words.first == "no" { return false }
  let yes = words.contains("yes")
  let no = words.contains("no")
  return yes == no ? nil : yes
}

/// What follows the last `The answer is`, or else the whole reply.
private func shortAnswer(in reply: String) -> String {
  reply.split(whereSeparator: \.isNewline).lazy.compactMap { statedText(in: $0) }.last ?? reply
}

/// Compares the reply with and without its markup, because `$` or `*` may be part of the answer.
private func isSame(_ reply: String, _ expected: String) -> Bool {
  let wanted = normalised(expected)
  let forms = [reply, shortAnswer(in: reply), shortAnswer(in: answerText(of: withSharps(reply)))]
  return !wanted.isEmpty && forms.contains { normalised($0) == wanted }
}

/// Numbers within 5 % of the expected one, other texts equal after normalization.
func isNear(_ reply: String, _ expected: String) -> Bool {
  guard let wanted = number(expected) else { return isSame(reply, expected) }
  guard let said = number(shortAnswer(in: answerText(of: reply))) else { return false }
  return wanted == 0 ? said == 0 : abs(said - wanted) <= 0.05 * abs(wanted)
}

/// Parses `12`, `1,234.5`, `$3`, `45 %` and `45.`; a percentage is divided by 100.
private func number(_ text: String) -> Double? {
  var plain = text.filter { !$0.isWhitespace && !",$€£¥".contains($0) }
  if plain.hasSuffix(".") { plain.removeLast() }
  let isShare = plain.hasSuffix("%")
  if isShare { plain.removeLast() }
  guard plain.allSatisfy({ $0.isNumber || "+-.".contains($0) }), let value = Double(plain) else {
    return nil
  }
  return isShare ? value / 100 : value
}
