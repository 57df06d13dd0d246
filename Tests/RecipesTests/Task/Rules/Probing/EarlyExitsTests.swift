import ComdBasics
import ComdKernels
import Testing

@testable import ComdTaskRules

/// Images of three classes, whose first three features show the class the less clearly, the more
/// difficult the image is. The final heads are always right.
private struct LayeredWorld {
  var clarity = 12.0
  /// The share of the images whose class is 2, but which look like class 0 to the exit.
  var disguised = 0.0

  func draw(_ count: Int, seed: UInt64) -> (features: [[Float]], classes: [Int]) {
    var random = SeededRandom(seed: seed)
    let classes = (0..<count).map { Double($0) < disguised * Double(count) ? 2 : random.below(2) }
    let features = classes.map { own in
      let signal = clarity * random.unit()
      return (0..<3).map { column in
        let noise = (0..<12).reduce(-6.0) { sum, _ in sum + random.unit() }
        return Float(noise + (column == own % 2 ? signal : 0))
      }
    }
    return (features, classes)
  }

  func exits(images: Int = 1_000, seed: UInt64 = 1) throws -> EarlyExits? {
    let (features, classes) = draw(images, seed: seed)
    return EarlyExits(
      at: [.init(featureCount: 3, cost: 0.25)], features,
      finalLogprobs: classes.map { own in [(0..<3).map { $0 == own ? 0 : -30 }] },
      accuracyLossMax: 0.005, on: try Compute())
  }
}

@Suite("Early exits")
struct EarlyExitsTests {
  @Test("lose no more than is tolerated on new images, and save what they estimate")
  func simulation() throws {
    let world = LayeredWorld()
    var errors = 0
    for seed: UInt64 in 1...30 {
      let fitted = try #require(try world.exits(seed: seed))
      let rows = fitted.exits[0].weight.array
      let new = world.draw(2_000, seed: 100 + seed)
      var cost = 0.0
      for (features, own) in zip(new.features, new.classes) {
        let logits = (0..<3).map { row in
          Double(zip(rows[(3 * row)...], features).map(*).reduce(fitted.exits[0].bias[row], +))
        }
        let ranked = logits.sorted(by: >)
        let leaves = ranked[0] - ranked[1] >= fitted.margin
        cost += leaves ? 0.25 : 1
        if leaves, argmax(logits) != own { errors += 1 }
      }
      #expect(abs(cost / 2_000 - fitted.cost) < 0.05 && fitted.cost < 0.6)
    }
    // The standard error of this mean is about 0.0005.
    #expect((0.002...0.006).contains(Double(errors) / 60_000))
  }

  @Test("are absent if the early features say little, or if the images are too few")
  func absent() throws {
    #expect(try LayeredWorld(clarity: 1).exits() == nil)
    #expect(try LayeredWorld(clarity: 1_000).exits(images: 150) == nil)
    #expect(try LayeredWorld(clarity: 1_000).exits(images: 400) != nil)
  }

  @Test("do not give up a rare class, even if that would cost little accuracy")
  func rareClass() throws {
    #expect(try LayeredWorld(disguised: 0.004).exits(images: 3_000) == nil)
  }
}
