extension Range<Int> {
  /// Binary search for the index from which `isPast` holds; `upperBound` if it never does.
  package func partitioningIndex(where isPast: (Int) -> Bool) -> Int {
    var low = lowerBound
    var high = upperBound
    while low < high {
      let middle = (low + high) / 2
      if isPast(middle) { high = middle } else { low = middle + 1 }
    }
    return low
  }
}
