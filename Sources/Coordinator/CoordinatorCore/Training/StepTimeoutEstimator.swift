import ComdMessages

/// Estimates the step timeout from earlier steps.
///
/// Times are divided by the number of virtual ranks of the busiest member, so that they stay
/// comparable when members come and go. The limit is 2 · (median + 6 · MAD), where 6 · MAD is about
/// four standard deviations; after only one or two steps it is 10 · the longest time. It doubles
/// with every timeout of the same step.
struct StepTimeoutEstimator: Sendable {
  let first: Duration
  let least: Duration
  private(set) var perRank: [Duration] = []
  private static let samplesMax = 33

  mutating func took(_ duration: Duration, ranksMax: Int) {
    perRank.append(duration / max(1, ranksMax))
    if perRank.count > StepTimeoutEstimator.samplesMax { perRank.removeFirst() }
  }

  func limit(ranksMax: Int, timeouts: Int) -> Duration {
    let doubling = 1 << min(timeouts, 6)
    guard let longest = perRank.max() else { return first * doubling }
    let middle = median(perRank)
    let deviation = median(perRank.map { $0 > middle ? $0 - middle : middle - $0 })
    // One or two samples say nothing about the spread.
    let usual = perRank.count < 3 ? longest * 5 : middle + deviation * 6
    return max(least, usual * (2 * max(1, ranksMax))) * doubling
  }

  /// The median time of the last seven steps, for this load; nil before the first step.
  ///
  /// The window is short because steps become much faster once the images' features are cached.
  func expected(ranksMax: Int) -> Duration? {
    perRank.isEmpty ? nil : median(Array(perRank.suffix(7))) * max(1, ranksMax)
  }
}
