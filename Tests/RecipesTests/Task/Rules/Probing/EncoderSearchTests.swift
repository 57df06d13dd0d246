import ComdBasics
import Testing

@testable import ComdTaskRules

@Suite("The search for an encoder")
struct EncoderSearchTests {
  /// Each encoder is ten times as slow as the one before. A tenth of their errors is independent.
  ///
  /// - Returns: the chosen one, and the images of each evaluation.
  private func search(
    _ accuracies: [Double], noise: Double = 0, images: Int = 750, seed: UInt64 = 1
  )
    -> (chosen: Int, steps: [[Int]])
  {
    var (search, steps) = (
      EncoderSearch(encoders: accuracies.count, images: images),
      [[Int]]()
    )
    while steps.count < 20 {
      switch search.next {
      case .choose(let trial): return (trial.encoder, steps)
      case .evaluate(let encoder, let count):
        var (shared, own) = (
          SeededRandom(seed: seed), SeededRandom(seed: seed, "own", UInt64(encoder))
        )
        let credits = (0..<count).map { _ in
          let (difficulty, isNoise) = (shared.unit(), shared.unit() < noise)
          return (own.unit() < 0.1 ? own.unit() : difficulty) < accuracies[encoder] && !isNoise
            ? 1.0 : 0
        }
        steps.append([encoder, count])
        search.record([
          .init(
            encoder: encoder, levels: 0...0, operations: Double(1 + 10 * encoder), credits: credits,
            reducibleError: 1 - accuracies[encoder])
        ])
      }
    }
    Issue.record("the search does not end")
    return (0, steps)
  }

  @Test("stops at an encoder whose only errors are the teacher's", arguments: [0, 0.1])
  func stops(noise: Double) {
    #expect(search([0.999, 1, 1], noise: noise) == (0, [[0, 250], [0, 750]]))
  }

  @Test("compares an encoder that leaves nothing to gain with a faster one that is as good")
  func fasterContender() {
    let outcome = search([0.994, 0.996, 1], noise: 0.1)
    #expect(outcome == (0, [[0, 250], [1, 250], [1, 750], [0, 750]]))
    #expect(search([0.9, 0.996, 1], noise: 0.1) == (1, [[0, 250], [1, 250], [1, 750]]))
  }

  @Test("gives only a pilot to encoders that are clearly worse")
  func races() {
    #expect(search([0.5, 0.9, 0.7]) == (1, [[0, 250], [1, 250], [2, 250], [1, 750]]))
  }

  @Test(
    "takes a much slower encoder only for a significant gain",
    arguments: [(2.0, 9, 6, 1), (10, 9, 6, 0), (10, 3, 0, 1), (10, 30, 24, 1)])
  func muchSlower(operations: Double, wins: Int, losses: Int, expected: Int) {
    func trial(_ encoder: Int, _ operations: Double, errors: Range<Int>) -> EncoderSearch.Trial {
      .init(
        encoder: encoder, levels: 0...0, operations: operations,
        credits: (0..<200).map { errors.contains($0) ? 0 : 1 }, reducibleError: 0.1)
    }
    let trials = [trial(0, 1, errors: 0..<wins), trial(1, operations, errors: 100..<100 + losses)]
    #expect(EncoderSearch.choice(among: trials).encoder == expected)
  }

  @Test("has no pilot for few images or one encoder, and compares on at most 2,000")
  func sizes() {
    #expect(search([0.5, 0.9], images: 300).steps == [[0, 300], [1, 300]])
    #expect(search([0.5], images: 50_000).steps == [[0, 2_000]])
  }

  @Test("mostly takes the faster of two equal encoders, and a slower one that gains three points")
  func choice() {
    let seeds: ClosedRange<UInt64> = 1...200
    #expect(seeds.count { search([0.9, 0.9], seed: $0).chosen == 0 } >= 180)
    #expect(seeds.count { search([0.87, 0.9], seed: $0).chosen == 1 } >= 180)
  }
}
