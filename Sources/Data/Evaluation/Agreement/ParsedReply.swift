/// A reply as clauses of terms, from which its answer to a question can be read.
struct ParsedReply: Sendable {
  struct Clause: Sendable {
    var terms: [Term]
    /// The number of its sentence, from 0.
    var sentence: Int
    /// Whether a colon follows, so that it only introduces the next clause.
    var isIntroduction = false

    var isNegated: Bool { terms.contains(.negation) }
    var isAside: Bool { terms.first?.role == .aside }
    var isContrast: Bool { terms.first?.role == .contrast || terms.first?.role == .correction }

    func mentions(_ texts: Set<String>) -> Bool { terms.contains { texts.contains($0.text) } }
  }

  let language: Language
  let clauses: [Clause]
  /// The clauses in which the answer is looked for: those after "the answer is", or those of a
  /// concluding sentence, or else all.
  let statement: [Clause]
  /// The yes or no that the reply says in so many words.
  let statedPolarity: Bool?

  /// - Parameter expectsPolarity: it is compared with a yes or a no.
  init(_ text: String, to question: Question, expectsPolarity: Bool = false) {
    let hasFrame = text.contains("\\boxed{") || text.contains("<answer>")
    let tokens = tokens(of: hasFrame ? answerText(of: text) : text)
    language = Language(of: tokens, fallback: question.language)
    clauses = Self.clauses(of: tokens, in: language)
    statement = Self.statement(in: clauses, for: question)
    statedPolarity = Self.polarity(of: tokens, in: language, isAsked: expectsPolarity)
  }

  /// The terms in which two replies must not differ, if they are to be the same in other words.
  var meaning: [Term] {
    clauses.flatMap(\.terms).filter { $0.isMeaningful || [.or, .hedge, .bound].contains($0.role) }
  }

  /// Whether the reply is a few words, and no sentence.
  var isBare: Bool {
    let terms = clauses.flatMap(\.terms)
    let wordsMax = terms.contains(.lightVerb) ? 2 : 4
    return terms.count(where: \.isMeaningful) <= wordsMax && !terms.contains(.copula)
      && !terms.contains { [.filler, .pronoun, .seeming].contains($0.role) }
  }

  /// The clauses of the statement's first sentence that says anything, unlike "Sure!".
  var firstSentence: [Clause] {
    let first = statement.first { $0.terms.contains(where: \.isMeaningful) }
    return statement.filter { $0.sentence == first?.sentence }
  }

  /// Whether the reply leaves its answer open.
  var isHedged: Bool {
    statement.first { $0.terms.contains { $0.isMeaningful || $0.role == .hedge } }?.terms
      .contains(.hedge) == true
  }

  /// Whether a later clause may take one of the statement back: "It looks red, but it is orange".
  func isCorrected(after index: Int) -> Bool {
    let terms = statement[index].terms
    let later = statement[(index + 1)...].drop { other in
      other.terms.first?.role != .correction && !(other.isContrast && terms.contains(.seeming))
    }
    return later.contains { other in
      !other.isNegated && other.terms.contains { $0.isNominal && !terms.texts.contains($0.text) }
    }
  }

