/// What a question asks for, which decides what part of a reply is its answer.
struct Question: Sendable {
  /// An expression that shows the kind of a question.
  enum Cue: Hashable, Sendable {
    case count, quantity, place, activity, verbatim, explanation
    case attribute(Term.Group)
    /// Any other interrogative.
    case wh
    case polar
    /// A verb with which a polar question may begin.
    case auxiliary
  }

  enum Kind: Equatable, Sendable {
    /// The answer is yes or no.
    case polar
    /// The answer is a number. `counted` is the thing that is counted, if there is one.
    case number(counted: String?)
    case attribute(Term.Group)
    case place
    case activity
    /// The answer is a text in the image, whose wording matters.
    case verbatim
    /// The answer is any other short phrase.
    case phrase
    /// The answer is a description or an explanation.
    case open
  }

  let language: Language
  let kind: Kind
  /// The terms of the sentence that asks, without a format instruction.
  let terms: [Term]
  /// The texts of those terms that an answer may repeat without saying anything.
  let given: Set<String>
  /// The texts of the lettered choices; nil if there are none.
  let choices: [String]?
  /// The alternatives of a question such as "Is it open or closed?", by one term each.
  let alternatives: [Term]

  init(_ text: String) {
    let lettered = ChoiceQuestion(text) ?? ChoiceQuestion(Self.withChoicesOnLines(text))
    choices = lettered?.choices.map { String($0.dropFirst(3)) }
    let asking = Self.askingSentences(of: lettered?.question ?? text)
    let tokens = tokens(of: asking.text)
    let language = text.contains("¿") ? .spanish : Language(of: tokens, isQuestion: true)
    let clauses = tokens.split(whereSeparator: \.isPunctuation).map(language.terms)
    self.language = language
    terms = Array(clauses.joined())
    given = Set(terms.filter { $0.isNominal || $0.role == .lightVerb }.texts)
    alternatives = Self.alternatives(in: clauses)
    kind =
      asking.count > 1 ? .open : Self.kind(of: tokens, in: language, isAsking: asking.count > 0)
  }

  /// Breaks "Which? A) square B) oval" into lines.
  private static func withChoicesOnLines(_ text: String) -> String {
    "ABCDEF".reduce(text) { text, letter in
      text.replacing(" \(letter)) ", with: "\n\(letter)) ").replacing(
        " (\(letter)) ", with: "\n\(letter)) "
      ).replacing(" \(letter). ", with: "\n\(letter). ")
    }
  }

  var asksForNumber: Bool { if case .number = kind { true } else { false } }

  /// Whether it asks if something exists, as "Is there a dog in the room?" does.
  var isExistential: Bool {
    terms.contains { ["there", "any", "gibt", "y", "hay", "有", "有没有"].contains($0.text) }
  }

  /// The sentences with a question mark and their number, or else the whole text.
  private static func askingSentences(of text: String) -> (text: String, count: Int) {
    let parts = folded(text).split(separator: "?", omittingEmptySubsequences: false).dropLast()
    let sentences = parts.map { part in
      let line =
        part.split(whereSeparator: \.isNewline).last { !$0.allSatisfy(\.isWhitespace) } ?? ""
      return line.split(separator: ". ").last ?? ""
    }
    // "What color is it? Red or blue?" is one question.
    let count = sentences.count { $0.split(separator: " ").count > 3 }
    return sentences.isEmpty ? (text, 0) : (sentences.joined(separator: ", "), max(1, count))
  }

  private static func kind(of tokens: [Token], in language: Language, isAsking: Bool) -> Kind {
    var cues: [(cue: Cue, start: Int, end: Int)] = []
    var position = 0
    while position < tokens.count {
      let match = language.vocabulary.cues.longestMatch(in: tokens[position...])
      let end = position + (match?.length ?? 1)
      if let match { cues.append((match.value, position, end)) }
      position = end
    }
    func has(_ cue: Cue) -> Bool { cues.contains { $0.cue == cue } }

    // "Can you tell me what it is?" only looks like a polar question.
    let isRequest = tokens.dropFirst().first?.text == "you" && has(.wh) || has(.explanation)
    let opensWithVerb = cues.first?.cue == .auxiliary && cues.first?.start == 0 && !isRequest
    let isCounting = has(.count) && tokens.dropFirst().first?.text == "you"
    if has(.polar) || opensWithVerb && !isCounting { return .polar }
    if has(.explanation) { return .open }
    if let count = cues.first(where: { $0.cue == .count }) {
      let words = tokens[count.end...].drop(while: language.isMeasureWord)
      let rest = language.terms(of: words.prefix { !$0.isPunctuation })
      return .number(counted: rest.first { $0.role == .content }?.text)
    }
    if has(.quantity) { return .number(counted: nil) }
    if has(.place) { return .place }
    if has(.activity) { return .activity }
    // Many languages mark a polar question only by its question mark.
    let mayBePolar = isAsking && !has(.wh) && !has(.verbatim)
    for case (.attribute(let group), _, _) in cues {
      let namesOne = language.terms(of: tokens[...]).contains { $0.group == group }
      return mayBePolar && namesOne ? .polar : .attribute(group)
    }
    if mayBePolar { return .polar }
    if has(.verbatim) { return .verbatim }
    return has(.wh) ? .phrase : .open
  }

  /// Takes the terms next to "or" that are not on both of its sides, and similar ones that end
  /// the clauses before: "red" and "blue" in "Is the red car or the blue car larger?".
  private static func alternatives(in clauses: [[Term]]) -> [Term] {
    guard let last = clauses.lastIndex(where: { $0.contains(.or) }),
      let or = clauses[last].firstIndex(where: { $0.role == .or })
    else { return [] }
    let before = (clauses[..<last].joined() + clauses[last][..<or]).filter(\.isMeaningful)
    let after = clauses[last][or...].filter(\.isMeaningful)
    guard let first = before.last(where: { !after.texts.contains($0.text) }),
      let second = after.first(where: { !before.texts.contains($0.text) })
    else { return [] }
    let listed = clauses[..<last].compactMap(\.last).filter {
      $0.role == first.role && $0.group == first.group
    }
    return listed + [first, second]
  }
}
