/// What a language's words mean for the comparison of answers. It is built from the word lists in
/// `FunctionWords.swift` and `Concepts.swift`, in which spaces separate the entries, and an
/// underscore joins the words of one expression.
struct Vocabulary: Sendable {
  /// By `Language.rawValue`.
  static let all = Language.allCases.map(Vocabulary.init)

  /// The Chinese classifiers, which follow a number or a demonstrative.
  static let measureWords = Set(
    "个只条张辆本位名把件头匹朵棵座台架杯瓶块根支双种盏扇艘颗片幅层间顶栋盆碗盘面道次份人岁点元米".map(String.init))

  private(set) var terms = Expressions<Term>()
  /// The terms that are also recognized in other forms, by their stems.
  private(set) var inflectedTerms: [String: Term] = [:]
  private(set) var numbers: [String: Int] = [:]
  /// The words by which the language is recognized.
  private(set) var functionWords: Set<String> = []

  private init(_ language: Language) {
    let lists = FunctionWords(language)
    for (role, list) in lists.roles {
      for entry in entries(of: list) {
        terms[entry] = role == .negation ? .negation : Term(role: role, text: entry.joined())
        if entry.count == 1 { functionWords.insert(entry[0]) }
      }
    }
    functionWords.formUnion(entries(of: lists.interrogatives).joined())
    for entry in entries(of: lists.lightVerbs) {
      add(Term(role: .lightVerb, text: language.stem(of: entry.joined())), as: entry, in: language)
    }
    for entry in entries(of: lists.adjectives) {
      add(Term(role: .modifier, text: language.stem(of: entry.joined())), as: entry, in: language)
    }
    for concept in Concept.all {
      for entry in entries(of: concept.spellings[language.rawValue]) {
        var term = concept.term
        term.stem = language.stem(of: entry.joined())
        add(term, as: entry, in: language)
      }
    }
    var value = -1
    for entry in lists.numbers.split(whereSeparator: \.isWhitespace) {
      let parts = entry.split(separator: "=")
      value = parts.dropFirst().first.flatMap { Int($0) } ?? value + 1
      for spelling in parts[0].split(separator: "/") { numbers[String(spelling)] = value }
    }
  }

  private mutating func add(_ term: Term, as entry: [String], in language: Language) {
    terms[entry] = term
    if entry.count == 1, !term.isNominal { functionWords.insert(entry[0]) }
    let inflects = entry.count == 1 && term.role != .preposition
    guard inflects else { return }
    inflectedTerms[language.stem(of: entry[0])] = term
    // The "n" of "grün" is no ending, as "grüne" shows.
    if language == .german { inflectedTerms[language.stem(of: entry[0] + "e")] = term }
  }
}

/// Values by sequences of tokens.
struct Expressions<Value: Sendable>: Sendable {
  private var values: [[String]: Value] = [:]
  /// The length of the longest expression that begins with a token.
  private var lengths: [String: Int] = [:]

  subscript(expression: [String]) -> Value? {
    get { values[expression] }
    set {
      values[expression] = newValue
      lengths[expression[0]] = max(expression.count, lengths[expression[0]] ?? 0)
    }
  }

  /// The longest expression with which the tokens begin.
  func longestMatch(in tokens: ArraySlice<Token>) -> (value: Value, length: Int)? {
    guard let first = tokens.first, let longest = lengths[first.text] else { return nil }
    for length in (1...min(longest, tokens.count)).reversed() {
      if let value = values[tokens.prefix(length).map(\.text)] { return (value, length) }
    }
    return nil
  }
}

extension Expressions {
  /// - Parameter lists: each value with its word list.
  init(_ lists: KeyValuePairs<Value, String>) {
    self.init()
    for (value, list) in lists {
      for entry in entries(of: list) { self[entry] = value }
    }
  }
}

/// The tokens of each entry of a word list.
func entries(of list: String) -> [[String]] {
  list.split(whereSeparator: \.isWhitespace).map { entry in
    if entry.contains(where: \.isHan) { return entry.map(String.init) }
    return entry.split(separator: "_").map(String.init)
  }
}
