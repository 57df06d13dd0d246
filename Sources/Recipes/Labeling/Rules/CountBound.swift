import ComdBasics

/// An upper bound on how many of the unseen images of a finite set are *hits*, such as the
/// student's errors. It holds at all times at once, so it may be looked at after every image.
///
/// An image leaves the set either because it was drawn uniformly from those that were then unseen,
/// or for any other reason: it was chosen, or the user deleted it. Only draws are evidence. For
/// every possible number of hits in the set, a gambler bets that the next draw is none, at odds
/// that are fair for that number. The wealth is then a nonnegative martingale, so it ever reaches
/// 1 / α with a probability of at most α (Ville's inequality). Wealth grows with the number, so the
/// refuted ones are all those above a bound.
///
/// - Source: Waudby-Smith & Ramdas 2024, "Estimating means of bounded random variables by betting",
///   section 5; for cascades, Zeighami et al. 2025, arXiv 2509.02896.
struct CountBound: Codable, Equatable, Sendable {
  /// What is known about an image that has been looked at.
  enum Outcome {
    case hit
    case noHit
    /// It loses the bet like a hit, but is not counted as one that was found. Both raise the bound.
    case unknown
  }

  struct Draw: Codable, Equatable, Sendable {
    /// The values of `CountBound.unseen` and `CountBound.found` before the draw.
    var unseen: Int
    var found: Int
    /// The fraction of the wealth that a hit costs.
    var bet: Double
    var isHit: Bool
  }

  private(set) var unseen: Int
  /// The images that have left the set, and are known to be hits.
  private(set) var found = 0
  private(set) var draws: [Draw] = []

  init(images: Int) { unseen = images }

  /// Takes out an image that was drawn uniformly from the unseen ones.
  ///
  /// - Parameter bet: above 0 and below 1, and fixed before the image was known.
  mutating func addDraw(_ outcome: Outcome, bet: Double) {
    draws.append(Draw(unseen: unseen, found: found, bet: bet, isHit: outcome != .noHit))
    remove(images: 1, knownHits: outcome == .hit ? 1 : 0)
  }

  /// Takes out images that were not drawn.
  ///
  /// - Parameter knownHits: how many of them are certain to be hits. A hit that is not counted,
  ///   such as an image that was deleted unseen, makes the bound higher and never lower.
  mutating func remove(images: Int, knownHits: Int) {
    unseen -= images
    found += knownHits
  }

  /// The logarithm of the wealth, if this many of the unseen images are hits.
  func evidence(against hits: Double) -> Double {
    var logWealth = 0.0
    for draw in draws {
      let hitsBeforeDraw = Double(found - draw.found) + hits
      let hitRate = min(1, hitsBeforeDraw / Double(draw.unseen))
      let payout = draw.isHit ? 1 - draw.bet : 1
      logWealth += PortableMath.log(payout / (1 - draw.bet * hitRate))
    }
    return logWealth
  }

  /// The largest number of hits among the unseen images that the draws do not refute.
  ///
  /// - Parameter risk: the probability that any of the bounds is ever too low.
  func bound(risk: Double) -> Int {
    var low = 0
    var high = unseen
    while low < high {
      let middle = (low + high + 1) / 2
      if evidence(against: Double(middle)) >= -PortableMath.log(risk) {
        high = middle - 1
      } else {
        low = middle
      }
    }
    return low
  }

  /// Whether the numbers, which may have been read from a file, are in their ranges.
  var isPlausible: Bool {
    let counts = 0...Int(Int32.max)
    return counts.contains(unseen) && counts.contains(found)
      && draws.allSatisfy { draw in
        draw.unseen > 0 && (0...found).contains(draw.found) && draw.bet > 0 && draw.bet < 1
      }
  }
}
