// The answers that are one of a few. Each function returns nil where a reader might find another
// answer than the rule would.

extension ParsedReply {
  /// The reply's yes or no. It may also be implied: "I don't see any dogs", "The door is closed".
  func polarity(for question: Question) -> Bool? {
    if let statedPolarity { return statedPolarity }
    let asked = question.terms.filter(\.isMeaningful)
    guard question.alternatives.isEmpty, !isHedged,
      !asked.contains(.negation), !asked.texts.contains("free")
    else { return nil }
    // "Nobody is in the water."
    if statement.first?.terms.first?.role == .negation { return false }
    guard let index = restatement(of: asked), !isCorrected(after: index) else { return nil }
    let clause = statement[index]
    let said = clause.terms.filter { $0.isMeaningful && $0.role != .negation }
    let new = said.filter { term in !asked.contains(where: term.isRelated) }
    let missing = asked.filter { term in !said.contains(where: term.isRelated) }
    // The question is about what precedes its place: the people in "Are people on the beach?".
    let topic = asked.prefix { $0.role != .preposition }.last ?? asked.last
    let hasTopic = topic.map { !missing.contains($0) } == true
    let isOpposite = new.contains { term in
      term.text == "free" && hasTopic
        || missing.contains { term.text == "un" + $0.text || term.isOpposite(of: $0) }
    }
    if clause.isNegated {
      let deniesIt =
        !new.contains(where: \.isNominal) || hasTopic || !missing.contains(where: \.isNominal)
      return deniesIt && !isOpposite ? false : nil
    }
    if isOpposite { return false }
    // Chinese says yes by repeating the verb.
    if language == .chinese, new.isEmpty { return true }

    // "The dog chases the cat" does not say that the cat chases the dog.
    let order = said.filter(\.isVerbOrNoun).compactMap { term in
      asked.firstIndex(where: term.isRelated)
    }
    guard order == order.sorted() || language != .english, hasTopic else { return nil }
    if missing.isEmpty { return true }
    // The subject and the place may be left out, but no number, adjective or relation.
    let place = asked.drop { $0.role != .preposition }
    let isAboutPlace = !question.isExistential && !place.isEmpty
    let mayBeLeftOut = missing.allSatisfy { term in
      term.role == .lightVerb || place.contains(term) && !isAboutPlace
        || term == asked.first && term.role == .content && clause.terms.first?.role == .pronoun
    }
    return mayBeLeftOut ? true : nil
  }

  /// The first clause with the most words of the question.
  private func restatement(of asked: [Term]) -> Int? {
    func overlap(_ index: Int) -> Int {
      asked.count {
        $0.role != .preposition && statement[index].terms.contains(where: $0.isRelated)
      }
    }
    let meaningful = statement.indices.filter {
      statement[$0].terms.contains(where: \.isMeaningful)
    }
    // The denial of the question's last word outweighs the rest: "He wears a shirt, but no tie".
    let denial = meaningful.first { index in
      statement[index].isNegated
        && asked.suffix(1).contains { statement[index].terms.contains(where: $0.isRelated) }
    }
    let best = meaningful.max { overlap($0) < overlap($1) }
    return best.map(overlap) == asked.count ? best : denial ?? best
  }

  /// The one of the question's alternatives that the reply affirms.
  func alternative(for question: Question) -> String? {
    func chosen(in clause: Clause) -> [String] {
      // In "It is closed, and lies on an open book", only the first part is the answer.
      let rest = clause.terms.drop { term in !question.alternatives.contains(where: term.isRelated)
      }
      let part = rest.prefix(1) + rest.dropFirst().prefix { isBare || $0.role != .preposition }
      // "Wired" is related to "wireless".
      let exact = question.alternatives.texts.filter(part.texts.contains)
      return exact.isEmpty
        ? question.alternatives.filter { part.contains(where: $0.isRelated) }.texts : exact
    }
    let affirmed = statement.indices.filter {
      !statement[$0].isNegated && !statement[$0].isAside && !chosen(in: statement[$0]).isEmpty
    }
    guard !isHedged, let index = affirmed.first, !isCorrected(after: index) else { return nil }
    let clauses = (isBare ? affirmed : [index]).map { statement[$0] }
    // "The dog is smaller" does not say that the dog is the larger one.
    let criteria = question.terms.filter { !question.alternatives.contains($0) }
    let isReversed = clauses.flatMap(\.terms).contains { term in
      !question.given.contains(term.text) && term.isNominal
        && criteria.contains(where: term.excludes)
    }
    let found = Set(clauses.flatMap(chosen))
    return found.count == 1 && !isReversed ? found.first : nil
  }
}
