import ComdBasics

// Confidence intervals that hold for few images, and at 0 and 100 %. Counts may be fractions, for
// a sample that is scaled to its effective size.

/// The interval of a proportion, whose ends each err with a probability of at most `tail`.
///
/// - Source: Clopper and Pearson 1934, as quantiles of the beta distribution.
public func exactInterval(_ successes: Double, of count: Double, tail: Double) -> ClosedRange<
  Double
> {
  func lower(_ x: Double) -> Double {
    x <= 0 ? 0 : bisect(0...1) { betaCDF($0, x, count - x + 1) > tail }
  }
  let start = lower(successes)
  return start...max(start, 1 - lower(count - successes))
}

/// The interval of the difference between two models' accuracies on the same images.
///
/// - Parameters:
///   - wins: images on which only the first model is right.
///   - losses: those on which only the second is.
/// - Source: the score interval of Tango 1998, Statistics in Medicine 17, equations 24 to 26.
public func pairedInterval(
  wins: Double, losses: Double, of count: Double, tail: Double
) -> ClosedRange<Double> {
  let z = bisect(0...10) { PortableMath.erfc($0 / 2.squareRoot()) / 2 < tail }
  func score(_ difference: Double) -> Double {
    let b = (2 * count - wins + losses) * difference - wins - losses
    let root = max(0, b * b + 8 * count * losses * difference * (1 - difference)).squareRoot()
    let variance = (root - b) / 2 + count * difference * (1 - difference)
    return (wins - losses - count * difference) / max(1e-300, variance).squareRoot()
  }
  let lower = bisect(-1...1) { score($0) < z }
  return lower...max(lower, bisect(-1...1) { score($0) < -z })
}

/// An interval like `pairedInterval` that stays valid however often it is looked at while the
/// sample grows.
///
/// It has every difference against which a fixed mixture of bets has not won 1 / `risk` times its
/// stake; see `CountBound` for the idea.
/// - Source: the diversified Kelly bets of Waudby-Smith & Ramdas 2024, appendix B.
public func sequentialPairedInterval(
  wins: Int, losses: Int, of count: Int, risk: Double
) -> ClosedRange<Double> {
  let stakes = [0.1, 0.3, 0.5, 0.7, 0.85]
  let ties = Double(count - wins - losses)
  // Each end bets in one direction, with half of the risk.
  func lower(_ wins: Double, _ losses: Double) -> Double {
    bisect(-1...1) { difference in
      var wealth = 0.0
      for stake in stakes {
        let bet = stake / (1 + difference)
        let won = PortableMath.log(1 + bet * (1 - difference))
        let tied = PortableMath.log(1 - bet * difference)
        wealth += PortableMath.exp(wins * won + ties * tied + losses * PortableMath.log(1 - stake))
      }
      return wealth < 2 / risk * Double(stakes.count)
    }
  }
  let start = lower(Double(wins), Double(losses))
  return start...max(start, -lower(Double(losses), Double(wins)))
}

/// Finds by bisection the point of a range from which a monotonic condition holds.
public func bisect(_ range: ClosedRange<Double>, _ holds: (Double) -> Bool) -> Double {
  var low = range.lowerBound
  var high = range.upperBound
  for _ in 0..<40 {
    let middle = (low + high) / 2
    if holds(middle) { high = middle } else { low = middle }
  }
  return (low + high) / 2
}

/// The regularized incomplete beta function. For integers, it is the probability of at least `a`
/// successes in `a + b - 1` trials.
///
/// - Source: the continued fraction of NIST DLMF 8.17.22, evaluated as in Lentz 1976.
public func betaCDF(_ x: Double, _ a: Double, _ b: Double) -> Double {
  if x <= 0 { return 0 }
  // It converges quickly only below the mean.
  if x > (a + 1) / (a + b + 2) + 1e-9 { return 1 - betaCDF(1 - x, b, a) }
  var fraction = 1.0
  var c = 1.0
  var d = 0.0
  for step in 1...10_000 {
    let m = Double(step / 2)
    let numerator = step % 2 == 0 ? m * (b - m) : -(a + m) * (a + b + m)
    let denominator = (a + Double(step) - 1) * (a + Double(step))
    let term = numerator * x / denominator
    c = 1 + term / c
    d = 1 / (1 + term * d)
    fraction *= c * d
    if abs(c * d - 1) < 1e-12 { break }
  }
  let logBeta = PortableMath.logGamma(a) + PortableMath.logGamma(b) - PortableMath.logGamma(a + b)
  return PortableMath.exp(a * PortableMath.log(x) + b * PortableMath.log(1 - x) - logBeta)
    / (a * fraction)
}
