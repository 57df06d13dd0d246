/// Extracts the chosen letter from a multiple-choice answer; nil if it chooses none or several.
///
/// Markup around the letter is ignored. These rules are tried in order:
/// 1. The answer is a single letter, as in `B`, `B.` or `(b)`.
/// 2. It states one letter, and no other: `the answer is B`, `Answer: B`, `B is correct`, `答案是B`.
/// 3. `answer is` precedes the text of one choice.
/// 4. It starts with a letter followed by punctuation or a line break, as in `B. a dog`, and lists
///    no other choices.
/// 5. It contains one choice with letter and text, or is the text of exactly one choice.
/// 6. It names one letter, and no other: `I choose B`.
///
/// - Parameter choices: starting from A; if empty, any letter from A to Z is a choice.
/// - Source: the form `The answer is B.` of Lu et al. 2022 and Liu et al. 2023.
public func chosenLetter(in answer: String, choices: [String]) -> String? {
  let text = answerText(of: answer)
  let reply = LetteredReply(text)
  let allowed = Set(letters.prefix(choices.isEmpty ? letters.count : choices.count))
  func only(_ found: [String]) -> String? {
    found.first { letter in allowed.contains(letter) && found.allSatisfy { $0 == letter } }
  }
  if let letter = reply.single { return only([letter]) }
  if !reply.stated.isEmpty { return only(reply.stated) }
  if let letter = textNamed(in: text, choices) { return letter }
  if !reply.leading.isEmpty, only(reply.leading) == nil { return nil }
  if let letter = reply.first { return only([letter]) }
  let lowered = text.lowercased()
  let whole = choices.indices.filter { place in
    lowered.contains("\(letters[place]). \(choices[place])".lowercased())
  }
  if whole.count == 1 { return letters[whole[0]] }
  let said = normalised(text)
  let same = choices.indices.filter { normalised(choices[$0]) == said }
  if same.count == 1, !said.isEmpty { return letters[same[0]] }
  return reply.isChoosing ? only(reply.named) : nil
}

/// The letter of the only choice whose text follows `answer is`.
private func textNamed(in answer: String, _ choices: [String]) -> String? {
  let said = answer.split(whereSeparator: \.isNewline).compactMap { statedText(in: $0) }
    .map(normalised)
  let found = choices.indices.filter { said.contains(normalised(choices[$0])) }
  return found.count == 1 ? letters[found[0]] : nil
}

/// A reply split into words, punctuation and standalone letters, to find the chosen letter.
private struct LetteredReply {
  enum Word: Equatable {
    /// A single ASCII letter, as written.
    case letter(Character)
    /// A word, in lower case.
    case word(String)
    case mark(Character)
    case lineEnd
  }

  private let words: [Word]
  /// The indices of letters that refer to choices: not the article in `A dog`, nor `B is wrong`.
  private var places: [Int] = []

  init(_ text: String) {
    words = split(text)
    places = words.indices.filter { isNamed($0) && !isDenied($0) }
  }

  /// The letter if the reply consists of nothing else.
  var single: String? {
    let spoken = words.filter { word in
      switch word {
      case .letter, .word: true
      case .mark, .lineEnd: false
      }
    }
    return spoken.count == 1 ? letter(spoken[0]) : nil
  }

  var named: [String] { places.compactMap { letter(words[$0]) } }

  /// The letters that the reply explicitly states as its answer.
  var stated: [String] { places.filter(isStated).compactMap { letter(words[$0]) } }

  /// The letters at the start of a line.
  var leading: [String] { words.split(separator: .lineEnd).compactMap(leadingLetter) }

  /// The letter at the start of the reply.
  var first: String? { words.split(separator: .lineEnd).first.flatMap(leadingLetter) }

  /// Whether all letters are used as choices, unlike the one in `vitamin C`.
  var isChoosing: Bool {
    places.allSatisfy { place in
      guard place > 0, case .word(let before) = words[place - 1] else { return true }
      return !isLatin(before) || introductions.contains(before)
    }
  }

  private func letter(_ word: Word) -> String? {
    if case .letter(let letter) = word { letter.uppercased() } else { nil }
  }

  private func word(_ place: Int) -> String? {
    if words.indices.contains(place), case .word(let word) = words[place] { word } else { nil }
  }

  private func isNamed(_ place: Int) -> Bool {
    guard case .letter(let letter) = words[place] else { return false }
    let isIntroduced = word(place - 1).map { introductions.contains($0) } ?? (place > 0)
    guard let next = word(place + 1), isLatin(next) else {
      return letter.isUppercase || isIntroduced
    }
    // `A dog`, `I see`, but `option A shows`, `A is`.
    let isOption = word(place - 1).map { options.contains($0) } ?? false
    let isArticle = (letter == "A" && !verbs.contains(next)) || (letter == "I" && next != "is")
    return letter.isUppercase && (isOption || !isArticle)
  }

