/// A word or a fixed expression of an answer, in a form that ignores inflection and spelling.
struct Term: Hashable, Sendable {
  enum Role: Hashable, Sendable {
    /// A word that can be an answer. Every word that is not in the `Vocabulary` is one.
    case content
    case number
    case unit
    /// An adjective that describes a thing without making it another: a red dog, but not a hot dog.
    case modifier
    case preposition
    /// A verb that usually only links a question to its answer, as "lying" does in "A cat is lying
    /// on the sofa".
    case lightVerb

    case filler
    /// One that may stand for the question's subject.
    case pronoun
    case copula
    case definiteArticle
    /// It can also be the number one.
    case indefiniteArticle
    case negation
    /// A negation that begins a clause, because "a man without a hat" is still a man.
    case without
    case and
    case or
    case of
    /// Begins a clause that adds detail: "with", "which", "because".
    case aside
    /// "Looks like", or "at first", which a contrast may take back.
    case seeming
    /// Begins a clause that sets something against what was said: "but".
    case contrast
    /// Begins a clause that takes it back: "actually".
    case correction
    /// Leaves the answer open: "maybe", "cannot tell".
    case hedge
    /// Makes a number inexact: "more than".
    case bound
    case total
    /// Begins the sentence in which reasoning ends: "therefore".
    case conclusion
    /// Announces the answer: "the answer is".
    case answerLabel
  }

  /// A set of terms that exclude each other.
  enum Group: String, Hashable, Sendable {
    case color, shade, shape, material, size, height, width, age, distance, amount
    case horizontal, vertical, openness, fullness, wetness, cleanliness, place, daytime, posture
    case relation, unit, season, month, weather, mood, power, trend
  }

  static let negation = Term(role: .negation, text: "not")

  var role: Role
  /// A stem, a number in digits, or the English name of a concept.
  var text: String
  var group: Group?
  /// The stem of a concept's word, as it was written.
  var stem: String?
  /// Whether it is in bold, with which chat models mark their answer.
  var isEmphasized = false

  /// Whether two answers that differ in this term say different things.
  var isMeaningful: Bool { isNominal || [.preposition, .lightVerb, .negation].contains(role) }

  /// Whether it can be part of a noun phrase.
  var isNominal: Bool { [.content, .number, .unit, .modifier].contains(role) }

  var isDirection: Bool { group == .horizontal || group == .vertical }

  var isVerbOrNoun: Bool { role == .content || role == .lightVerb }

  var isPerson: Bool { ["person", "man", "woman", "child"].contains(text) }

  /// Whether both are the same word, perhaps in forms that have different stems: "crack" and
  /// "cracked", or "bailan" and "bailando".
  func isRelated(to other: Term) -> Bool {
    if text == other.text { return true }
    guard isVerbOrNoun, other.isVerbOrNoun, group == nil, other.group == nil else { return false }
    let common = zip(text, other.text).prefix { $0 == $1 }.count
    let lengths = [text.count, other.text.count].sorted()
    return common >= max(4, lengths[0] - 2) && lengths[1] - common <= 4
  }

  /// Whether two words may be variants of one, such as a diminutive or a German compound.
  ///
  /// - Parameter known: the question's words, which any answer may have in it.
  func sharesRoot(with other: Term, besides known: Set<String>) -> Bool {
    if excludes(other) { return false }
    let words = [self, other].map { $0.stem ?? $0.text }.sorted { $0.count < $1.count }
    if words[0].count >= 4, words[1].contains(words[0]) { return true }
    let start = zip(words[0], words[1]).prefix { $0 == $1 }.count
    let end = zip(words[0].reversed(), words[1].reversed()).prefix { $0 == $1 }.count
    let endsWithKnown = known.contains { words[0].hasSuffix($0) }
    return start >= 4 && 2 * start > words[0].count
      || end >= 4 && words[0].count > 8 && !endsWithKnown
  }

  /// Whether a sentence with one denies the same sentence with the other. Three dogs are also more
  /// than two, and a cat in a box may also be under a table.
  func isOpposite(of other: Term) -> Bool {
    role != .number && role != .preposition && excludes(other)
  }

  /// Whether both cannot be true of the same thing: other numbers, or "left" and "right".
  func excludes(_ other: Term) -> Bool {
    if text == other.text { return false }
    return role == .number ? other.role == .number : group != nil && group == other.group
  }
}

extension Sequence<Term> {
  var texts: [String] { map(\.text) }

  func contains(_ role: Term.Role) -> Bool { contains { $0.role == role } }
}
