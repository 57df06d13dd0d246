import ComdData
public import ComdMessages

/// Parses the two scores in a judge's reply and assigns them to teacher and student (eq. 5).
///
/// The prompt requests a first line with two numbers. Also accepted are labeled scores, such as
/// `Answer 1: 8/10`, `{"answer_2": 7}` or `**Assistant B** gets 7.5 out of 10`, two numbers alone
/// on a later line, and two lines like `Score: 8`. Markup is ignored, and so are numbers that are
/// counts or labels.
///
/// - Parameter order: which answer came first in the judge's prompt.
/// - Returns: nil if the reply lacks two scores, gives an answer two different ones, or has one
///   outside 1…10. The parser never guesses: a wrong score is worse than none.
public func parseJudgment(_ reply: String, order: PresentationOrder) -> ScorePair? {
  guard let written = writtenScores(scoreWords(withoutMarkup(reply))),
    let first = Double(written.0), scoreRange.contains(first),
    let second = Double(written.1), scoreRange.contains(second)
  else { return nil }
  return switch order {
  case .teacherFirst: ScorePair(teacher: first, student: second)
  case .studentFirst: ScorePair(teacher: second, student: first)
  }
}

private func writtenScores(_ words: [ScoreWord]) -> (String, String)? {
  let lines = words.split(separator: .lineEnd)
  if let scores = lines.first.flatMap(scoresAlone) { return scores }
  let named = namedScores(words)
  guard named.allSatisfy({ $0.count < 2 }) else { return nil }
  if let first = named[0].first, let second = named[1].first { return (first, second) }
  return lines.dropFirst().lazy.compactMap(scoresAlone).first ?? titledScores(lines)
}

private enum ScoreWord: Hashable {
  case number(String)
  /// In lower case.
  case word(String)
  case mark(Character)
  case lineEnd
}

/// Splits the reply into words, numbers and punctuation, dropping spaces, quotes and underscores.
private func scoreWords(_ reply: String) -> [ScoreWord] {
  var words: [ScoreWord] = []
  var rest = reply[...]
  func isDigit(_ character: Character?) -> Bool { character.map { ("0"..."9") ~= $0 } ?? false }
  while let next = rest.first {
    if next.isLetter {
      // `回答A` names an answer as `answer A` does.
      let script = isLatin(String(next))
      let word = rest.prefix { $0.isLetter && isLatin(String($0)) == script }
      words.append(.word(word.lowercased()))
      rest = rest[word.endIndex...]
    } else if isDigit(next) {
      var number = rest.prefix { isDigit($0) }
      let following = rest[number.endIndex...]
      if following.first == ".", isDigit(following.dropFirst().first) {
        let decimals = following.dropFirst().prefix { isDigit($0) }
        number = rest[..<decimals.endIndex]
      }
      rest = rest[number.endIndex...]
      // `8th` and `0x8` are not numbers; `8分` is one.
      let letters = rest.prefix { $0.isASCII && $0.isLetter }
      rest = rest[letters.endIndex...]
      words.append(letters.isEmpty ? .number(String(number)) : .word(String(number + letters)))
    } else {
      rest.removeFirst()
      if next.isNewline {
        words.append(.lineEnd)
      } else if !next.isWhitespace, !"_\"'“”".contains(next) {
        words.append(.mark(next))
      }
    }
  }
  return words
}

/// Parses a line with only two scores, optionally after a title such as `Scores:`.
private func scoresAlone(on line: ArraySlice<ScoreWord>) -> (String, String)? {
  var rest = line.drop { isWord($0, in: titles) || isForeign($0) || isMark($0, in: ":=([{") }
  guard let first = takeScore(&rest) else { return nil }
  rest = rest.drop { isMark($0, in: ",;|-–&、()[]{}") || $0 == .word("and") || isForeign($0) }
  guard let second = takeScore(&rest), endsScore(rest) else { return nil }
  return (first, second)
}

/// The scores that are labeled with the first answer, and those with the second.
private func namedScores(_ words: [ScoreWord]) -> [Set<String>] {
  var found: [Set<String>] = [[], []]
  var rest = words[...]
  while !rest.isEmpty {
    let isFirst =
      rest.startIndex == 0 || isMark(words[rest.startIndex - 1], in: "{,;")
      || words[rest.startIndex - 1] == .lineEnd
    guard let answer = takeName(&rest, isFirst: isFirst) else {
      rest.removeFirst()
      continue
    }
    var following = rest.drop {
      isWord($0, in: links) || isMark($0, in: ":=()[]{}-–—>|") || $0 == .lineEnd
    }
    if let score = takeScore(&following), endsScore(following) { found[answer].insert(score) }
  }
  return found
}

