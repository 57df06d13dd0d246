import ComdBasics
import ComdKernels
import Foundation
import Testing

@testable import ComdTaskRules

/// Classes as Gaussian clouds, whose features have very different scales and offsets.
private struct Clouds {
  let classes: Int
  let dimensions: Int
  /// The standard deviation of the centers, relative to that of a cloud.
  var separation = 0.7
  var random = SeededRandom(seed: 1)

  mutating func point(of index: Int) -> [Float] {
    var centers = SeededRandom(seed: UInt64(index), "centers")
    return (0..<dimensions).map { column in
      Float((separation * normal(&centers) + normal(&random) + 20) * (column % 2 == 0 ? 0.1 : 5))
    }
  }

  private func normal(_ random: inout SeededRandom) -> Double {
    (-2 * log(1 - random.unit())).squareRoot() * cos(2 * .pi * random.unit())
  }

  func targets(_ answers: [Int], probabilities: [[Float]]? = nil) -> ProbeTargets {
    ProbeTargets(
      sizes: [classes], classes: answers.map { [$0] },
      probabilities: probabilities ?? answers.map { _ in [] })
  }
}

@Suite("A linear probe")
struct LinearProbeTests {
  private let compute: Compute

  init() throws { compute = try Compute() }

  private func logits(_ heads: (weight: FloatBuffer, bias: FloatBuffer), _ point: [Float])
    -> [Float]
  {
    let logits = FloatBuffer(zeros: heads.bias.count)
    linear(
      into: logits, FloatBuffer(point), weight: heads.weight, bias: heads.bias, rows: 1, on: compute
    )
    return logits.array
  }

  private func best(_ logits: [Float]) -> Int? { logits.firstIndex { $0 == logits.max() } }

  @Test("inverts a matrix of any size", arguments: [1, 2, 7, 40])
  func inverse(size: Int) {
    var clouds = Clouds(classes: 1, dimensions: 5)
    let x = Matrix((0..<size).map { _ in clouds.point(of: 0) }, columns: 0..<5)
    _ = x.center(on: compute)
    let system = x.times(x, transposing: .right, on: compute)
    let factor = system.inverseFactor(adding: 3, on: compute)
    for index in 0..<size { system[index][index] += 3 }
    let identity = factor.solving(system, on: compute)
    for index in 0..<size * size {
      #expect(abs(identity.values[index] - (index % (size + 1) == 0 ? 1 : 0)) < 1e-3)
    }
  }

  /// With more features than images, a wrong formula for leave-one-out would see its own answer.
  @Test(
    "estimates its accuracy on new images, also where nothing can be learned",
    arguments: [30, 600], [0, 0.2, 0.4])
  func estimate(dimensions: Int, separation: Double) {
    var clouds = Clouds(classes: 4, dimensions: dimensions, separation: separation)
    let answers = (0..<400).map { $0 % 4 }
    let (points, targets) = (answers.map { clouds.point(of: $0) }, clouds.targets(answers))
    let probe = LinearProbe(points, columns: 0..<dimensions, targets, on: compute)
    let heads = probe.fit(points, targets, on: compute)
    let new = (0..<1_000).map { logits(heads, clouds.point(of: $0 % 4)) }
    let accuracy = Double(new.indices.count { best(new[$0]) == $0 % 4 }) / 1_000
    // Three standard errors.
    #expect(abs(probe.agreement - accuracy) < 0.09)
    #expect(separation == 0 ? accuracy < 0.3 : accuracy > 0.35)
  }

  @Test("withstands a fifth of wrong answers, and knows that they are not its own errors")
  func noise() {
    var clouds = Clouds(classes: 5, dimensions: 200)
    let points = (0..<300).map { clouds.point(of: $0 % 5) }
    let targets = clouds.targets((0..<300).map { $0 < 60 ? ($0 + 1 + $0 / 5 % 4) % 5 : $0 % 5 })
    let probe = LinearProbe(points, columns: 0..<200, targets, on: compute)
    let heads = probe.fit(points, targets, on: compute)
    #expect((0..<500).count { best(logits(heads, clouds.point(of: $0 % 5))) == $0 % 5 } >= 495)
    #expect(abs(probe.agreement - 0.8) < 0.02 && probe.reducibleError < 0.005)
  }

