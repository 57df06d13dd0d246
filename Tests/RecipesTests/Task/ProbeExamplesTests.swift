import ComdBlobStore
import ComdMessages
import ComdTaskRules
import Testing

@testable import ComdTask

@Suite("A sample of a classifier's images")
struct ProbeExamplesTests {
  private let images = (0..<1_000).map { Digest(hashing: "\($0)".utf8) }

  /// Only the last two images are of the rare class.
  private var examples: ProbeExamples {
    let answered = (900..<1_000).compactMap { index in
      TaskExample(
        labeled: TrainingImage(
          number: index, iteration: 1, name: "\(index)", digest: images[index],
          label: index < 998 ? "common" : "rare"))
    }
    return ProbeExamples(answered, heads: ClassHeads(choices: ["common", "rare"]), seed: 1)
  }

  @Test("has the examples of a rare class, and otherwise the first images")
  func rareClass() {
    let sample = examples.sample(50, of: images, withExamplesOfEachClass: 3)
    #expect(sample.count == 50)
    #expect(sample.prefix(45) == images.prefix(45) && sample.suffix(2) == images.suffix(2))
  }

  @Test("is unchanged if it has room for all of them")
  func all() {
    #expect(examples.sample(1_000, of: images, withExamplesOfEachClass: 3) == images)
  }
}
