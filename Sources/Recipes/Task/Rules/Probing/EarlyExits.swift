import ComdBasics
public import ComdKernels

/// Heads at an encoder's earlier layers, and the margin from which they answer in the place of the
/// final heads.
///
/// They are trained on the final heads' answers, so they can learn from unlabeled images. Their
/// logits are calibrated, so one margin serves all of them. It is the lowest at which their
/// leave-one-out answers lose no more accuracy than is tolerated.
/// - Source: self-distillation into early exits, Liu et al. 2020 (FastBERT), arXiv 2004.02178. The
///   margin follows conformal risk control, Angelopoulos et al. 2022, arXiv 2208.02814, but
///   leave-one-out answers give an estimate, and not its guarantee.
public struct EarlyExits: Sendable {
  /// A layer at which an exit is possible.
  public struct Site: Sendable {
    /// The number of an image's first features that have been computed there.
    public var featureCount: Int
    /// The FLOPs up to there, as a fraction of those at full depth.
    public var cost: Double

    public init(featureCount: Int, cost: Double) {
      self.featureCount = featureCount
      self.cost = cost
    }
  }

  public struct Exit: Sendable {
    /// An index into the sites.
    public var site: Int
    /// (classes of all heads, `Site.featureCount`), and (classes of all heads).
    public var weight: FloatBuffer
    public var bias: FloatBuffer
  }

  /// The most images to learn from, because the time is cubic in their number.
  public static let imagesMax = 3_000
  /// The tolerated loss of the mean recall of the classes, which protects rare ones.
  static let recallLossMax = 0.01
  /// Exits have to save at least a fifth of the FLOPs.
  private static let costMax = 0.8
  /// Cross-validation chooses this regularization for most exits, so it is not searched.
  private static let lambda: Float = 0.1
  /// The margins that are tried, in nats, from the safest.
  private static let margins = Array(stride(from: 30.0, through: 2, by: -0.25))

  public let exits: [Exit]
  /// In nats, between the two most probable classes of every head.
  public let margin: Double
  /// The mean FLOPs of an image, as a fraction of those at full depth.
  public let cost: Double

  /// Returns nil if exits would save too little, or if the images are too few to tell.
  ///
  /// - Parameters:
  ///   - features: (images, features), of a random sample.
  ///   - finalLogprobs: (images, heads, classes), from the final heads.
  ///   - accuracyLossMax: the tolerated loss of accuracy, as a fraction.
  public init?(
    at sites: [Site], _ features: [[Float]], finalLogprobs: [[[Double]]], accuracyLossMax: Double,
    on compute: Compute
  ) {
    // The next image may be one more error, so the budget reserves one for it.
    let errorsMax = accuracyLossMax * Double(features.count + 1) - 1
    guard errorsMax >= 0, !sites.isEmpty else { return nil }

    let targets = ProbeTargets(
      sizes: finalLogprobs[0].map(\.count), classes: finalLogprobs.map { $0.map(argmax) },
      probabilities: features.map { _ in [] })
    let probes = sites.map { site in
      LinearProbe(
        features, columns: 0..<site.featureCount, targets, lambdas: [Self.lambda], on: compute)
    }
    let answers = features.indices.map { image in
      probes.map { EarlyAnswer(of: $0, about: image, finalLogprobs[image], targets) }
    }

    /// For each image, the site at which it leaves; nil if it goes through all layers.
    func routes(at margin: Double) -> [Int?] {
      answers.map { $0.firstIndex { $0.margin >= margin } }
    }
    let tolerated = Self.margins.prefix { margin in
      let given = zip(answers, routes(at: margin)).compactMap { own, site in site.map { own[$0] } }
      return given.reduce(0) { $0 + $1.errors } <= errorsMax
        && given.reduce(0) { $0 + $1.recallLoss } <= Self.recallLossMax
    }
    guard let margin = tolerated.last else { return nil }

    let taken = routes(at: margin)
    let costs = taken.map { site in site.map { sites[$0].cost } ?? 1 }
    cost = costs.reduce(0, +) / Double(costs.count)
    guard cost <= Self.costMax else { return nil }
    self.margin = margin
    exits = sites.indices.filter { taken.contains($0) }.map { site in
      let (weight, bias) = probes[site].fit(features, targets, on: compute)
      return Exit(site: site, weight: weight, bias: bias)
    }
  }
}

/// An exit's leave-one-out answer about an image, and what it would lose against the final heads.
private struct EarlyAnswer {
  var margin = Double.infinity
  /// The expected number of further wrong fields, if the final heads are calibrated. Another answer
  /// costs little where those are unsure themselves.
  var errors = 0.0
  /// Its part of the loss of recall, averaged over the heads and their classes.
  var recallLoss = 0.0

  init(
    of probe: LinearProbe, about image: Int, _ finalLogprobs: [[Double]], _ targets: ProbeTargets
  ) {
    for (index, head) in probe.heads.enumerated() where targets.sizes[index] > 1 {
      let scores = head.scores[image]
      let ranked = scores.sorted(by: >)
      margin = min(margin, head.scaling.scale * (ranked[0] - ranked[1]))

      let finalClass = targets.classes[image][index]
      let difference =
        PortableMath.exp(finalLogprobs[index][finalClass])
        - PortableMath.exp(finalLogprobs[index][argmax(scores)])
      // It is rounded, so that no machine's `exp` decides.
      let loss = (difference * 1_024).rounded() / 1_024
      let counts = targets.counts[index]
      errors += loss
      recallLoss += loss / Double(counts[finalClass] * counts.count { $0 > 0 } * probe.heads.count)
    }
  }
}

/// The index of the first of the largest values.
package func argmax(_ values: [Double]) -> Int {
  values.indices.reduce(0) { values[$1] > values[$0] ? $1 : $0 }
}
