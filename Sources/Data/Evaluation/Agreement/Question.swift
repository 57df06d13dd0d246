/// The words of a question, which show what is new in a reply. They never choose the comparison.
struct Question: Sendable {
  let language: Language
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
    let tokens = tokens(of: asking)
    let language = text.contains("¿") ? .spanish : Language(of: tokens, isQuestion: true)
    let clauses = tokens.split(whereSeparator: \.isPunctuation).map(language.terms)
    self.language = language
    terms = Array(clauses.joined())
    given = Set(terms.filter { $0.isNominal || $0.role == .lightVerb }.texts)
    alternatives = Self.alternatives(in: clauses)
  }

  /// Breaks "Which? A) square B) oval" into lines.
  private static func withChoicesOnLines(_ text: String) -> String {
    "ABCDEF".filter { text.contains($0) }.reduce(text) { text, letter in
      text.replacing(" \(letter)) ", with: "\n\(letter)) ").replacing(
        " (\(letter)) ", with: "\n\(letter)) "
      ).replacing(" \(letter). ", with: "\n\(letter). ")
    }
  }

  /// Whether it asks if something exists, as "Is there a dog in the room?" does.
  var isExistential: Bool {
    terms.contains { ["there", "any", "gibt", "y", "hay", "有", "有没有"].contains($0.text) }
  }

  /// The sentences with a question mark, or else the whole text.
  private static func askingSentences(of text: String) -> String {
    let parts = folded(text).split(separator: "?", omittingEmptySubsequences: false).dropLast()
    let sentences = parts.map { part in
      let line =
        part.split(whereSeparator: \.isNewline).last { !$0.allSatisfy(\.isWhitespace) } ?? ""
      return line.split(separator: ". ").last ?? ""
    }
    return sentences.isEmpty ? text : sentences.joined(separator: ", ")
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
