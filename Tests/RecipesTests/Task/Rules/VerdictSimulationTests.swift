import ComdMessages
import Foundation
import TestSupport
import Testing

@testable import ComdTaskRules

/// A student whose true agreement is known, and validation sets drawn for it.
struct World: CustomTestStringConvertible, Sendable {
  enum Kind: CaseIterable {
    /// Four classes of equal size, or of 80, 12, 6 and 2 %.
    case balanced, skewed
    /// Groups of 1 to 9 images that the student gets all right or all wrong.
    case grouped
  }

  static let draws = trials(200, of: 2_000)
  static let all = Kind.allCases.flatMap { kind in
    [20, 50, 200, 1_000].map { World(kind: kind, images: $0) }
  }
  private static let names = ["a", "b", "c", "d"]

  let kind: Kind
  let images: Int
  var testDescription: String { "\(images) \(kind) images" }

  /// A rate that is observed in `draws` draws is at most `rate`, within three standard errors.
  static func limit(_ rate: Double) -> Int {
    Int(rate * Double(draws) + 3 * (rate * (1 - rate) * Double(draws)).squareRoot())
  }

  /// Confidences are uniform. A wrong answer's is that squared, so that it is usually lower.
  func draw(agreement: Double, _ random: inout SeededRandom) -> [EvaluatedImage] {
    var rows: [EvaluatedImage] = []
    while rows.count < images {
      let (unit, agrees, confidence) = (random.unit(), random.unit() < agreement, random.unit())
      let own = kind == .skewed ? [0.8, 0.92, 0.98].count { $0 <= unit } : Int(4 * unit)
      let row = EvaluatedImage(
        image: TaskSplit.Item(name: "", digest: Digest(words: (0, 0, 0, 0)), group: rows.count),
        isValidation: true, teacher: Self.names[own],
        student: TaskAnswer(
          text: Self.names[agrees ? own : (own + 1) % 4],
          confidence: agrees ? confidence : confidence * confidence))
      rows += repeatElement(
        row, count: kind == .grouped ? min(1 + random.below(9), images - rows.count) : 1)
    }
    return rows
  }

  func count(
    _ name: String, agreement: Double, where holds: ([EvaluatedImage], inout SeededRandom) -> Bool
  ) -> Int {
    var random = SeededRandom(seed: fnv1a(Array((testDescription + name).utf8)))
    let found = (0..<Self.draws).count { _ in holds(draw(agreement: agreement, &random), &random) }
    print("simulation: \(testDescription), \(name): \(found) of \(Self.draws)")
    return found
  }
}

@Suite("The verdict and the fallback, in simulation")
struct VerdictSimulationTests {
  private let task: ImageTask

  init() throws {
    task = ImageTask(prompt: "?", answer: .choice(try Choices(["a", "b", "c", "d"])))
  }

  private func isGoodEnough(_ rows: [EvaluatedImage], students: Int? = nil) -> Bool {
    Verdict(task, rows, training: ["a"], hasBaseline: false, students: students).outcome
      == .goodEnough
  }

  @Test(
    "calls a student just below the bar good enough in at most 5 % of draws", arguments: World.all)
  func below(world: World) {
    #expect(
      world.count("good enough at 89.9 %", agreement: 0.899) { rows, _ in isGoodEnough(rows) }
        <= mostEvents(at: 0.05, in: World.draws))
  }

  @Test(
    "does so, too, for one that loses 4.1 points on labels",
    arguments: World.all.filter { (50...200).contains($0.images) })
  func labels(world: World) {
    // The teacher is always right, so that a difference is as rare as it can be.
    let found = world.count("good enough with a loss of 4.1 points", agreement: 0.959) { rows, _ in
      var labeled = rows
      for index in rows.indices {
        labeled[index].image.label = .init(text: rows[index].teacher ?? "", isHuman: true)
      }
      return isGoodEnough(labeled)
    }
    #expect(found <= mostEvents(at: 0.05, in: World.draws))
  }

  @Test("does so, too, for the best of five students")
  func chosen() {
    let world = World(kind: .balanced, images: 200)
    let found = world.count("the best of five good enough at 89.9 %", agreement: 0.899) {
      rows, random in
      let all = [rows] + (0..<4).map { _ in world.draw(agreement: 0.899, &random) }
      return all.contains { isGoodEnough($0, students: 5) }
    }
    #expect(found <= mostEvents(at: 0.05, in: World.draws))
  }

  @Test("calls a student at 97 % on 200 images good enough in at least 90 % of draws")
  func above() {
    let found = World(kind: .balanced, images: 200).count("good enough at 97 %", agreement: 0.97) {
      rows, _ in isGoodEnough(rows)
    }
    #expect(found >= fewestEvents(at: 0.9, in: World.draws))
  }

  @Test("calls a student just below another target good enough as rarely", arguments: [0.7, 0.97])
  func target(target: Double) {
    let world = World(kind: .balanced, images: 200)
    let found = world.count("good enough just below \(target)", agreement: target - 0.001) {
      rows, _ in Verdict(task, rows, training: ["a"], target: target).outcome == .goodEnough
    }
    #expect(found <= mostEvents(at: 0.05, in: World.draws))
  }

  @Test(
    "rarely accepts a student that finds a fifth of a rare tag, or rejects one that finds 90 %",
    arguments: [(0.2, 0...15), (0.9, 90...100)])
  func rareTag(recall: Double, accepted: ClosedRange<Int>) throws {
    let world = try TagWorld()
    var random = SeededRandom(seed: 1)
    let found = (0..<100).count { _ in
      let rows = (0..<200).map { number in
        let hasTag = random.unit() < 0.04
        return world.row(number, teacher: hasTag, student: hasTag && random.unit() < recall)
      }
      return world.verdict(rows).outcome == .goodEnough
    }
    print("simulation: a rare tag with a recall of \(recall): good enough in \(found) of 100")
    #expect(accepted.contains(found))
  }

  @Test("misses the fallback's agreement in at most 10 % of draws", arguments: World.all)
  func fallback(world: World) {
    // Twenty images cannot show 95 %.
    let target = world.images < 100 ? 0.8 : 0.95
    let found = world.count("fallback below \(target)", agreement: 0.7) { rows, _ in
      guard let threshold = task.confidenceRecord(rows).threshold(for: target) else { return false }
      return 1 - 0.3 * (1 - threshold.squareRoot()) < target
    }
    #expect(found <= World.limit(0.1))
  }
}

