import ComdBasics
import ComdData
import Foundation
import Testing

@Suite("The loss curve of a single epoch")
struct LossCurveTests {
  /// The share of simulated epochs with each trend. A step's loss is skewed, and varies by about a
  /// quarter of its mean, as in the benchmark's runs.
  ///
  /// - Parameter mean: the expected loss after a fraction of the epoch.
  private func trends(steps: Int, mean: (Double) -> Double) -> [LossCurve.Trend?: Double] {
    var random = SeededRandom(seed: 1)
    let epochs = 1_000
    var shares: [LossCurve.Trend?: Double] = [:]
    for _ in 0..<epochs {
      let losses = (1...steps).map { step in
        let skewed = -log(1 - random.unit())
        return mean(Double(step) / Double(steps)) * (0.75 + 0.25 * skewed)
      }
      shares[LossCurve(losses: losses, answers: 0)?.trend, default: 0] += 1 / Double(epochs)
    }
    return shares
  }

  @Test("has the mean loss of each quarter, and compares the second with the last")
  func quarters() throws {
    let means: [Double] = [7, 0.5, 0.45, 0.3]
    let losses = means.flatMap { Array(repeating: $0, count: 10) }
    let curve = try #require(LossCurve(losses: losses, answers: 600))
    #expect(curve.quarters.map(\.answers) == [150, 300, 450, 600])
    #expect(abs(curve.earlierLoss - 0.5) < 1e-9 && abs(curve.lastLoss - 0.3) < 1e-9)
    #expect(curve.trend == .falling)
  }

  @Test("has the intervals of Student's t-distribution")
  func intervals() throws {
    let losses = (0..<40).map { Double($0 % 2 + ($0 < 20 ? 1 : 0)) }
    let curve = try #require(LossCurve(losses: losses, answers: 40))
    // Each mean has a standard error of 1/6, and the quantile for 9 degrees of freedom is 2.2622.
    #expect(abs(curve.quarters[3].loss.upper - (0.5 + 2.2622 / 6)) < 1e-4)
    #expect(abs(curve.decrease.lower - (1 - 2.2622 * 2.0.squareRoot() / 6)) < 1e-4)
  }

  @Test("is rarely called falling if only the style was learned", arguments: [40, 176, 1_000])
  func onlyStyle(steps: Int) {
    let shares = trends(steps: steps) { $0 < 0.2 ? 5 : 0.5 }
    #expect(shares[.falling, default: 0] < 0.035)
    if steps == 1_000 { #expect(shares[.flat, default: 0] > 0.95) }
  }

  @Test("is rarely called flat if it falls by a sixth per doubling", arguments: [40, 176, 1_000])
  func powerLaw(steps: Int) {
    let shares = trends(steps: steps) { 0.4 * pow(5.0 / 6, log2($0)) }
    #expect(shares[.flat, default: 0] < 0.01)
    if steps >= 176 { #expect(shares[.falling, default: 0] > 0.95) }
  }

  @Test("is not called falling for a small decrease, however precisely that is measured")
  func decay() {
    #expect(trends(steps: 4_000) { $0 < 0.75 ? 0.5 : 0.465 }[.falling, default: 0] < 0.02)
  }

  @Test("is flat once the loss is next to 0, however fast it still falls")
  func mastered() {
    #expect(trends(steps: 176) { 0.002 / $0 }[.flat, default: 0] > 0.99)
  }

  @Test("does not exist for a short epoch, or with a loss that cannot be")
  func absent() {
    let losses = Array(repeating: 0.5, count: LossCurve.stepsMin - 1)
    #expect(LossCurve(losses: losses, answers: 100) == nil)
    for loss in [.nan, .infinity, -1, 1e300] {
      #expect(LossCurve(losses: losses + [loss], answers: 100) == nil)
    }
  }
}
