import ComdMessages

/// The mean rate at which jobs end, over a window of the latest samples.
///
/// Workers report in batches, minutes apart with large models. So the window is a number of
/// reports, not of seconds, and the rate falls slowly while no reports arrive.
struct RateMeter: Sendable {
  private struct Sample: Sendable {
    var at: Moment
    var settled: Int
  }
  private var samples: [Sample] = []
  private var latest = Moment.zero
  private var computedBefore: Int?
  private var arrays: Set<String> = []
  /// The time until the first report includes loading the model. It is left out once there are this
  /// many samples, so that the others span more than one batch.
  private static let warmUpSamples = 8
  private static let samplesMax = 64
  private static let sampleEvery = Duration.seconds(1)

  /// - Parameters:
  ///   - computed: results from workers, counted from any moment. Jobs that end before the next of
  ///     those reuse stored results, as after a resume, and say nothing about the rate.
  ///   - arrays: those that still have jobs. When one is done, the rate is measured again: an
  ///     endpoint's says nothing about the student's.
  mutating func sample(settled: Int, computed: Int, arrays: Set<String> = [], at now: Moment) {
    if !arrays.isSuperset(of: self.arrays) { self = RateMeter() }
    self.arrays = arrays
    latest = now
    computedBefore = computedBefore ?? computed
    if computed == computedBefore {
      samples = [Sample(at: samples.first?.at ?? now, settled: settled)]
    }
    if let last = samples.last {
      if settled < last.settled {
        samples = []
      } else if settled == last.settled || now - last.at < RateMeter.sampleEvery {
        return
      }
    }
    samples.append(Sample(at: now, settled: settled))
    if samples.count > RateMeter.samplesMax { samples.removeFirst() }
  }

  /// Jobs per second; nil until some have ended.
  var perSecond: Double? {
    let window = samples.dropFirst(samples.count >= Self.warmUpSamples ? 1 : 0)
    guard let first = window.first, let last = window.last, last.settled > first.settled else {
      return nil
    }
    return Double(last.settled - first.settled) / (latest - first.at).inSeconds
  }
}