  private static func clauses(of tokens: [Token], in language: Language) -> [Clause] {
    var clauses: [Clause] = []
    var sentence = 0
    var rest = tokens[...]
    while !rest.isEmpty {
      let words = rest.prefix { !$0.isPunctuation }
      let mark = rest.dropFirst(words.count).first?.text
      rest = rest.dropFirst(words.count + 1)
      for (position, term) in language.terms(of: words).enumerated() {
        if position == 0 || [.aside, .contrast, .correction, .without].contains(term.role) {
          clauses.append(Clause(terms: [], sentence: sentence))
        }
        var term = term.role == .without ? .negation : term
        if position == 0, term.text == "that" { term.role = .filler }
        clauses[clauses.count - 1].terms.append(term)
      }
      if mark == Token.colon, !clauses.isEmpty { clauses[clauses.count - 1].isIntroduction = true }
      if mark == Token.sentenceEnd, clauses.last?.isIntroduction == false { sentence += 1 }
    }
    // No article ends a clause, so this is a letter, as in "vitamin A".
    for index in clauses.indices where language == .english {
      guard let last = clauses[index].terms.last, last.role == .indefiniteArticle,
        clauses[index].terms.dropLast().last?.role == .content
      else { continue }
      clauses[index].terms[clauses[index].terms.count - 1].role = .content
    }
    // An answer such as "a can" or "A" has only function words.
    let words = tokens.filter { !$0.isPunctuation }
    if clauses.count == 1, words.count <= 2, let last = clauses[0].terms.last,
      [.filler, .indefiniteArticle, .definiteArticle].contains(last.role),
      words.count == 1 || clauses[0].terms[0].role == .indefiniteArticle
    {
      let isOne = last.role == .indefiniteArticle && language != .english
      clauses[0].terms = [
        isOne ? Term(role: .number, text: "1") : Term(role: .content, text: last.text)
      ]
    }
    return clauses
  }

  private static func statement(in clauses: [Clause], for question: Question) -> [Clause] {
    if let labeled = clauses.lastIndex(where: { $0.terms.contains(.answerLabel) }) {
      var stated = clauses[labeled...].filter { $0.sentence == clauses[labeled].sentence }
      stated[0].terms = Array(stated[0].terms.drop { $0.role != .answerLabel }.dropFirst())
      if stated.contains(where: { $0.terms.contains(where: \.isMeaningful) }) { return stated }
    }
    // As in "Seat: 23A", among other fields.
    let field = clauses.indices.dropLast().first { index in
      let terms = clauses[index].terms
      return clauses[index].isIntroduction && terms.allSatisfy { question.given.contains($0.text) }
    }
    if let field, clauses.count(where: \.isIntroduction) > 2 { return [clauses[field + 1]] }
    let last = clauses.filter { $0.sentence == clauses.last?.sentence }
    let conclusion = Array(last.drop { $0.terms.first?.role != .conclusion })
    // Within a sentence, "so" may also lead away from the question.
    let isAboutQuestion = conclusion.contains { clause in
      clause.mentions(question.given) || clause.terms.contains(where: \.isEmphasized)
    }
    return !conclusion.isEmpty && (conclusion.count == last.count || isAboutQuestion)
      ? conclusion : clauses
  }

  /// Finds a yes or no at the start of a reply, or as a clause of its own, such as "so no".
  ///
  /// - Parameter isAsked: a yes or no is expected, so that "No dogs are visible" says no, too.
  /// - Returns: nil if there is none, or if the reply says both.
  private static func polarity(of tokens: [Token], in language: Language, isAsked: Bool) -> Bool? {
    var found: Set<Bool> = []
    for (number, clause) in tokens.split(whereSeparator: \.isPunctuation).enumerated() {
      guard
        let start = clause.indices.first(where: {
          polarityWords.longestMatch(in: clause[$0...]) != nil
        }),
        let (isYes, length) = polarityWords.longestMatch(in: clause[start...])
      else { continue }
      let before = language.terms(of: clause[..<start])
      let after = language.terms(of: clause[(start + length)...])
      let isLabeled = before.contains(.answerLabel)
      let isOnlyLedIn = before.allSatisfy {
        [.conclusion, .contrast, .correction].contains($0.role)
      }
      guard isLabeled || isOnlyLedIn else { continue }
      // As in "No idea".
      if language.terms(of: clause[start...]).first?.role == .hedge { return nil }
      if after.first?.role == .and || after.first?.role == .or { return nil }
      let isOpening = number == 0 && isAsked && unambiguous.contains(clause[start].text)
      guard after.isEmpty || isOpening else { continue }
      if isLabeled { return isYes }
      found.insert(isYes)
    }
    return found.count == 1 ? found.first : nil
  }

  /// These say yes or no even if no punctuation follows.
  private static let unambiguous: Set = ["yes", "no", "ja", "nein", "oui", "sí"]
}
