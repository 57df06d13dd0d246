extension ParsedReply {
  /// Consecutive words that name one thing.
  struct Phrase: Equatable {
    var terms: [Term]
    /// The spatial preposition that belongs to it.
    var preposition: String?
    var isCoordinated = false
    /// Whether it is a verb between a subject and its object, or a possessor.
    var isIncidental = false
  }

  /// A short answer that is no yes or no, and no number.
  struct PhraseAnswer {
    /// One phrase, or the items of a list. It is empty for an answer such as "nothing".
    var items: [Phrase]
    var isNegated: Bool
    /// Whether the reply has content besides the items and the words of the question.
    var isElaborated: Bool
    /// The clause in which the answer was found.
    var clause: [Term]
    /// The terms among which the answer is for certain: those of its clause if that repeats the
    /// question or is marked as the answer, and otherwise all.
    var scope: [Term]
  }

  /// Nil if the reply leaves its answer open, or takes it back.
  func phrases(for question: Question) -> PhraseAnswer? {
    guard !isHedged, let index = answerClause(for: question) else { return nil }
    let clause = statement[index]
    if clause.terms.contains(.or) || isCorrected(after: index) { return nil }
    // A reply may repeat the negation of "Who is not wearing a helmet?".
    let isNegated = clause.isNegated && !question.terms.contains(.negation)
    var items = items(in: clause, for: question)
    if items.isEmpty, !isNegated {
      // The question may name the answer, as in "What is next to the chair?".
      guard isBare, question.alternatives.isEmpty else { return nil }
      items = split(clause.terms, without: []).suffix(1)
    }
    // "Venice, Italy" is one place.
    let isMarked = items.flatMap(\.terms).contains(where: \.isEmphasized)
    let listed = question.kind == .place ? [] : furtherItems(after: index)
    let further = listed.filter { !isMarked || $0.terms.contains(where: \.isEmphasized) }
    items += further.flatMap { split($0.terms, without: question.given) }

    let covered = question.given.union(items.flatMap(\.terms).texts)
    let isElaborated = statement.flatMap(\.terms).contains {
      $0.isNominal && !covered.contains($0.text)
    }
    let attached = statement[(index + 1)...].prefix(while: \.isAttached)
    let isAnchored =
      clause.mentions(question.given) || clause.terms.contains(where: \.isEmphasized)
      || isListItem(clause)
    return PhraseAnswer(
      items: items, isNegated: isNegated, isElaborated: isElaborated, clause: clause.terms,
      scope: (isAnchored ? ([clause] + attached + further).flatMap(\.terms) : meaning)
        .filter { $0.isMeaningful && !question.given.contains($0.text) })
  }

  /// The first clause that says something new about the question, or else about anything.
  private func answerClause(for question: Question) -> Int? {
    func isNew(_ term: Term) -> Bool {
      (term.isNominal || term.role == .lightVerb || term.role == .negation)
        && !question.given.contains(term.text)
    }
    var candidates = statement.indices.filter { index in
      let clause = statement[index]
      // As in "not a cat, but a dog".
      let isDenial = clause.isNegated && statement.dropFirst(index + 1).first?.isContrast == true
      return clause.terms.contains(where: isNew) && !clause.isIntroduction && !isDenial
    }
    if candidates.isEmpty {
      candidates = statement.indices.filter { statement[$0].terms.contains(where: \.isMeaningful) }
    }
    guard let first = candidates.first else { return nil }
    // A bare answer may come first, and its explanation after it.
    if first == 0, isListItem(statement[first]) { return first }
    let emphasized = candidates.first { statement[$0].terms.contains(where: \.isEmphasized) }
    // In "She is eating with chopsticks", the main clause has only a verb.
    let hasOnlyVerb = !statement[first].terms.contains { isNew($0) && $0.role != .lightVerb }
    if hasOnlyVerb, question.kind != .activity, candidates.contains(first + 1),
      statement[first + 1].isAttached
    {
      return first + 1
    }
    let main = candidates.filter { !statement[$0].isAside }
    let inFirstSentence = main.filter { statement[$0].sentence == statement[first].sentence }
    let anchored = inFirstSentence.first {
      statement[$0].mentions(question.given) || statement[$0].terms.contains(.copula)
    }
    return emphasized ?? anchored ?? inFirstSentence.first ?? first
  }

  private func items(in clause: Clause, for question: Question) -> [Phrase] {
    let own = clause.terms.filter { !question.given.contains($0.text) }
    if question.kind == .activity {
      let predicate = own.drop { !$0.isVerbOrNoun || $0.isPerson }
      // The place follows the action, except in Chinese.
      let before = predicate.prefix { $0.role != .preposition }
      let after = predicate.dropFirst(before.count)
      let action = language == .chinese && after.contains(where: \.isVerbOrNoun) ? after : before
      let terms = action.filter(\.isVerbOrNoun)
      return terms.isEmpty ? [] : [Phrase(terms: terms)]
    }
    var phrases = split(clause.terms, without: question.given)
    for (index, phrase) in phrases.enumerated() where phrase.terms.contains(where: \.isEmphasized) {
      phrases[index].terms = phrase.terms.filter(\.isEmphasized)
    }
    func rank(_ index: Int) -> Int {
      let phrase = phrases[index]
      if phrase.terms.contains(where: \.isEmphasized) { return 0 }
      if phrase.isCoordinated, index > 0 { return 5 }
      // In "The black cat is on a chair", the adjective belongs to the question's cat.
      if phrase.isIncidental || phrase.terms.allSatisfy({ $0.role == .modifier }) { return 4 }
      let isPlace = phrase.preposition != nil || phrase.terms.contains(where: \.isDirection)
      guard isPlace == (question.kind == .place) else { return 3 }
      // In "The people are playing tennis", they are only the subject.
      return phrase.terms.allSatisfy(\.isPerson) ? 2 : 1
    }
    guard let main = phrases.indices.min(by: { rank($0) < rank($1) }) else {
      let others = own.filter { $0.role == .lightVerb || $0.role == .preposition && isBare }
      return others.isEmpty || clause.isNegated ? [] : [Phrase(terms: others)]
    }
    return [phrases[main]] + phrases[(main + 1)...].prefix(while: \.isCoordinated)
  }

  /// The clauses that continue a list, which may be a subject: "A cup and a fork are here".
  private func furtherItems(after index: Int) -> [Clause] {
    let items = listItems(after: index)
    // Without "and", what follows a sentence after a comma is an apposition.
    if !isBare, !isListItem(statement[index]), items.last?.terms.contains(.and) != true {
      return []
    }
    guard isListItem(statement[index]),
      let last = statement.dropFirst(index + 1 + items.count).first,
      last.sentence == statement[index].sentence,
      last.terms.prefix(while: { $0.role != .copula }).contains(.and)
    else { return items }
    return items + [last]
  }

  /// Splits a clause into phrases, which end at function words and at the words of the question.
  private func split(_ terms: [Term], without given: Set<String>) -> [Phrase] {
    var phrases: [Phrase] = []
    var next = Phrase(terms: [])
    var isOpen = false
    for (position, term) in terms.enumerated() {
      if term.isNominal, !given.contains(term.text) {
        let previous = terms[..<position].last
        if !isOpen || previous?.isPerson == true && language != .chinese {
          let following = terms.dropFirst(position + 1).first?.role
          let hasArticle = following == .definiteArticle || following == .indefiniteArticle
          let isParticiple =
            previous?.role == .seeming
            || language == .english && term.text.count > 4 && term.text.hasSuffix("ed")
          let later = terms.dropFirst(position + 1).prefix(2).texts
          let isPossessor = later.first == "'s" || later.contains("的")
          next.isIncidental =
            hasArticle && previous != nil || isParticiple && following == .preposition
            || isPossessor
          phrases.append(next)
          next = Phrase(terms: [])
        }
        phrases[phrases.count - 1].terms.append(term)
        isOpen = true
        continue
      }
      switch term.role {
      // "A cup of tea" is one phrase.
      case .of: continue
      case .definiteArticle, .indefiniteArticle:
        if language != .chinese, terms.contains(.of) { continue }
      // Chinese has postpositions.
      case .preposition where language == .chinese:
        if isOpen { phrases[phrases.count - 1].preposition = term.text }
      // So is "un diagramme en barres".
      case .preposition where language == .french && term.stem == "en" && isOpen: continue
      case .preposition: next = Phrase(terms: [], preposition: term.text)
      // "A black and white cat" is one phrase, too.
      case .and where isOpen && phrases.last?.terms.last?.role == .modifier: continue
      case .and: next = Phrase(terms: [], isCoordinated: true)
      default: next = Phrase(terms: [])
      }
      isOpen = false
    }
    return phrases
  }
}
