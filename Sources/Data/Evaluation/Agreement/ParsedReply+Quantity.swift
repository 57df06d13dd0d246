extension ParsedReply {
  struct Quantity: Equatable {
    var digits: String
    /// The unit next to it, or else the word that follows it.
    var unit: Term?
  }

  /// The number that the reply gives; nil if it is inexact, or may be any of several.
  ///
  /// - Parameter counted: the thing that is counted, for which "a" is 1 and "no" is 0.
  func quantity(counting counted: String?, for question: Question) -> Quantity? {
    let mentions = statement.indices.flatMap { numbers(in: $0, counting: counted, for: question) }
    let candidates = mentions.filter { $0.isExplicit || $0.isBeforeCounted }
    guard !isHedged, let first = candidates.first ?? mentions.first else { return nil }
    func only(_ isIncluded: (NumberMention) -> Bool) -> NumberMention? {
      let found = candidates.filter(isIncluded)
      return Set(found.map(\.quantity.digits)).count == 1 ? found.first : nil
    }
    // "Nine penguins in total, and four are in the water" answers how many are in the water.
    let condition = question.given.subtracting([counted ?? ""])
    let meetsCondition = counted == nil ? nil : only { $0.meets(condition) }
    let hasOtherCondition = candidates.count > 1 && meetsCondition?.hasNoun == false
    let chosen =
      only(\.isEmphasized) ?? (hasOtherCondition ? meetsCondition : nil) ?? only(\.isTotal)
      ?? leading(first, among: mentions, question, isCounting: counted != nil)
    guard let chosen else { return nil }
    let terms = statement[chosen.clause].terms
    let isRange = terms.contains(.or) && terms.count { $0.role == .number } > 1
    let isTakenBack = isCorrected(after: chosen.clause) && candidates.count > 1
    return terms.contains(.bound) || isRange || isTakenBack ? nil : chosen.quantity
  }

  /// The number of a reply that marks none as its answer. That is the first one about the question,
  /// unless it may be only a part, as in "two on the left and one on the right".
  private func leading(
    _ first: NumberMention, among mentions: [NumberMention], _ question: Question,
    isCounting: Bool
  ) -> NumberMention? {
    if mentions.count == 1 || statement[first.clause].isIntroduction && first.isExplicit {
      return first
    }
    guard isCounting else {
      let aboutQuestion = mentions.first { statement[$0.clause].mentions(question.given) }
      let sentences = [aboutQuestion, first].map { $0.map { statement[$0.clause].sentence } }
      return sentences[0] == sentences[1] ? aboutQuestion : first
    }
    // "Five, three dogs and two cats."
    let values = mentions.filter(\.isExplicit).compactMap { Double($0.quantity.digits) }
    if values.count > 2, values[0] == values.dropFirst().reduce(0, +) { return first }

    let opening = mentions.filter {
      statement[$0.clause].sentence == statement[mentions[0].clause].sentence
    }
    if opening.count == 1, opening[0].quantity.digits == "0", !first.isBeforeCounted {
      return opening[0]
    }
    let main = mentions.first(where: \.isBeforeCounted) ?? first
    let sentence = statement[main.clause].sentence
    guard main.isBeforeCounted || main.isExplicit,
      sentence == statement[mentions[0].clause].sentence
    else { return nil }
    let others = mentions.filter { $0 != main && $0.quantity.digits != "0" }
    let mayBeAdded = others.contains { other in
      let clause = statement[other.clause]
      if clause.sentence != sentence || clause.isAside { return false }
      // Other things are not added to the counted ones, and "a" is rarely a count.
      if main.isBeforeCounted {
        return other.isBeforeCounted || other.isExplicit && !other.hasNoun && other.isCoordinated
      }
      return other.isCoordinated || other.isExplicit && main.hasNoun
    }
    // "Three, two standing and one sitting" is complete, and so is "Two: one red, one blue".
    let parts = others.filter { $0.isExplicit || $0.isBeforeCounted }.compactMap {
      Double($0.quantity.digits)
    }
    let isBrokenDown = parts.count > 1 && Double(main.quantity.digits) == parts.reduce(0, +)
    return mayBeAdded && !isBrokenDown ? nil : main
  }

  private struct NumberMention: Equatable {
    var quantity: Quantity
    /// The index of its clause in `statement`, and its position there.
    var clause: Int
    var position: Int
    /// False for an article or a negation.
    var isExplicit: Bool
    var hasNoun: Bool
    var isBeforeCounted: Bool
    var isCoordinated: Bool
    var isTotal: Bool
    var isEmphasized: Bool
    /// The texts of the terms after it in its clause.
    var following: [String]

    func meets(_ condition: Set<String>) -> Bool {
      !condition.isEmpty && condition.isSubset(of: following)
    }
  }

  private func numbers(in clause: Int, counting counted: String?, for question: Question)
    -> [NumberMention]
  {
    let terms = statement[clause].terms
    return terms.indices.compactMap { position in
      let term = terms[position]
      let before = terms[..<position]
      let after = terms[(position + 1)...]
      guard let digits = digits(of: term, between: before, and: after, isCounting: counted != nil),
        !question.given.contains(digits) || terms.count(where: { $0.role == .number }) == 1
      else { return nil }
      let noun = after.drop {
        [.of, .definiteArticle, .filler, .copula].contains($0.role)
          && term.role != .indefiniteArticle
      }
      .prefix { $0.isNominal && $0.role != .number }
      let neighbors = after.prefix(1) + before.suffix(1)
      let previous = before.last { $0.role != .filler && $0.role != .pronoun }
      return NumberMention(
        quantity: Quantity(
          digits: digits,
          unit: neighbors.first { $0.role == .unit } ?? after.prefix(1).first(where: \.isNominal)),
        clause: clause, position: position, isExplicit: term.role == .number || term.isEmphasized,
        hasNoun: after.first?.isNominal == true,
        isBeforeCounted: noun.contains {
          $0.isRelated(to: Term(role: .content, text: counted ?? ""))
        },
        isCoordinated: previous?.role == .and,
        isTotal: term.role == .number && terms.contains(.total) && !before.contains(.number),
        isEmphasized: term.isEmphasized, following: after.prefix { $0.role != .number }.texts)
    }
  }

  /// The number that a term stands for in its clause; nil if it is none, or is not asserted.
  private func digits(
    of term: Term, between before: ArraySlice<Term>, and after: ArraySlice<Term>, isCounting: Bool
  ) -> String? {
    if before.contains(.negation) { return nil }
    switch term.role {
    case .number:
      // As in "three of the eight slices".
      let followsPart = before.drop { $0.role != .number }.dropFirst().prefix(2).contains(.of)
      let isWhole = followsPart || before.suffix(2).map(\.role) == [.of, .definiteArticle]
      return isWhole ? nil : term.text
    case .indefiniteArticle where isCounting:
      let isInPlace = before.last.map { [.preposition, .of, .aside].contains($0.role) } == true
      return isInPlace || after.first?.role == .total || after.first?.role == .number ? nil : "1"
    case .negation where isCounting:
      return before.contains(.number) || after.first?.role == .number ? nil : "0"
    default: return nil
    }
  }
}
