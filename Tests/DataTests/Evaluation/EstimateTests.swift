import ComdBasics
import ComdData
import Testing

extension Estimate {
  fileprivate init(ofCredits groups: [[Double]]) { self.init(ofCredits: observations(groups)) }
  fileprivate init(ofChanges groups: [[Double]]) { self.init(ofChanges: observations(groups)) }
}

private func observations(_ groups: [[Double]]) -> [Estimate.Observation] {
  groups.enumerated().flatMap { group, values in values.map { .init($0, group: group) } }
}

@Suite("An estimate over validation questions")
struct EstimateTests {
  /// Groups of equal values.
  private func groups(_ count: Int, of value: Double, size: Int = 1) -> [[Double]] {
    Array(repeating: Array(repeating: value, count: size), count: count)
  }

  @Test(
    "has the Clopper-Pearson interval of the images if their questions agree", arguments: [1, 5])
  func exact(size: Int) {
    let estimate = Estimate(ofCredits: groups(8, of: 1, size: size) + groups(2, of: 0, size: size))
    #expect(estimate.value == 0.8)
    #expect(abs(estimate.lower - 0.4439) < 1e-4 && abs(estimate.upper - 0.9748) < 1e-4)
  }

  @Test("gains precision from an image's other questions if those vary")
  func uncorrelated() {
    let estimate = Estimate(ofCredits: Array(repeating: [0, 1, 0, 1], count: 50))
    // 200 independent questions give 0.143, and 50 give 0.289.
    #expect((0.14...0.15).contains(estimate.upper - estimate.lower))
  }

  @Test("stays uncertain if all values are the same")
  func constant() {
    #expect(abs(Estimate(ofCredits: groups(10, of: 1, size: 4)).lower - 0.6915) < 1e-4)
    #expect(abs(Estimate(ofCredits: groups(10, of: 0, size: 4)).upper - 0.3085) < 1e-4)
    let change = Estimate(ofChanges: groups(10, of: 0, size: 4))
    #expect(change.lower < -0.2 && change.upper > 0.2)
  }

  @Test("shows no change from a single image, however many questions it has")
  func oneImage() {
    #expect(Estimate(ofChanges: groups(1, of: -1, size: 100)).upper > 0)
  }
}

@Suite("An estimate on simulated students")
struct EstimateSimulationTests {
  /// A validation set, and a student whose true agreement is known.
  struct World: Sendable, CustomTestStringConvertible {
    var name: String
    /// The number of questions about each image.
    var sizes = Array(repeating: 4, count: 30)
    /// The correlation between two questions about one image.
    var correlation = 0.0
    /// The true agreement after fine-tuning.
    var level = 0.6
    /// The probability of a loss on a question. A win has that probability plus the true gain.
    var losses = 0.15
    /// A credit is the mean of this many parts, each of which is right or wrong.
    var parts = 1

    var testDescription: String { name }

    /// - Parameter value: turns a uniform random number into the value of one part.
    func sample(_ random: inout SeededRandom, _ value: (Double) -> Double) -> [[Double]] {
      func draw() -> Double {
        var sum = 0.0
        for _ in 0..<parts { sum += value(random.unit()) }
        return sum / Double(parts)
      }
      return sizes.map { size in
        let shared = draw()
        return (0..<size).map { _ in random.unit() < correlation.squareRoot() ? shared : draw() }
      }
    }

    func changes(gain: Double, _ random: inout SeededRandom) -> [[Double]] {
      sample(&random) { $0 < losses ? -1 : $0 < 2 * losses + gain ? 1 : 0 }
    }
  }

  private static let unequal = [30, 15] + Array(repeating: 2, count: 25)
  static let worlds = [
    World(name: "small", sizes: Array(repeating: 1, count: 10)),
    World(
      name: "few images", sizes: Array(repeating: 8, count: 5), correlation: 0.5),
    World(name: "skewed", correlation: 0.5, level: 0.96, losses: 0.03),
    World(name: "mostly tied", level: 0.04, losses: 0.01),
    World(name: "uncorrelated"),
    World(name: "weakly correlated", correlation: 0.3),
    World(name: "strongly correlated", correlation: 0.7),
    World(name: "fully correlated", correlation: 1),
    World(name: "unequal groups", sizes: unequal, correlation: 0.5),
    World(name: "unequal groups, fully correlated", sizes: unequal, correlation: 1),
    World(name: "fractional credits", correlation: 0.5, parts: 3),
  ]

  private let trials = 2_000
  /// 95 % and 2.5 %, each with two standard errors of the simulation.
  private let coverageMin = 0.94
  private let falseWorseMax = 0.032

  private func rate(of event: (inout SeededRandom) -> Bool) -> Double {
    var random = SeededRandom(seed: 1)
    return Double((0..<trials).count { _ in event(&random) }) / Double(trials)
  }

  @Test("covers the true agreement in 95 % of runs", arguments: worlds)
  func level(world: World) {
    let coverage = rate { random in
      let estimate = Estimate(ofCredits: world.sample(&random) { $0 < world.level ? 1 : 0 })
      return (estimate.lower...estimate.upper).contains(world.level)
    }
    #expect(coverage >= coverageMin, "the coverage is \(coverage)")
  }

  @Test("covers the true change in 95 % of runs", arguments: worlds)
  func change(world: World) {
    let gain = world.level / 4
    let coverage = rate { random in
      let estimate = Estimate(ofChanges: world.changes(gain: gain, &random))
      return (estimate.lower...estimate.upper).contains(gain)
    }
    #expect(coverage >= coverageMin, "the coverage is \(coverage)")
  }

  @Test("calls an equally good student worse in at most 2.5 % of runs", arguments: worlds)
  func falseWorse(world: World) {
    let share = rate { Estimate(ofChanges: world.changes(gain: 0, &$0)).upper < 0 }
    #expect(share <= falseWorseMax, "the rate is \(share)")
  }

  @Test("detects a loss of 20 points in most runs")
  func power() {
    let world = World(name: "worse", losses: 0.25)
    let share = rate { Estimate(ofChanges: world.changes(gain: -0.2, &$0)).upper < 0 }
    #expect(share > 0.9, "the rate is \(share)")
  }
}
