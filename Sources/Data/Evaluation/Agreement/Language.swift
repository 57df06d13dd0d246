/// A language whose function words and numbers are known. A text in any other language is read as
/// English, so that all of its words are content.
enum Language: Int, CaseIterable, Sendable {
  case english, german, french, spanish, chinese

  /// The language of these tokens, by their function words.
  ///
  /// - Parameter fallback: wins a tie, such as that of a bare answer.
  init(of tokens: [Token], fallback: Language = .english, isQuestion: Bool = false) {
    func evidence(for language: Language) -> Int {
      if language == .chinese { return 2 * tokens.count { $0.text.first?.isHan == true } }
      return tokens.count { language.vocabulary.functionWords.contains($0.text) }
    }
    let best = Self.allCases.max { evidence(for: $0) < evidence(for: $1) } ?? fallback
    // One word proves little: "hat" is a German verb, and "hay" a Spanish one.
    let lead = isQuestion ? 1 : 2
    self = evidence(for: best) >= evidence(for: fallback) + lead ? best : fallback
  }

  var vocabulary: Vocabulary { Vocabulary.all[rawValue] }

  /// Turns tokens without punctuation into terms. The longest known expression wins.
  func terms(of tokens: ArraySlice<Token>) -> [Term] {
    var terms: [Term] = []
    var rest = tokens
    while let first = rest.first {
      var (term, length) = firstTerm(of: rest, after: terms.last)
      term.isEmphasized = first.isEmphasized
      terms.append(term)
      rest = rest.dropFirst(length)
    }
    return terms
  }

  private func firstTerm(of tokens: ArraySlice<Token>, after previous: Term?) -> (Term, Int) {
    let word = tokens[tokens.startIndex].text
    let known = vocabulary.terms.longestMatch(in: tokens)
    if let time = firstTime(in: tokens) {
      return (Term(role: .number, text: time.digits), time.length)
    }
    if let number = firstNumber(in: tokens), number.length > known?.length ?? 0 {
      let measureWords = isMeasureWord(tokens.dropFirst(number.length).first) ? 1 : 0
      let isArticle =
        word == "一" && number.length == 1 && measureWords == 1
        || word == "one" && isPronoun(before: tokens.dropFirst(), after: previous)
      let role: Term.Role = isArticle ? .indefiniteArticle : .number
      return (Term(role: role, text: number.digits), number.length + measureWords)
    }
    if let known { return (known.value, known.length) }
    if previous?.role == .filler, isMeasureWord(tokens.first), previous?.text.count == 1 {
      return (Term(role: .filler, text: word), 1)
    }
    let stem = stem(of: word)
    return (vocabulary.inflectedTerms[stem] ?? Term(role: .content, text: stem), 1)
  }

  /// As in "the one on the left", or "the red one".
  private func isPronoun(before rest: ArraySlice<Token>, after previous: Term?) -> Bool {
    if rest.first?.text == "hundred" { return false }
    return previous?.role == .definiteArticle || previous?.role == .modifier
      || previous?.isDirection == true
  }

  func isMeasureWord(_ token: Token?) -> Bool {
    self == .chinese && token.map { Vocabulary.measureWords.contains($0.text) } == true
  }

  /// A word without the endings of plurals and of the most common verb forms.
  func stem(of word: String) -> String {
    func without(_ endings: [String], in word: String, leaving length: Int = 3) -> String {
      let ending = endings.first { word.hasSuffix($0) && word.count - $0.count >= length }
      return String(word.dropLast(ending?.count ?? 0))
    }
    let plain = word.allSatisfy(\.isASCII) ? word : String(word.map { unaccented[$0] ?? $0 })
    switch self {
    case .english: return englishStem(of: plain)
    case .german: return without(["ern", "en", "er", "es", "em", "e", "n", "s"], in: plain)
    case .french where plain.hasSuffix("aux") && !plain.hasSuffix("eaux"):
      return plain.dropLast(2) + "l"
    case .french, .spanish: return without(["e"], in: without(["s", "x"], in: plain))
    case .chinese: return plain
    }
  }
}

private func englishStem(of word: String) -> String {
  if ["glasses", "shorts", "building", "painting", "evening"].contains(word) { return word }
  if word.hasSuffix("ies"), word.count > 4 { return word.dropLast(3) + "y" }
  if ["sses", "shes", "ches", "xes", "toes", "buses"].contains(where: word.hasSuffix) {
    return String(word.dropLast(2))
  }
  if word.hasSuffix("s"), word.count > 3, !word.hasSuffix("ss") {
    return englishStem(of: String(word.dropLast()))
  }
  guard word.hasSuffix("ing"), word.count > 5 else { return word }
  // Porter's step 1b: "running" becomes "run", and "riding" becomes "ride".
  let stem = Array(word.dropLast(3))
  let isVowel = stem.map { "aeiou".contains($0) }
  let last = stem[stem.count - 1]
  if last == stem[stem.count - 2], !"lsz".contains(last) { return String(stem.dropLast()) }
  let isShort = isVowel.count(where: \.self) == 1 && isVowel.suffix(3) == [false, true, false]
  return String(stem) + (isShort && !"wxy".contains(last) ? "e" : "")
}

private let unaccented = Dictionary(
  uniqueKeysWithValues: zip("áàâäéèêëíîïóôöúùûüç", "aaaaeeeeiiiooouuuuc"))
