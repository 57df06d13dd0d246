/// Chooses a classifier's encoder and depth: the fastest that is as good as the best.
///
/// Every encoder first gets a pilot on a part of the images, and only those that may still be
/// chosen get the others. Once an encoder leaves nothing to gain, no slower one is tried. All
/// comparisons are by leave-one-out agreement with the training answers; the validation set is not
/// involved.
/// - Source: racing, Maron & Moore 1994; the one-standard-error rule, Breiman et al. 1984.
public struct EncoderSearch: Sendable {
  /// One depth of one encoder, evaluated on the first images.
  public struct Trial: Sendable {
    public var encoder: Int
    /// Which of the encoder's feature layers the heads read.
    public var levels: ClosedRange<Int>
    /// FLOPs for one image. Unlike a measured speed, they make the choice reproducible.
    public var operations: Double
    /// For each image, the fraction of the heads whose leave-one-out prediction is the answer.
    public var credits: [Double]
    /// The error rate that better features could remove.
    public var reducibleError: Double

    public init(
      encoder: Int, levels: ClosedRange<Int>, operations: Double, credits: [Double],
      reducibleError: Double
    ) {
      self.encoder = encoder
      self.levels = levels
      self.operations = operations
      self.credits = credits
      self.reducibleError = reducibleError
    }

    public var agreement: Double { credits.reduce(0, +) / Double(credits.count) }
  }

  public enum Step: Sendable {
    /// Evaluate each depth of this encoder on this many images, and `record` the trials.
    case evaluate(encoder: Int, images: Int)
    case choose(Trial)
  }

  /// The images on which every encoder is tried first.
  public static let pilotImages = 250
  /// The most images of a trial. More would take long, and hardly change a comparison.
  public static let imagesMax = 2_000
  /// A loss of agreement is accepted if it is within its standard error, clamped to this range.
  static let tolerance = 0.005...0.01
  /// An encoder with this many times the FLOPs of another has to be significantly better, by a
  /// one-sided test at 95 %, or else by the upper end of this range.
  private static let muchSlower = 4.0
  private static let toleranceIfMuchFaster = 0.005...0.02

  private let images: Int
  private let pilot: Int
  /// For each encoder, its trials on the pilot's images and on all images. A list is empty until
  /// the encoder has been evaluated on those.
  private var pilots: [[Trial]]
  private var finals: [[Trial]]

  /// - Parameter encoders: their number. They are tried in order, so the cheapest comes first.
  public init(encoders: Int, images: Int) {
    self.images = min(images, Self.imagesMax)
    let isPilotWorthwhile = encoders > 1 && 2 * images > 3 * Self.pilotImages
    pilot = isPilotWorthwhile ? Self.pilotImages : images
    pilots = Array(repeating: [], count: encoders)
    finals = pilots
  }

  /// The trials of every encoder that was tried, each on the most images that it has got.
  public var trials: [Trial] { zip(pilots, finals).flatMap { $1.isEmpty ? $0 : $1 } }

  /// Records the result of the last step.
  ///
  /// - Parameter trials: one for each depth of the encoder that the step has named, and at least
  ///   one.
  public mutating func record(_ trials: [Trial]) {
    let encoder = trials[0].encoder
    if pilots[encoder].isEmpty { pilots[encoder] = trials }
    if trials[0].credits.count == images { finals[encoder] = trials }
  }

  public var next: Step {
    func suffices(_ trials: [Trial]) -> Bool {
      trials.contains { $0.reducibleError <= Self.tolerance.lowerBound }
    }
    // A faster encoder may be as good, although it has not looked sufficient on its pilot.
    if let sufficient = finals.firstIndex(where: suffices) {
      return finish(withContendersAmong: 0..<sufficient)
    }
    for encoder in pilots.indices where finals[encoder].isEmpty {
      if pilots[encoder].isEmpty { return .evaluate(encoder: encoder, images: min(pilot, images)) }
      if suffices(pilots[encoder]) { return .evaluate(encoder: encoder, images: images) }
    }
    return finish(withContendersAmong: pilots.indices)
  }

  /// Evaluates the first of these encoders that may still be chosen on all images, or else chooses.
  private func finish(withContendersAmong encoders: Range<Int>) -> Step {
    let leader = Self.best(pilots.joined())
    let contender = encoders.first { encoder in
      finals[encoder].isEmpty && pilots[encoder].contains { mayReplace(leader, with: $0) }
    }
    guard let contender else { return .choose(choice) }
    return .evaluate(encoder: contender, images: images)
  }

  /// Whether a trial may still be chosen instead of the leader. A slower one has to be better, and
  /// a faster one not much worse, within a one-sided 90 % bound.
  private func mayReplace(_ leader: Trial, with trial: Trial) -> Bool {
    let gain = Self.difference(trial, from: leader)
    let isSlower = trial.operations > leader.operations
    let neededGain = isSlower ? Self.tolerance.lowerBound : -Self.tolerance.lowerBound
    return gain.mean + 1.28 * gain.error >= neededGain
  }

  private var choice: Trial { Self.choice(among: Array(finals.joined())) }

  /// Chooses the fastest trial that is as good as the best. Of two that are equally fast, the one
  /// with fewer feature layers is chosen, because it may have a class in `transformers`.
  ///
  /// - Parameter trials: at least one trial, and all on the same images.
  public static func choice(among trials: [Trial]) -> Trial {
    let best = best(trials)
    let good = trials.filter { trial in
      let gain = difference(trial, from: best)
      let isMuchFaster = muchSlower * trial.operations <= best.operations
      let noise = isMuchFaster ? 1.645 * gain.error : gain.error
      let range = isMuchFaster ? toleranceIfMuchFaster : tolerance
      return -gain.mean <= min(max(noise, range.lowerBound), range.upperBound)
    }
    return good.min { ($0.operations, $0.levels.count) < ($1.operations, $1.levels.count) } ?? best
  }

  private static func best(_ trials: some Sequence<Trial>) -> Trial {
    guard let best = trials.max(by: { $0.agreement < $1.agreement }) else {
      preconditionFailure("an encoder has been evaluated")
    }
    return best
  }

  /// The mean of the paired differences, and its standard error.
  private static func difference(_ trial: Trial, from other: Trial)
    -> (mean: Double, error: Double)
  {
    let differences = zip(trial.credits, other.credits).map(-)
    let count = Double(differences.count)
    let mean = differences.reduce(0, +) / count
    let squares = differences.reduce(0) { $0 + ($1 - mean) * ($1 - mean) }
    return (mean, squares.squareRoot() / count)
  }
}
