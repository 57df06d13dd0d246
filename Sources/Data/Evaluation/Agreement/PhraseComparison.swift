/// Decides whether the phrases of two replies name the same things.
struct PhraseComparison {
  typealias Phrase = ParsedReply.Phrase
  typealias Answer = ParsedReply.PhraseAnswer

  private let question: Question
  private let replies: [ParsedReply]

  private var language: Language { replies[0].language }
  /// An adjective in a bare answer is part of that answer, and no mere detail.
  private var areBare: Bool { replies.allSatisfy(\.isBare) }

  /// Whether the replies are one sentence with some words replaced.
  private var areAligned: Bool {
    let words = replies.map(\.meaning.texts)
    return words[0].count == words[1].count
      && 3 * zip(words[0], words[1]).count { $0 == $1 } >= 2 * words[0].count
  }

  init(_ a: ParsedReply, _ b: ParsedReply, to question: Question) {
    self.question = question
    replies = [a, b]
  }

  func match() -> AnswerMatch {
    let match = matchAnswers()
    guard match == .undecided, let bare = replies.firstIndex(where: \.isBare) else { return match }
    // However a reply rambles, it does not give an answer whose words it never says.
    let words = replies[bare].meaning.filter { $0.role != .preposition }
    let other = replies[1 - bare].meaning
    let areDenials = words.contains(.negation) || other.contains(.negation)
    return !words.isEmpty && !areDenials && other.count > 8 && areUnrelated(words, other)
      ? .different : .undecided
  }

  private func matchAnswers() -> AnswerMatch {
    guard let a = replies[0].phrases(for: question), let b = replies[1].phrases(for: question)
    else {
      return .undecided
    }
    if a.isNegated || b.isNegated { return matchDenials(a, b) }
    if a.items.isEmpty || b.items.isEmpty { return .undecided }
    let areElaborated = a.isElaborated && b.isElaborated
    // Two descriptions of a whole image may begin alike, and mean other things.
    if areElaborated, question.given.isEmpty { return .undecided }
    let longest = (a.items + b.items).map(\.terms.count).max() ?? 0
    if longest > (language == .chinese ? 8 : 5) { return .undecided }

    if let match = matchMarked(a, with: b) ?? matchMarked(b, with: a) { return match }

    let replaced = substitution(replies[0].meaning, replies[1].meaning)
    let areWhole = !a.isElaborated && !b.isElaborated
    let match =
      question.kind == .activity
      ? matchActivities(a, b) : match(a.items, b.items, areWhole: areWhole)
    switch match {
    case .same:
      // The phrases may be part of a template, and the answer elsewhere.
      let isSharedOpening = a.clause == b.clause && question.given.isDisjoint(with: a.clause.texts)
      return areElaborated && (isSharedOpening || replaced != nil || areAligned)
        ? .undecided : .same
    case _
    where hasEmphasizedWords(of: replies[0], in: b) || hasEmphasizedWords(of: replies[1], in: a):
      return .undecided
    case .different:
      // Two names for one thing often share a word: "roasted peanuts" and "roasted groundnuts".
      let words = [a, b].map { $0.items.flatMap(\.terms) }
      let sharesWord = words[0].contains { words[1].texts.contains($0.text) }
      let hasContradiction = words[0].contains { words[1].contains(where: $0.excludes) }
      let isList = a.items.count > 1 || b.items.count > 1
      let isSameSentence = replaced != nil && replies[0].isBare == replies[1].isBare
      return sharesWord
        && !(hasContradiction || isList || isSameSentence || question.kind == .place)
        ? .undecided : .different
    case .undecided:
      if lacks(a, in: b), lacks(b, in: a) { return .different }
      // The same sentence with another word in the place of the answer.
      guard let (removed, inserted) = replaced, !areBare, areUnrelated(removed, inserted),
        removed.contains(where: a.items.flatMap(\.terms).contains),
        (removed + inserted).contains(where: \.isVerbOrNoun)
      else { return .undecided }
      return .different
    }
  }

