/// The phrase with which a reply answers: the words in bold, or else the first that its first
/// sentence adds to the question.
struct FewWords: Sendable {
  private static let wordsMax = 4

  private let terms: [Term]
  /// The spatial preposition before them.
  private let preposition: String?
  private let isNegated: Bool
  private let isList: Bool
  private let isBare: Bool
  /// All that the reply says.
  private let said: [Term]
  /// Whether they are few, and the reply adds nothing else that could be its answer.
  let isWholeAnswer: Bool

  /// Nil if the reply leaves its answer open, or takes it back.
  init?(_ reply: ParsedReply, to question: Question) {
    let sentence = reply.firstSentence.flatMap(\.terms)
    guard !sentence.isEmpty, !reply.isHedged, !reply.isCorrected(after: 0),
      !sentence.contains(.or), !sentence.contains(.bound)
    else { return nil }
    let marked = reply.statement.flatMap(\.terms).filter(\.isEmphasized)
    let isMarked = marked.contains(where: \.isMeaningful)
    let source = isMarked ? marked : sentence
    let phrases = Self.phrases(in: source, besides: question.given, isBare: reply.isBare)
    let phrase = phrases.first ?? []
    let terms = phrase.filter(\.isMeaningful)
    let lead = sentence.prefix { $0 != terms.first }

    self.terms = terms
    let previous = lead.last(where: \.isMeaningful)
    preposition = previous?.role == .preposition && !terms.isEmpty ? previous?.text : nil
    // A reply may repeat the negation of "Who is not wearing a helmet?".
    isNegated = (lead + source).contains(.negation) && !question.terms.contains(.negation)
    isList = phrase.contains(.and)
    isBare = reply.isBare
    said = reply.meaning

    // A sentence that does not take up the question may be a caption or a transcription.
    let takesUpQuestion = sentence.contains { question.given.contains($0.text) }
    let most = isBare || takesUpQuestion || isMarked ? Self.wordsMax : Self.wordsMax / 2
    // Each Chinese character is a term, and most words have two.
    let count = reply.language == .chinese ? terms.count / 2 : terms.count
    isWholeAnswer = phrases.count <= 1 && count <= most && reply.sentences <= (isMarked ? 3 : 1)
  }

  /// The runs of words that are not the question's.
  private static func phrases(in terms: [Term], besides given: Set<String>, isBare: Bool)
    -> [ArraySlice<Term>]
  {
    func runs(of isIncluded: (Term) -> Bool) -> [ArraySlice<Term>] {
      let links: [Term.Role] = [.and, .of, .definiteArticle, .indefiniteArticle]
      return terms.split { !isIncluded($0) && !links.contains($0.role) }
        .filter { $0.contains(where: isIncluded) }
    }
    let new = runs { $0.isNominal && !given.contains($0.text) }
    // In "The woman is holding a cup", she is only the subject of the question's verb.
    let subject = new.prefix(1).filter { run in
      run.allSatisfy { $0.isPerson || !$0.isNominal } && new.count == 2
        && terms[run.endIndex..<new[1].startIndex].contains { given.contains($0.text) }
        && !terms.contains(.aside)
    }
    let verbs = Array(runs { $0.role == .lightVerb && !given.contains($0.text) }.suffix(1))
    // The question may name the answer, as in "What is next to the chair?".
    let repeated = isBare ? runs { $0.isMeaningful && $0.role != .negation } : []
    return [Array(new.dropFirst(subject.count)), verbs, repeated].first { !$0.isEmpty } ?? []
  }

  var onlyRepeatsQuestion: Bool { terms.isEmpty }

  /// Whether they are one number, perhaps with a unit or with what is counted.
  var isNumber: Bool {
    let words = terms.filter { $0.role != .unit }
    return words.first?.role == .number && !words.dropFirst().contains(.number) && words.count <= 2
  }

  /// Compares another reply's words with these, which are a whole answer.
  ///
  /// - Parameter given: the question's words.
  func match(_ other: FewWords, given: Set<String>) -> AnswerMatch {
    let missing = terms.filter { term in !other.terms.contains(where: term.isRelated) }
    let added = other.terms.filter { term in !terms.contains(where: term.isRelated) }
    if isNegated != other.isNegated {
      let deniesThem = missing.isEmpty && added.isEmpty || terms.isEmpty || other.terms.isEmpty
      return deniesThem && other.isWholeAnswer ? .different : .undecided
    }
    if missing.contains(where: { term in added.contains(where: term.excludes) }) {
      return .different
    }
    // Two names for one thing often share a root.
    let lacksWords = !missing.contains { term in
      other.said.contains { term.isRelated(to: $0) || term.sharesRoot(with: $0, besides: given) }
    }
    if !missing.isEmpty, lacksWords, !isNegated {
      // However a reply rambles, it does not give a bare answer whose words it never says.
      if missing.count == terms.count {
        return other.isWholeAnswer || isBare ? .different : .undecided
      }
      if other.isWholeAnswer, missing.count == added.count { return .different }
    }
    if let preposition, let others = other.preposition, preposition != others {
      let isOtherPlace = missing.isEmpty && Set([preposition, others]) != ["in", "on"]
      return isOtherPlace ? .different : .undecided
    }
    guard missing.isEmpty, added.isEmpty else {
      // An adjective in a bare answer is part of that answer, and no mere detail.
      let isDetail = (missing + added).allSatisfy { $0.role == .modifier && !$0.isDirection }
      let sharesNoun = terms.contains { $0.isVerbOrNoun && !missing.contains($0) }
      return isDetail && sharesNoun && !(isBare && other.isBare) ? .same : .undecided
    }
    // "Red and blue" is "blue and red", but a dog house is no house dog.
    let nouns = [terms, other.terms].map { $0.filter { $0.role != .modifier && !$0.isDirection } }
    let isInOrder = nouns[0].elementsEqual(nouns[1]) { $0.isRelated(to: $1) }
    return isList || isInOrder ? .same : .undecided
  }
}
