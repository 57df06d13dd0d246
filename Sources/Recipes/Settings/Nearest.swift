/// The candidate that is most similar to a mistyped word, or nil when none is similar enough.
///
/// The edit distance may be a third of the longer word's length, but always at least 1. The first
/// candidate wins a tie.
public func nearest(to word: String, among candidates: [String]) -> String? {
  var best: (candidate: String, distance: Int)?
  let length = word.count
  for candidate in candidates {
    let limit = max(1, max(length, candidate.count) / 3)
    if abs(length - candidate.count) > limit { continue }
    let distance = editDistance(word, candidate)
    if distance > limit { continue }
    if let best, best.distance <= distance { continue }
    best = (candidate, distance)
  }
  return best?.candidate
}

/// The fewest insertions, deletions, substitutions and transpositions that turn `a` into `b`.
///
/// - Source: Damerau 1964, in the form of optimal string alignment.
public func editDistance(_ a: String, _ b: String) -> Int {
  let a = Array(a)
  let b = Array(b)
  var beforeLast: [Int] = []
  var last = Array(0...b.count)
  for i in 0..<a.count {
    var row = [i + 1]
    for j in 0..<b.count {
      var best = min(last[j] + (a[i] == b[j] ? 0 : 1), last[j + 1] + 1, row[j] + 1)
      if i > 0, j > 0, a[i] == b[j - 1], a[i - 1] == b[j] {
        best = min(best, beforeLast[j - 1] + 1)
      }
      row.append(best)
    }
    beforeLast = last
    last = row
  }
  return last[b.count]
}
