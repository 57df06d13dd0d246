/// ROUGE-L's F-measure of two texts, 0…1: `F = 2PR / (P + R)` with `P = LCS / m` and
/// `R = LCS / n`, which is `2 LCS / (m + n)`.
///
/// - Returns: 0 when either text has no word.
/// - Source: Lin 2004, eq. 2 to 4 with β = 1.
public func rougeL(_ candidate: String, _ reference: String) -> Double {
  rougeL(words(of: candidate), words(of: reference))
}

/// ROUGE-L's F-measure of two texts that are already split into words.
public func rougeL<Word: Equatable>(_ candidate: [Word], _ reference: [Word]) -> Double {
  fMeasure(common: commonSubsequence(candidate, reference), candidate.count, reference.count)
}

/// Uses a single division, so that 7 common words in two 10-word texts give exactly 0.7.
package func fMeasure(common: Int, _ m: Int, _ n: Int) -> Double {
  common == 0 ? 0 : Double(2 * common) / Double(m + n)
}

/// Length of the longest common subsequence of `a` (m) and `b` (n): O(m·n), one row of memory.
func commonSubsequence<Token: Equatable>(_ a: [Token], _ b: [Token]) -> Int {
  var row = [Int](repeating: 0, count: b.count + 1)
  for token in a {
    var diagonal = 0
    for j in 0..<b.count {
      let above = row[j + 1]
      row[j + 1] = token == b[j] ? diagonal + 1 : max(above, row[j])
      diagonal = above
    }
  }
  return row[b.count]
}