  /// Compares an answer in bold, which is certain to be its reply's answer, with one that is not.
  private func matchMarked(_ marked: Answer, with other: Answer) -> AnswerMatch? {
    let words = marked.items.flatMap(\.terms)
    let others = other.items.flatMap(\.terms)
    guard marked.items.count == 1, other.items.count == 1, words.allSatisfy(\.isEmphasized),
      !others.contains(where: \.isEmphasized), question.kind == .phrase,
      Set(words.texts).isDisjoint(with: others.texts)
    else { return nil }
    // The other answer is something that the reply mentions beside its own.
    if Set(others.texts).isSubset(of: marked.scope.texts) {
      return areUnrelated(words, other.scope) ? .different : nil
    }
    // The other reply has it too, after words that the rules have taken for its answer.
    guard let position = other.clause.texts.firstRange(of: words.texts)?.lowerBound else {
      return nil
    }
    let isPlace = other.clause[..<position].last(where: \.isMeaningful)?.role == .preposition
    return isPlace || others.contains(where: { $0.group != nil }) ? nil : .same
  }

  private func hasEmphasizedWords(of reply: ParsedReply, in other: Answer) -> Bool {
    let emphasized = reply.meaning.filter { $0.isEmphasized && !question.given.contains($0.text) }
    return !emphasized.isEmpty && Set(emphasized.texts).isSubset(of: other.clause.texts)
  }

  /// Whether an answer is nowhere in the other's scope, so that it would differ even if the wrong
  /// phrase had been taken for the other.
  private func lacks(_ answer: Answer, in other: Answer) -> Bool {
    let terms = answer.items.flatMap(\.terms)
    let nouns = terms.filter { $0.role != .modifier }
    // An object or a material that both name may be all that two verbs or two nouns have in common.
    let telling = terms.filter { $0.role != .modifier || $0.group == .material }
    return areUnrelated(nouns.isEmpty ? terms : telling, other.scope)
  }

  private func areUnrelated(_ a: some Sequence<Term>, _ b: some Collection<Term>) -> Bool {
    !a.contains { term in
      b.contains { term.isRelated(to: $0) || term.sharesRoot(with: $0, besides: question.given) }
    }
  }

  /// Compares answers of which at least one is like "nothing", or "not a cat".
  private func matchDenials(_ a: Answer, _ b: Answer) -> AnswerMatch {
    let words = [a, b].map { Set($0.items.flatMap(\.terms).texts) }
    if a.isNegated, b.isNegated { return words[0] == words[1] ? .same : .undecided }
    let denied = words[a.isNegated ? 0 : 1]
    let affirmed = words[a.isNegated ? 1 : 0]
    if affirmed == ["empty"] { return denied.isEmpty ? .same : .undecided }
    return denied.isEmpty || !denied.isDisjoint(with: affirmed) ? .different : .undecided
  }

  /// "Reading" is "reading a book", but riding a horse is not riding a bicycle.
  private func matchActivities(_ a: Answer, _ b: Answer) -> AnswerMatch {
    func isPart(_ answer: Answer, of other: Answer) -> Bool {
      let terms = answer.items[0].terms
      // Two stories may begin with the same word.
      if terms.count == 1, answer.isElaborated, other.items[0].terms.count > 1 { return false }
      let hasVerb =
        other.items[0].terms.first?.isRelated(to: terms[0]) == true
        || other.items[0].terms.first?.group == .posture
      return (hasVerb || terms.count > 1)
        && terms.allSatisfy { term in other.clause.contains(where: term.isRelated) }
    }
    if isPart(a, of: b) || isPart(b, of: a) { return .same }
    let actions = [a, b].map { $0.items[0].terms }
    let objects = actions.map { $0.dropFirst() }
    let hasOtherObject =
      actions[0][0].isRelated(to: actions[1][0]) && objects.allSatisfy { !$0.isEmpty }
      && areUnrelated(objects[0], b.scope) && areUnrelated(objects[1], a.scope)
    return hasOtherObject ? .different : .undecided
  }

