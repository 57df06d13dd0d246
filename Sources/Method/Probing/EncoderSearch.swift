/// Chooses a classifier's encoder and depth: the fastest that is as good as the best.
///
/// Every encoder first gets a pilot on a part of the images, and only those that may still be
/// chosen get the others. The search ends as soon as one leaves nothing to gain. All comparisons
/// are by leave-one-out agreement with the training answers; the validation set is not involved.
/// - Source: racing, Maron & Moore 1994; the one-standard-error rule, Breiman et al. 1984.
public struct EncoderSearch: Sendable {
  /// One depth of one encoder, evaluated on the first images.
  public struct Trial: Sendable {
    public var encoder: Int
    /// Which of the encoder's feature layers the heads read.
    public var levels: ClosedRange<Int>
    /// FLOPs for one image. Unlike a measured speed, they make the choice reproducible.
    public var operations: Double
    /// See `LinearProbe`.
    public var credits: [Double]
    public var reducibleError: Double

    public init(
      encoder: Int, levels: ClosedRange<Int>, operations: Double, credits: [Double],
      reducibleError: Double
    ) {
      (self.encoder, self.levels, self.operations) = (encoder, levels, operations)
      (self.credits, self.reducibleError) = (credits, reducibleError)
    }

    public var agreement: Double { credits.reduce(0, +) / Double(credits.count) }
  }

  public enum Step: Sendable {
    /// Evaluate each depth of this encoder on this many images, and `record` the trials.
    case evaluate(encoder: Int, images: Int)
    case choose(Trial)
  }

  static let pilotImages = 250
  /// More would take long, and hardly change a comparison.
  public static let imagesMax = 2_000
  /// A loss of agreement is accepted if it is within its standard error, clamped to this range.
  static let tolerance = 0.005...0.01

  private let images: Int
  private let pilot: Int
  private let families: [String]
  /// By encoder; empty until it has been evaluated.
  private var pilots: [[Trial]]
  private var finals: [[Trial]]

  /// - Parameter families: of each encoder. They are tried in order, so the cheapest comes first.
  public init(families: [String], images: Int) {
    (self.families, self.images) = (families, min(images, Self.imagesMax))
    pilot = families.count > 1 && 2 * images > 3 * Self.pilotImages ? Self.pilotImages : images
    pilots = Array(repeating: [], count: families.count)
    finals = pilots
  }

  /// Of each encoder that was tried, the trials on the most images.
  public var trials: [Trial] { zip(pilots, finals).flatMap { $1.isEmpty ? $0 : $1 } }

  /// - Parameter trials: of one encoder, as the last step has asked for; not empty.
  public mutating func record(_ trials: [Trial]) {
    let encoder = trials[0].encoder
    if pilots[encoder].isEmpty { pilots[encoder] = trials }
    if trials[0].credits.count == images { finals[encoder] = trials }
  }

  public var next: Step {
    func suffices(_ trials: [Trial]) -> Bool {
      trials.contains { $0.reducibleError <= Self.tolerance.lowerBound }
    }
    if finals.contains(where: suffices) { return .choose(choice) }
    for encoder in pilots.indices where finals[encoder].isEmpty && !isHopeless(encoder) {
      if pilots[encoder].isEmpty { return .evaluate(encoder: encoder, images: min(pilot, images)) }
      if suffices(pilots[encoder]) { return .evaluate(encoder: encoder, images: images) }
    }
    let leader = best(pilots.joined())
    let open = pilots.indices.first { encoder in
      finals[encoder].isEmpty
        && pilots[encoder].contains { trial in
          // A slower one has to be better, and a faster one not much worse, within a one-sided
          // 90 % bound.
          let (gain, error) = difference(trial, from: leader)
          let needed = Self.tolerance.lowerBound * (trial.operations > leader.operations ? 1 : -1)
          return gain + 1.28 * error >= needed
        }
    }
    return open.map { .evaluate(encoder: $0, images: images) } ?? .choose(choice)
  }

  /// Whether an encoder is not worth a pilot, because its smaller relatives make more than twice
  /// the errors of the leader, and at least 5 points more.
  private func isHopeless(_ encoder: Int) -> Bool {
    let relatives = pilots.joined().filter { families[$0.encoder] == families[encoder] }
    guard pilots[encoder].isEmpty, !relatives.isEmpty else { return false }
    let (own, least) = (1 - best(relatives).agreement, 1 - best(pilots.joined()).agreement)
    return own > least + max(least, 0.05)
  }

  private var choice: Trial { choice(among: Array(finals.joined())) }

  /// Of two that are equally fast, the one with fewer feature layers comes first: it may have a
  /// class in `transformers`.
  ///
  /// - Parameter trials: on the same images; not empty.
  public func choice(among trials: [Trial]) -> Trial {
    let best = best(trials)
    let good = trials.filter { trial in
      let (gain, error) = difference(trial, from: best)
      return -gain <= min(max(error, Self.tolerance.lowerBound), Self.tolerance.upperBound)
    }
    return good.min { ($0.operations, $0.levels.count) < ($1.operations, $1.levels.count) } ?? best
  }

  private func best(_ trials: some Sequence<Trial>) -> Trial {
    guard let best = trials.max(by: { $0.agreement < $1.agreement }) else {
      preconditionFailure("an encoder has been evaluated")
    }
    return best
  }

  /// The mean of the paired differences, and its standard error.
  private func difference(_ trial: Trial, from other: Trial) -> (mean: Double, error: Double) {
    let differences = zip(trial.credits, other.credits).map(-)
    let count = Double(differences.count)
    let mean = differences.reduce(0, +) / count
    return (mean, differences.reduce(0) { $0 + ($1 - mean) * ($1 - mean) }.squareRoot() / count)
  }
}