  private func isDenied(_ place: Int) -> Bool {
    if let before = word(place - 1), isNegation(before) { return true }
    for next in [place + 1, place + 2] {
      guard let word = word(next) else { break }
      // In `A, not B`, the word is about the other letter.
      if isNegation(word) { return next + 1 == words.count || letter(words[next + 1]) == nil }
    }
    return false
  }

  /// Whether the letter follows a word like `answer`, or precedes `correct`.
  private func isStated(_ place: Int) -> Bool {
    // `A and B are correct`
    var last = place
    while isJoint(last + 1), last + 2 < words.count, letter(words[last + 2]) != nil { last += 2 }
    let behind = words[(last + 1)...].prefix(4).prefix { word in
      if case .word(let word) = word { word != "to" } else { false }
    }
    if behind.contains(where: { isOne($0, of: approvals) }) { return true }
    var near = 0
    for before in stride(from: place - 1, through: 0, by: -1) {
      switch words[before] {
      case .letter:
        // `the answer is A or B`
        let isJoined = before == place - 1 || (before == place - 2 && isJoint(place - 1))
        return isJoined && isStated(before)
      case .mark(let mark) where ".!?;。！？；".contains(mark): return false
      case .mark, .lineEnd: continue
      case .word(let word):
        if isNegation(word) || near == 4 { return false }
        let isAdjacent = before == place - 1
        if isOne(words[before], of: answers) { return true }
        if !isAdjacent, isOne(words[before], of: options) { return true }
        near += 1
      }
    }
    return false
  }

  /// Whether the word or punctuation mark joins two letters.
  private func isJoint(_ place: Int) -> Bool {
    guard words.indices.contains(place) else { return false }
    return switch words[place] {
    case .word(let word): word == "or" || word == "and" || !isLatin(word)
    case .mark(let mark): ",/&、+".contains(mark)
    case .letter, .lineEnd: false
    }
  }

  /// The letter of `B. a dog`, `B) a dog`, `(B) a dog`, `B: a dog`, `B, a dog` or a line of its
  /// own.
  private func leadingLetter(_ line: ArraySlice<Word>) -> String? {
    let line = line.first == .mark("(") ? line.dropFirst() : line
    guard let first = line.first, case .letter(let letter) = first else { return nil }
    switch line.dropFirst().first {
    case nil: return self.letter(first)
    case .mark(let mark) where ".):".contains(mark): return self.letter(first)
    case .mark(let mark) where letter.isUppercase && ",-–—".contains(mark):
      if case .letter? = line.dropFirst(2).first { return nil }
      return self.letter(first)
    default: return nil
    }
  }

  private func isOne(_ word: Word, of stems: [String]) -> Bool {
    guard case .word(let word) = word else { return false }
    return stems.contains { isLatin($0) ? word == $0 : word.contains($0) }
  }
}

private let answers = [
  "answer", "antwort", "réponse", "respuesta", "resposta", "risposta", "ответ", "答", "选", "選", "正解",
  "답", "उत्तर", "إجابة", "คำตอบ",
]
private let options = ["option", "choice", "letter"]
private let approvals = [
  "correct", "right", "true", "best", "answer", "正确", "正確", "正しい", "正解", "верн", "правильн",
]
private let negations: Set<String> = [
  "not", "isn't", "cannot", "can't", "no", "never", "neither", "nor", "wrong", "incorrect", "false",
  "except", "than", "не", "неверно", "неправильно",
]
private let verbs: Set<String> = [
  "is", "was", "or", "and", "because", "since", "as", "would", "seems",
]
/// Words after which a letter is a choice.
private let introductions: Set<String> = [
  "option", "choice", "letter", "answer", "is", "it's", "be", "choose", "chose", "pick", "select",
  "with",
  "for", "or", "and", "es", "ist", "est",
]

private func isNegation(_ word: String) -> Bool {
  negations.contains(word) || word.contains { "不错錯".contains($0) }
}

private func split(_ text: String) -> [LetteredReply.Word] {
  var words: [LetteredReply.Word] = []
  var rest = text[...]
  while let next = rest.first {
    let isScriptLatin = isLatin(String(next))
    func isPart(_ character: Character) -> Bool {
      character == "°"
        || (character.isLetter || character.isNumber) && isLatin(String(character)) == isScriptLatin
    }
    guard isPart(next) else {
      rest.removeFirst()
      if next.isNewline {
        words.append(.lineEnd)
      } else if !next.isWhitespace {
        words.append(.mark(next))
      }
      continue
    }
    // `it's`, `X-ray`
    var word = rest.prefix { isPart($0) || "'’-".contains($0) }
    while let last = word.last, "'’-".contains(last) { word.removeLast() }
    rest = rest[word.endIndex...]
    let isSingle = word.count == 1 && next.isASCII && next.isLetter
    words.append(isSingle ? .letter(next) : .word(word.lowercased().replacing("’", with: "'")))
  }
  return words
}
