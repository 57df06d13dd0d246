import ComdBasics

/// Which input a vision-language student needs for a task, measured before it is trained.
///
/// An input is judged by how likely the untrained student finds the teacher's answers about a few
/// training images. The differences are paired, so the answers' style, which the student has yet to
/// learn, cancels out.
public struct InputTrial: Codable, Equatable, Sendable {
  public struct Input: Codable, Equatable, Sendable {
    /// The longer side in pixels, and whether images are padded instead of stretched.
    public var side: Int
    public var pads: Bool
    /// Whether blank margins are removed first.
    public var trims: Bool?
    /// Of a forward pass, for the mean image.
    public var gigaflops: Double
    /// For each image, the cross-entropy of the teacher's whole answer, in nats.
    public var losses: [Double]
    /// The time of all its forward passes.
    public var seconds: Double?

    public init(side: Int, pads: Bool, gigaflops: Double, losses: [Double]) {
      self.side = side
      self.pads = pads
      self.gigaflops = gigaflops
      self.losses = losses
    }

    public var loss: Double { losses.reduce(0, +) / Double(max(1, losses.count)) }
    /// As `--resolution` takes it.
    public var name: String {
      "\(side)" + (trims == true ? ":trimmed" : "") + (pads ? ":padded" : "")
    }

    /// Whether its loss exceeds the other's by at most a standard error (Breiman et al. 1984), or
    /// by too little to matter.
    public func isAsGood(as other: Input) -> Bool {
      let excess = loss - other.loss
      let count = Double(losses.count)
      let squares = zip(losses, other.losses).reduce(0) { $0 + ($1.0 - $1.1 - excess).squared }
      let standardError = (squares / max(1, count * (count - 1))).squareRoot()
      return excess <= max(standardError, 0.02 * other.loss, 0.05)
    }
  }

  /// The number of images in a trial.
  public static let images = 24
  /// A trial needs at least this many images with a valid answer.
  public static let imagesMin = 8

  /// In the order in which they were tried; all on the same images.
  public var inputs: [Input] = []
  /// The smallest side without and with trimming, on images that trimming changes; absent if those
  /// are rare. It is tried first.
  public var trimming: [Input]?
  /// A larger side that was not tried, because it costs too much for a default.
  public var nextSide: Int?

  public init() {}

  /// Adds a measured input, unless its loss is not finite. Such a loss can be neither compared nor
  /// stored as JSON.
  public mutating func record(_ input: Input) {
    if input.loss.isFinite { inputs.append(input) }
  }

  /// Only if it helps: other programs do not trim, and a position or a size may be the question.
  public var needsTrimming: Bool {
    guard let plain = trimming?.first, let trimmed = trimming?.last else { return false }
    return !plain.isAsGood(as: trimmed)
  }

  /// The cheapest input that is as good as the best. Of two with the same side, that is the
  /// stretched one, which other programs reproduce.
  public var chosen: Input? {
    guard let best = inputs.min(by: { $0.loss < $1.loss }) else { return nil }
    return inputs.filter { $0.isAsGood(as: best) }
      .min { ($0.side, $0.pads ? 1 : 0) < ($1.side, $1.pads ? 1 : 0) }
  }

  /// Whether the largest side so far has paid, so that a larger one may.
  public var needsLargerSide: Bool { chosen?.side == inputs.last?.side }
}

/// The fact with a run's `InputTrial`.
package let inputTrialFact = "input_trial"