  @Test("finds a class with three examples, and never predicts one without any")
  func rareClasses() {
    var clouds = Clouds(classes: 4, dimensions: 200)
    let answers = (0..<300).map { $0 < 3 ? 2 : $0 % 2 }
    let (points, targets) = (answers.map { clouds.point(of: $0) }, clouds.targets(answers))
    let heads = LinearProbe(points, columns: 0..<200, targets, on: compute)
      .fit(points, targets, on: compute)
    #expect((0..<100).count { _ in best(logits(heads, clouds.point(of: 2))) == 2 } >= 90)
    #expect((0..<100).allSatisfy { _ in best(logits(heads, clouds.point(of: 3))) != 3 })
  }

  /// Names for the last 100 of 120 features, and points whose embeddings are near their name.
  private func named(_ classes: [Int], seed: UInt64, namesSeed: UInt64 = 0) -> (
    points: [[Float]], names: ClassNames
  ) {
    func directions(seed: UInt64) -> [[Float]] {
      var random = SeededRandom(seed: seed, "names")
      return (0..<20).map { _ in (0..<100).map { _ in Float(random.unit() - 0.5) } }
    }
    let centers = directions(seed: 0).map { Array(repeating: 0, count: 20) + $0 }
    var random = SeededRandom(seed: seed)
    let points = classes.map { centers[$0].map { $0 + 2 * Float(random.unit() - 0.5) } }
    return (points, ClassNames(embeddings: directions(seed: namesSeed), columns: 20..<120))
  }

  /// The accuracy on new points of all 20 classes, of heads that read the features from 10 on.
  private func accuracy(trainedOn answers: [Int], namesSeed: UInt64?) -> Double {
    let (points, names) = named(answers, seed: 1, namesSeed: namesSeed ?? 0)
    let targets = Clouds(classes: 20, dimensions: 120).targets(answers)
    let heads = LinearProbe(
      points, columns: 10..<120, targets, names: namesSeed == nil ? nil : names, on: compute
    ).fit(points, targets, on: compute)
    let new = named((0..<1_000).map { $0 % 20 }, seed: 2).points
    let right = new.indices.count { best(logits(heads, Array(new[$0][10...]))) == $0 % 20 }
    return Double(right) / 1_000
  }

  @Test("predicts classes without an example from their names")
  func names() {
    let halfOfTheClasses = (0..<30).map { $0 % 10 }
    #expect(accuracy(trainedOn: halfOfTheClasses, namesSeed: nil) <= 0.5)
    #expect(accuracy(trainedOn: halfOfTheClasses, namesSeed: 0) > 0.95)
  }

  @Test("loses nothing to names that mean nothing", arguments: 1...5)
  func meaninglessNames(seed: Int) {
    let answers = (0..<200).map { $0 % 20 }
    let withoutNames = accuracy(trainedOn: answers, namesSeed: nil)
    #expect(accuracy(trainedOn: answers, namesSeed: UInt64(seed)) >= withoutNames - 0.01)
  }

  @Test("uses the teacher's probabilities only if they help", arguments: [true, false])
  func probabilities(areInformative: Bool) {
    var clouds = Clouds(classes: 2, dimensions: 60, separation: 0)
    var random = SeededRandom(seed: 2)
    let points = (0..<80).map { _ in clouds.point(of: 0) }
    let margins = points.map { point in
      stride(from: 1, to: 60, by: 2).reduce(0) { $0 + point[$1] - 100 }
    }
    let answers = margins.map { $0 > 0 ? 1 : 0 }
    let probabilities = margins.map { margin -> [Float] in
      let p = areInformative ? 1 / (1 + exp(-margin / 30)) : Float(random.unit())
      return [1 - p, p]
    }
    let probe = LinearProbe(
      points, columns: 0..<60, clouds.targets(answers, probabilities: probabilities), on: compute)
    #expect(probe.heads[0].encoding == (areInformative ? 1 : 0))
  }

  @Test("has finite weights for constant features, and for a single class")
  func degenerate() {
    let (points, targets) = (
      Array(repeating: [Float](repeating: 3, count: 8), count: 12),
      Clouds(classes: 2, dimensions: 8).targets(Array(repeating: 1, count: 12))
    )
    let heads = LinearProbe(points, columns: 0..<8, targets, on: compute).fit(
      points, targets, on: compute)
    #expect(logits(heads, points[0]).allSatisfy(\.isFinite) && best(logits(heads, points[0])) == 1)
  }
}

extension LinearProbe {
  fileprivate var agreement: Double { credits.reduce(0, +) / Double(credits.count) }
}