/// The scores of two lines such as `Score: 8`; nil if there are more or fewer.
private func titledScores(_ lines: [ArraySlice<ScoreWord>]) -> (String, String)? {
  let scores = lines.compactMap { line -> String? in
    var rest = line.drop { isWord($0, in: titles) }
    guard rest.startIndex > line.startIndex, let mark = rest.popFirst(), isMark(mark, in: ":="),
      let score = takeScore(&rest), endsScore(rest)
    else { return nil }
    return score
  }
  return scores.count == 2 ? (scores[0], scores[1]) : nil
}

private let titles: Set<String> = ["score", "scores", "rating", "ratings", "overall", "final"]
private let nouns: Set<String> = ["answer", "assistant", "response", "reply", "model", "candidate"]
private let links: Set<String> = [
  "score", "rating", "overall", "is", "gets", "has", "receives", "deserves", "earns", "a", "an",
  "of", "s", "i", "would", "give", "it",
]
private let units: Set<String> = ["points", "point", "分", "点", "점"]
private let numerals: [ScoreWord: Int] = [
  .number("1"): 0, .word("a"): 0, .word("one"): 0, .number("2"): 1, .word("b"): 1, .word("two"): 1,
]

private func isWord(_ word: ScoreWord, in words: Set<String>) -> Bool {
  if case .word(let word) = word { words.contains(word) } else { false }
}

/// Whether this is a word in another script, for which the parser has no keywords.
private func isForeign(_ word: ScoreWord) -> Bool {
  if case .word(let word) = word { !isLatin(word) } else { false }
}

private func isMark(_ word: ScoreWord, in marks: String) -> Bool {
  if case .mark(let mark) = word { marks.contains(mark) } else { false }
}

/// Consumes `answer 1`, `assistant (b)`, `second response`, `score 1:` or `回答1:` at the beginning.
///
/// - Parameter isFirst: whether the words start a line or a clause, where `A:` is also a label.
/// - Returns: 0 for the first answer, 1 for the second.
private func takeName(_ words: inout ArraySlice<ScoreWord>, isFirst: Bool) -> Int? {
  guard let first = words.first else { return nil }
  let rest = words.dropFirst()
  if let place = [.word("first"): 0, .word("second"): 1][first], let noun = rest.first,
    isWord(noun, in: nouns)
  {
    words = rest.dropFirst()
    return place
  }
  func hasColon(_ words: ArraySlice<ScoreWord>) -> Bool {
    words.first.map { isMark($0, in: ":=") } ?? false
  }
  if isFirst, let place = numerals[first], hasColon(rest) {
    words = rest
    return place
  }
  let numeral = rest.drop { isMark($0, in: "([") }
  guard let place = numeral.first.flatMap({ numerals[$0] }) else { return nil }
  let following = numeral.dropFirst()
  // In `score 1` without a colon, the 1 may be the score itself.
  let isTitled = (isWord(first, in: titles) || isForeign(first)) && hasColon(following)
  guard isTitled || isWord(first, in: nouns) else { return nil }
  words = following
  return place
}

/// Consumes `8`, `7.5`, `8/10`, `8 out of 10` or `8 points` at the beginning.
private func takeScore(_ words: inout ArraySlice<ScoreWord>) -> String? {
  guard case .number(let text)? = words.first else { return nil }
  let parts = text.split(separator: ".")
  guard parts[0].count <= 2, parts[0] == "0" || parts[0].first != "0",
    parts.count == 1 || parts[1].count <= 2
  else { return nil }
  words.removeFirst()
  let slash: [ScoreWord] = [.mark("/")]
  let outOf: [ScoreWord] = [.word("out"), .word("of")]
  for over in [slash, outOf] where words.starts(with: over) {
    guard words.dropFirst(over.count).first == .number("\(scoreScale.upperBound)") else {
      return nil
    }
    words = words.dropFirst(over.count + 1)
  }
  if let unit = words.first, isWord(unit, in: units) { words.removeFirst() }
  return text
}

/// Whether the words after a number allow it to be a score: not in `8 dogs` or `8 7 6`.
private func endsScore(_ following: ArraySlice<ScoreWord>) -> Bool {
  switch following.first {
  case nil, .lineEnd: true
  case .number: false
  case .mark(let mark): ".,;:)]}|-–—(、。".contains(mark)
  case .word(let word): ["and", "while", "because", "for", "as"].contains(word)
  }
}
