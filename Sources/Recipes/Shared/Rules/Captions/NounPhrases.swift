import ComdData

/// Extracts the noun phrases of an English caption by simple rules.
///
/// A phrase is a maximal run of words that are neither closed-class words (determiners, pronouns,
/// prepositions, conjunctions, auxiliaries, common adverbs) nor verbs. A determiner begins a new
/// phrase; punctuation ends one. Verbs are the common ones of captions and words in -ing or -ed,
/// with two exceptions right after a determiner: a common verb is a noun (`the slide`), and a word
/// in -ing or -ed before another content word is an adjective (`a smiling girl`). Phrases are
/// lower-cased, without determiner and in text order, so that `A dog` and `the dog` are equal.
public func nounPhrases(in caption: String) -> [String] {
  var phrases: [String] = []
  var current: [String] = []
  var afterDeterminer = false
  func finish() {
    if !current.isEmpty { phrases.append(current.joined(separator: " ")) }
    current.removeAll(keepingCapacity: true)
  }
  let words = captionWords(caption)
  for (index, word) in words.enumerated() {
    guard let word else {
      finish()
      afterDeterminer = false
      continue
    }
    if !isContent(word) {
      finish()
      afterDeterminer = determiners.contains(word)
    } else if isVerbLike(word) {
      let next: String? = index + 1 < words.count ? words[index + 1] : nil
      let opensPhrase = afterDeterminer && current.isEmpty
      if opensPhrase, verbs.contains(word) || isContent(next) {
        current.append(word)
      } else {
        finish()
        afterDeterminer = false
      }
    } else {
      current.append(word)
    }
  }
  finish()
  return phrases
}

/// Lower-cased words of letters, digits, hyphens and apostrophes; nil stands for punctuation.
private func captionWords(_ caption: String) -> [String?] {
  var words: [String?] = []
  var word = ""
  func finish() {
    if !word.isEmpty { words.append(word) }
    word = ""
  }
  for character in folded(caption) {
    if character.isLetter || character.isNumber {
      word.append(character)
    } else if !word.isEmpty, character == "-" || character == "'" || character == "’" {
      word.append(character == "’" ? "'" : character)
    } else {
      finish()
      if !character.isWhitespace { words.append(nil) }
    }
  }
  finish()
  return words.map { $0.map(withoutPossessive) }
}

private func withoutPossessive(_ word: String) -> String {
  var word = word
  if word.hasSuffix("'s") { word.removeLast(2) }
  while let last = word.last, last == "-" || last == "'" { word.removeLast() }
  return word
}

private func isContent(_ word: String?) -> Bool {
  word.map { !determiners.contains($0) && !closedClass.contains($0) } ?? false
}

private func isParticiple(_ word: String) -> Bool {
  word.utf8.count > 4 && (word.hasSuffix("ing") || word.hasSuffix("ed"))
    && !nounsLikeParticiples.contains(word)
}

private func isVerbLike(_ word: String) -> Bool { verbs.contains(word) || isParticiple(word) }
