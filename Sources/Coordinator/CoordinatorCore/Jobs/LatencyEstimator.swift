import ComdMessages

/// Estimates the latency of one model's jobs, on one worker or on all. A sample is the time from
/// lease to result, in seconds, divided by the answer's token limit.
struct LatencyEstimator: Sendable {
  private var samples: [Double] = []
  private static let samplesMax = 32
  /// With fewer samples there is no estimate.
  private static let samplesMin = 4
  /// The longest usual time is the larger of `ratioUsual` · median and median + `deviationsUsual` ·
  /// MAD. The second is for jobs whose times vary by nature.
  private static let ratioUsual = 1.5
  private static let deviationsUsual = 6.0

  mutating func add(_ time: Duration, tokens: Int) {
    samples.append(time.inSeconds / Double(max(tokens, 1)))
    if samples.count > Self.samplesMax { samples.removeFirst() }
  }

  /// The longest usual time per token; nil while there are too few samples.
  var usualPerToken: Duration? {
    guard samples.count >= Self.samplesMin else { return nil }
    let middle = median(samples)
    let deviation = median(samples.map { abs($0 - middle) })
    let most = max(middle * Self.ratioUsual, middle + deviation * Self.deviationsUsual)
    return .seconds(most)
  }
}
