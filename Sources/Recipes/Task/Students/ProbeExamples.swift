import ComdBasics
import ComdMessages
import ComdStore
import ComdTaskRules

/// A classifier's training images with their classes. They are shuffled, so that each prefix is a
/// random sample.
struct ProbeExamples {
  private struct Example {
    var image: Digest
    var name: String
    /// The answer's class for each head.
    var classes: [Int]
    /// The teacher's probability of each choice; empty if they are unknown.
    var probabilities: [Float]
  }

  /// The number of classes of each head.
  private let headSizes: [Int]
  private var examples: [Example]

  /// Leaves out the answers that are no combination of classes. The order depends only on the
  /// images and the seed.
  init(_ answered: [TaskExample], heads: ClassHeads, seed: UInt64) {
    var random = SeededRandom(seed: seed, "probing")
    let shuffled = random.shuffled(answered.sorted { $0.image.digest < $1.image.digest })
    headSizes = heads.sizes
    examples = shuffled.compactMap { example in
      guard let classes = heads.classes(of: example.answer) else { return nil }
      return Example(
        image: example.image.digest, name: example.image.name, classes: classes,
        probabilities: example.probabilities)
    }
  }

  var count: Int { examples.count }
  var images: [Digest] { examples.map(\.image) }
  var names: [String] { examples.map(\.name) }

  /// (examples, heads).
  var classes: [[Int]] { examples.map(\.classes) }

  var targets: ProbeTargets {
    ProbeTargets(
      sizes: headSizes, classes: classes,
      probabilities: examples.map(\.probabilities))
  }

  /// A random sample of at most this many examples.
  func prefix(_ count: Int) -> ProbeExamples {
    var sample = self
    sample.examples = Array(examples.prefix(count))
    return sample
  }

  /// At most `count` of some images, in their order. They are the first ones, except that each
  /// class gets `perClass` of its examples, or as many as it has.
  func sample(_ count: Int, of images: [Digest], withExamplesOfEachClass perClass: Int) -> [Digest]
  {
    var taken = headSizes.map { [Int](repeating: 0, count: $0) }
    var required: Set<Digest> = []
    for example in examples {
      let isNeeded = example.classes.enumerated().contains { head, own in
        taken[head][own] < perClass
      }
      guard isNeeded else { continue }
      required.insert(example.image)
      for (head, own) in example.classes.enumerated() { taken[head][own] += 1 }
    }
    let byPriority = images.filter(required.contains) + images.filter { !required.contains($0) }
    return images.filter(Set(byPriority.prefix(count)).contains)
  }

  /// Replaces the classes of some images, and forgets the teacher's probabilities for all.
  mutating func overruleTeacher(with classes: [Digest: [Int]]) {
    for (index, example) in examples.enumerated() {
      examples[index].classes = classes[example.image] ?? example.classes
      examples[index].probabilities = []
    }
  }

  mutating func remove(_ images: Set<Digest>) {
    examples.removeAll { images.contains($0.image) }
  }
}

extension FeatureExtractor {
  /// - Returns: (examples, features).
  func features(of examples: ProbeExamples) throws -> [[Float]] {
    try features(of: examples.images).map(\.values)
  }
}
