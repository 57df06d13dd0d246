import Distillation

/// Normalizes a short answer for comparison: lower case, no articles or punctuation, number words
/// up to twelve as digits, single spaces.
///
/// Keeps a point between digits and a sign before one, so that `-3.5` does not become `35`.
///
/// - Source: the normalization of VQA's evaluation (Antol et al. 2015), without its contractions.
public func normalised(_ answer: String) -> String {
  let characters = Array(folded(answer))
  var text = ""
  for (index, character) in characters.enumerated() {
    let next = index + 1 < characters.count ? characters[index + 1] : " "
    let previous = index > 0 ? characters[index - 1] : " "
    let isInNumber =
      next.isNumber
      && (character == "." && previous.isNumber || character == "-" && previous.isWhitespace)
    if character.isLetter || character.isNumber || isInNumber {
      text.append(character)
    } else if character != "'" && character != "’" {
      text.append(" ")
    }
  }
  return text.split(separator: " ").filter { !articles.contains($0) }
    .map { numberWords[$0] ?? String($0) }.joined(separator: " ")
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
