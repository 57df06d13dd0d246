import ComdBasics

/// The fewest requests that are expected to show that a set has at most so many hits left: first
/// for the most likely hits, and then for a random sample of the rest. See `CountBound`.
struct RequestForecast: Sendable {
  private(set) var chosen: Int
  private(set) var drawn = 0

  var requests: Int { chosen + drawn }

  /// - Parameters:
  ///   - probabilities: that each image is a hit, in descending order.
  ///   - allowed: the hits that may be left.
  ///   - missingEvidence: what the sample has to add, in nats, after this many further hits have
  ///     been found.
  init(
    _ probabilities: [Float], allowed: Int,
    missingEvidence: (Double) -> Double = { _ in -PortableMath.log(Certificate.risk(after: 0)) }
  ) {
    let count = probabilities.count
    let expectedHits = probabilities.reduce(0) { $0 + Double($1) }
    // Without a sample, only as many images may stay unseen as hits are allowed.
    chosen = max(0, count - allowed)
    var taken = 0
    var hitsFound = 0.0
    while taken < requests, count - taken > allowed {
      let hitsLeft = max(1e-6, expectedHits - hitsFound)
      if hitsLeft < Double(allowed) {
        let imagesLeft = Double(count - taken)
        let evidencePerDraw = divergence(hitsLeft / imagesLeft, from: Double(allowed) / imagesLeft)
        let draws = missingEvidence(hitsFound) / max(1e-12, evidencePerDraw)
        if draws < Double(requests - taken) {
          chosen = taken
          drawn = Int(draws.rounded(.up))
        }
      }
      let next = min(count, taken + max(5, taken / 8))
      hitsFound = probabilities[taken..<next].reduce(hitsFound) { $0 + Double($1) }
      taken = next
    }
  }
}

/// The Kullback-Leibler divergence between two Bernoulli distributions, in nats.
private func divergence(_ p: Double, from q: Double) -> Double {
  p * PortableMath.log(p / q) + (1 - p) * PortableMath.log((1 - p) / (1 - q))
}
