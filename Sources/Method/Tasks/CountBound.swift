import Foundation

/// An upper bound on how many of the unseen images of a finite set are *hits*, such as the
/// student's errors. It holds at all times at once, so it may be looked at after every image.
///
/// An image is seen either because it was drawn uniformly from those that were then unseen, or
/// because it was chosen in any other way. Only draws are evidence. For every possible number of
/// hits in the set, a gambler bets that the next draw is none, at odds that are fair for that
/// number. The wealth is then a nonnegative martingale, so it ever reaches 1 / α with a probability
/// of at most α (Ville's inequality). Wealth grows with the number, so the refuted ones are all
/// those above a bound.
///
/// - Source: Waudby-Smith & Ramdas 2024, "Estimating means of bounded random variables by betting",
///   section 5; for cascades, Zeighami et al. 2025, arXiv 2509.02896.
struct CountBound: Sendable {
  private(set) var unseen: Int
  /// The hits among the seen images.
  private(set) var found = 0
  /// The state before each draw, and the fraction of the wealth that a hit would have cost.
  private var draws: [(unseen: Int, found: Int, bet: Double)] = []
  private var logLoss = 0.0

  init(images: Int) { unseen = images }

  /// - Parameter bet: nil unless the image was drawn. Above 0 and below 1, and fixed before the
  ///   image was known.
  mutating func add(isHit: Bool, bet: Double?) {
    if let bet {
      draws.append((unseen, found, bet))
      logLoss += isHit ? log(1 - bet) : 0
    }
    (unseen, found) = (unseen - 1, found + (isHit ? 1 : 0))
  }

  /// The logarithm of the wealth, if this many of the unseen images are hits.
  func evidence(against hits: Double) -> Double {
    draws.reduce(logLoss) { sum, draw in
      sum - log(1 - draw.bet * min(1, (Double(found - draw.found) + hits) / Double(draw.unseen)))
    }
  }

  /// - Parameter risk: the probability that any of the bounds is ever too low.
  func bound(risk: Double) -> Int {
    var (low, high) = (0, unseen)
    while low < high {
      let middle = (low + high + 1) / 2
      if evidence(against: Double(middle)) >= -log(risk) { high = middle - 1 } else { low = middle }
    }
    return low
  }
}

/// The fewest requests that are expected to show that a set has at most so many hits left: first
/// for the most likely hits, and then for a random sample of the rest.
struct RequestForecast: Sendable {
  private(set) var chosen: Int
  private(set) var drawn = 0

  var requests: Int { chosen + drawn }

  /// - Parameters:
  ///   - probabilities: that each image is a hit, in descending order.
  ///   - missing: the evidence that the sample has to add, in nats, after this many further hits
  ///     have been found.
  init(
    _ probabilities: [Float], allowed: Int,
    missing: (Double) -> Double = { _ in -log(Certificate.risk) }
  ) {
    let (count, total) = (probabilities.count, probabilities.reduce(0) { $0 + Double($1) })
    chosen = max(0, count - allowed)
    var (taken, found) = (0, 0.0)
    while taken < requests, count - taken > allowed {
      let (left, rest) = (max(1e-6, total - found), Double(count - taken))
      if left < Double(allowed) {
        // On average, a draw adds the KL divergence between the two rates.
        let (p, q) = (left / rest, Double(allowed) / rest)
        let draws = missing(found) / max(1e-12, p * log(p / q) + (1 - p) * log((1 - p) / (1 - q)))
        if draws < Double(requests - taken) { (chosen, drawn) = (taken, Int(draws.rounded(.up))) }
      }
      let next = min(count, taken + max(5, taken / 8))
      (taken, found) = (next, probabilities[taken..<next].reduce(found) { $0 + Double($1) })
    }
  }
}