  /// Compares two lists, in any order. A single phrase is a list of one.
  ///
  /// - Parameter areWhole: the replies say nothing else.
  private func match(_ a: [Phrase], _ b: [Phrase], areWhole: Bool) -> AnswerMatch {
    if a.count == 1, b.count == 1 { return match(a[0], b[0], areWhole: areWhole) }
    if a.flatMap(\.terms).texts == b.flatMap(\.terms).texts { return .same }
    func covers(_ list: [Phrase], _ items: [Phrase]) -> Bool {
      items.allSatisfy { item in list.contains { match(item, $0, areWhole: false) == .same } }
    }
    if covers(a, b), covers(b, a) { return .same }
    func isMissing(_ item: Phrase, from list: [Phrase]) -> Bool {
      list.allSatisfy { match(item, $0, areWhole: true) == .different }
    }
    let lacksItem = a.contains { isMissing($0, from: b) } || b.contains { isMissing($0, from: a) }
    return areWhole && lacksItem ? .different : .undecided
  }

  private func match(_ a: Phrase, _ b: Phrase, areWhole: Bool) -> AnswerMatch {
    let onlyInA = a.terms.filter { !b.terms.texts.contains($0.text) }
    let onlyInB = b.terms.filter { !a.terms.texts.contains($0.text) }
    let sharesTerms = onlyInA.count < a.terms.count
    if onlyInA.contains(where: { term in onlyInB.contains(where: term.excludes) }) {
      return sharesTerms || areWhole ? .different : .undecided
    }
    if !sharesTerms || onlyInA.contains(.content) && onlyInB.contains(.content) {
      let areShort = max(a.terms.count, b.terms.count) <= (language == .chinese ? 6 : 3)
      return areWhole && areShort && areUnrelated(onlyInA, onlyInB) ? .different : .undecided
    }
    if question.kind == .place, let match = matchPrepositions(a, b), match != .same { return match }
    if onlyInA.isEmpty, onlyInB.isEmpty {
      // "Red and blue" is "blue and red", but a dog house is no house dog.
      let orders = [a, b].map { $0.terms.filter { $0.role != .modifier }.texts }
      return orders[0] == orders[1] || a.terms.allSatisfy(\.isDirection) ? .same : .undecided
    }
    let addsOnlyDetail =
      onlyInA.isEmpty ? isDetail(onlyInB, of: a, in: b) : isDetail(onlyInA, of: b, in: a)
    let addsOnlyAdjectives = (onlyInA + onlyInB).allSatisfy { $0.role == .modifier }
    return addsOnlyDetail && (onlyInA.isEmpty || onlyInB.isEmpty || addsOnlyAdjectives)
      ? .same : .undecided
  }

  private func matchPrepositions(_ a: Phrase, _ b: Phrase) -> AnswerMatch? {
    if a.terms.contains(where: \.isDirection) { return nil }
    // Spanish "en" is both, and so are many places in English.
    if Set([a.preposition, b.preposition]) == ["in", "on"] {
      return language == .spanish ? .same : .undecided
    }
    return AnswerMatch(a.preposition, b.preposition)
  }

  /// Whether the terms that only the longer of two phrases has leave the answer the same.
  private func isDetail(_ extra: [Term], of shorter: Phrase, in longer: Phrase) -> Bool {
    // "Left" is "left of the sofa", but not "top left".
    if shorter.terms.allSatisfy(\.isDirection) { return !extra.contains(where: \.isDirection) }
    guard !areBare, shorter.terms.contains(where: { $0.role != .modifier }) else { return false }
    if extra.allSatisfy({ [.modifier, .number, .unit].contains($0.role) }) { return true }
    // A tabby cat is a cat. The compounds for which that fails, such as "hot dog", are concepts.
    // Chinese has too many of them.
    let heads = [shorter, longer].map { language.isHeadInitial ? $0.terms.first : $0.terms.last }
    // An airport terminal is no airport, but whoever is in one is at the other.
    return (heads[0]?.text == heads[1]?.text || question.kind == .place) && language != .chinese
      && extra.count <= 3
  }
}

/// What remains of two texts without their common beginning and end; nil unless that is one or two
/// terms of each, and they have something in common.
func substitution(_ a: [Term], _ b: [Term]) -> (ArraySlice<Term>, ArraySlice<Term>)? {
  let start = zip(a, b).prefix { $0.text == $1.text }.count
  let end = zip(a[start...].reversed(), b[start...].reversed()).prefix { $0.text == $1.text }.count
  let rests = [a, b].map { $0[start...].dropLast(end) }
  guard start + end > 0, rests.allSatisfy({ (1...2).contains($0.count) }) else { return nil }
  return (rests[0], rests[1])
}
