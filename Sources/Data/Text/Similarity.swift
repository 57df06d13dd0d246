import ComdMessages

/// The ROUGE-L similarity of two answers: 0 if they share no word, 1 if they are equal.
public func similarity(of answer: String, to other: String) -> Double {
  trimmed(answer) == trimmed(other) ? 1 : rougeL(answer, other)
}

/// The fewest insertions, deletions and substitutions that turn one sequence into the other.
public func levenshteinDistance<Element: Equatable>(_ a: [Element], _ b: [Element]) -> Int {
  var row = Array(0...b.count)
  for element in a {
    var diagonal = row[0]
    row[0] += 1
    for column in b.indices {
      let replaced = diagonal + (b[column] == element ? 0 : 1)
      diagonal = row[column + 1]
      row[column + 1] = min(replaced, diagonal + 1, row[column] + 1)
    }
  }
  return row[b.count]
}
