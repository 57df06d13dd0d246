import ComdBasics
public import ComdKernels

/// How unsure a classifier is of an image.
public struct Uncertainty: Sendable {
  /// The smallest difference between the logprobs of a head's two most probable classes, in nats.
  public let margin: Double
  /// The probability that the teacher disagrees with any head.
  public let error: Float

  /// - Parameters:
  ///   - logprobs: (heads, classes).
  ///   - noise: for each head, the fraction of the teacher's answers that nothing predicts.
  public init(_ logprobs: [[Double]], noise: [Double]) {
    let ranked = logprobs.map { $0.sorted(by: >) }
    margin = ranked.filter { $0.count > 1 }.map { $0[0] - $0[1] }.min() ?? .infinity
    // A random answer is sometimes the same.
    let agreements = zip(ranked, noise).map { logprobs, noise in
      (1 - noise) * PortableMath.exp(logprobs[0]) + noise / Double(logprobs.count)
    }
    error = Float(1 - agreements.reduce(1, *))
  }
}

/// Chooses images with small margins, but none that is like one already chosen: the teacher's
/// answers about those would teach the same.
///
/// Greedily, each one maximizes the odds of its second class against its first, times one minus its
/// squared cosine similarity to the nearest chosen image.
///
/// - Parameter features: (images, features), of a few times `count` images with the smallest
///   margins.
/// - Returns: indices, in the order of choice.
/// - Source: margin sampling, Scheffer et al. 2001; maximal marginal relevance, Carbonell &
///   Goldstein 1998.
public func diverseSample(_ count: Int, margins: [Double], features: [[Float]], on compute: Compute)
  -> [Int]
{
  guard let first = features.first else { return [] }
  let x = Standardized(features, first.indices, on: compute).values
  let products = x.times(x, transposing: .right, on: compute)
  let squares = features.indices.map { max(1e-12, Double(products[$0][$0])) }
  // The odds are rounded, so that no machine's `exp` decides.
  let odds = margins.map { (PortableMath.exp(-min(10, $0)) * 1e6).rounded() }
  var chosen = [Int]()
  var gains = odds
  while chosen.count < min(count, features.count) {
    let best = gains.indices.reduce(0) { gains[$1] > gains[$0] ? $1 : $0 }
    chosen.append(best)
    for (index, product) in products[best].array.enumerated() {
      let similarity = max(0, Double(product)).squared / (squares[best] * squares[index])
      gains[index] = min(gains[index], odds[index] * max(0, 1 - similarity))
    }
    // No other gain is negative, so this image is not chosen again.
    gains[best] = -.infinity
  }
  return chosen
}
