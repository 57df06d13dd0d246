/// Normalizes a short answer for comparison: lower case, no articles or punctuation, number words
/// up to twelve as digits, single spaces.
///
/// Keeps whatever distinguishes answers: symbols (`x < 3`, `C++`, `€`), marks in a number (`-3.5`,
/// `1/2`), an article that precedes no word (`vitamin A`), and an answer of punctuation alone.
///
/// - Source: adapted from the normalization of VQA's evaluation (Antol et al. 2015).
public func normalised(_ answer: String) -> String {
  let characters = Array(folded(withSharps(answer)))
  func isWord(_ character: Character) -> Bool { character.isLetter || character.isNumber }
  var text = ""
  for (index, character) in characters.enumerated() {
    let next = index + 1 < characters.count ? characters[index + 1] : " "
    let previous = index > 0 ? characters[index - 1] : " "
    let isKept =
      switch character {
      case ".": next.isNumber && (previous.isNumber || previous.isWhitespace)
      case "/", ":": next.isNumber && previous.isNumber
      case "-": isWord(previous) ? !isWord(next) : next.isNumber
      default: isWord(character)
      }
    if isKept {
      text.append(character)
    } else if character == "%" || character.isSymbol && character != "`" {
      text += " \(character) "
    } else if character != "'" && character != "’" {
      text.append(" ")
    }
  }
  let words = text.split(separator: " ")
  if words.isEmpty { return String(characters.filter { !$0.isWhitespace }) }
  return words.indices.filter { place in
    !articles.contains(words[place]) || words.dropFirst(place + 1).first?.first.map(isWord) != true
  }.map { numberWords[words[$0]] ?? String(words[$0]) }.joined(separator: " ")
}

/// Replaces the `#` of `C#` by a symbol, which is not removed with Markdown's headings.
func withSharps(_ text: String) -> String {
  var result = String.UnicodeScalarView()
  for scalar in text.unicodeScalars {
    result.append(scalar == "#" && result.last?.properties.isAlphabetic == true ? "♯" : scalar)
  }
  return String(result)
}

/// Extracts the stated answer from a line such as `The answer is blue.` or `Answer: blue`, in
/// lowercase; nil if the line has no such phrase.
func statedText(in line: some StringProtocol) -> String? {
  let lowered = line.lowercased()
  let lead = ["answer is: ", "answer is ", "answer: "].lazy.compactMap {
    lowered.firstRange(of: $0)
  }
  return lead.first.map { String(lowered[$0.upperBound...]) }
}

private let articles: Set<Substring> = ["a", "an", "the"]

private let numberWords: [Substring: String] = [
  "zero": "0", "one": "1", "two": "2", "three": "3", "four": "4", "five": "5", "six": "6",
  "seven": "7", "eight": "8", "nine": "9", "ten": "10", "eleven": "11", "twelve": "12",
]