@Suite("The audit of a fallback")
struct FallbackAuditTests {
  /// Predicts images of which this fraction gets a confident, wrong answer.
  private struct Stream {
    var audit: FallbackAudit
    var random: SeededRandom
    var (position, asked, errors) = (0, 0, 0)

    init(seed: Int, validationErrors: Int) throws {
      let record = ConfidenceRecord(
        agreed: Array(repeating: 0.9, count: 200 - validationErrors),
        disagreed: Array(repeating: 0.9, count: validationErrors))
      (audit, random) = (
        try #require(FallbackAudit(record, agreement: 0.95)), SeededRandom(seed: UInt64(seed))
      )
    }

    /// - Returns: whether a fall was reported.
    mutating func predict(_ images: Int, wrong: Double) -> Bool {
      (asked, errors) = (0, 0)
      var hasFallen = false
      for _ in 0..<images {
        defer { position += 1 }
        let agrees = random.unit() >= wrong
        guard let reason = audit.reason(forAskingAt: position, confidence: 0.9) else {
          errors += agrees ? 0 : 1
          continue
        }
        asked += 1
        if case .fallen = audit.add(reason, confidence: 0.9, agrees: agrees) { hasFallen = true }
      }
      return hasFallen
    }
  }

  @Test(
    "reports a fall of 30 points within 300 images, one of 10 within 3,000, and no other, in 9 of 10 draws",
    arguments: [0, 2, 5], [(0.3, 300), (0.1, 3_000), (0, 3_000)])
  func detection(errors: Int, change: (fall: Double, images: Int)) throws {
    let right = try (0..<World.draws).count { seed in
      var stream = try Stream(seed: seed, validationErrors: errors)
      return stream.predict(change.images, wrong: Double(errors + 1) / 201 + change.fall)
        == (change.fall > 0)
    }
    print(
      "simulation: \(errors) errors in validation, a fall of \(change.fall): right in \(right) of \(World.draws)"
    )
    #expect(right >= fewestEvents(at: 0.9, in: World.draws))
  }

  @Test(
    "reports that the teacher corrects 10 points more of the images, and rarely anything otherwise",
    arguments: [(0.0, 0.0...0.07), (0.1, 0.85...1.0)])
  func corrections(rise: Double, rate: ClosedRange<Double>) throws {
    var random = SeededRandom(seed: 1)
    let found = try (0..<World.draws).count { _ in
      // Half of the images are unsure, and only those are ever wrong.
      let wrong = (0..<200).count { _ in random.unit() < 0.25 }
      let record = ConfidenceRecord(
        agreed: Array(repeating: 0.9, count: 200 - wrong),
        disagreed: Array(repeating: 0.6, count: wrong))
      var audit = try #require(FallbackAudit(record, agreement: 0.95))
      return (0..<1_500).contains { _ in
        audit.addKept()
        return audit.add(.unsure, confidence: 0.6, agrees: random.unit() >= 2 * (0.25 + rise))
          != nil
      }
    }
    print("simulation: corrections rise by \(rise): reported in \(found) of \(World.draws)")
    #expect(rate.contains(Double(found) / Double(World.draws)))
  }

  @Test("takes 30 of the first 300 images, and at most 3 % afterwards")
  func share() throws {
    var stream = try Stream(seed: 1, validationErrors: 0)
    _ = stream.predict(300, wrong: 0)
    #expect(stream.asked == 30)
    _ = stream.predict(10_000, wrong: 0)
    #expect((280...300).contains(stream.asked))
  }

  @Test("restores the agreement after a fall, and the threshold when its cause has gone")
  func recovery() throws {
    var stream = try Stream(seed: 1, validationErrors: 0)
    let before = stream.audit.threshold
    _ = stream.predict(1_000, wrong: 0.5)
    _ = stream.predict(1_000, wrong: 0.5)
    #expect(stream.errors <= 50 && stream.audit.threshold > before)
    _ = stream.predict(6_000, wrong: 0)
    #expect(stream.audit.threshold == before)
  }
}
