import ComdData
import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import TestSupport
import Testing

private func image(_ number: Int) -> Digest { Digest(words: (UInt64(number), 0, 0, 0)) }

@Suite("The control's images")
struct ControlImagesTests {
  @Test(
    "are a permutation that takes each image out of its group",
    arguments: [[1, 1], [1, 1, 1], [3, 2, 1], [4, 4], [5, 1, 1, 1, 1, 1], [7, 1, 1], [3]])
  func permutation(sizes: [Int]) {
    let groups = sizes.enumerated().map { group, size in (0..<size).map { image(100 * group + $0) }
    }
    let total = sizes.reduce(0, +)
    let others = total - (sizes.max() ?? 0)
    for seed: UInt64 in 1...20 {
      let replacements = ControlImages(groups: groups, seed: seed).replacements
      #expect(replacements.count == min(total, 2 * others))
      #expect(replacements.values.sorted() == replacements.keys.sorted())
      #expect(replacements.allSatisfy { $0.key.words.0 / 100 != $0.value.words.0 / 100 })
    }
  }

  @Test("are no near-duplicates of a question's own, which also count as related")
  func nearDuplicates() {
    var thumbnails: [Digest: (name: String, thumbnail: Thumbnail)] = [:]
    for number in 0..<6 {
      // Images 0 and 1 differ only in brightness, and so on.
      var random = SeededRandom(seed: UInt64(number / 2))
      let pixels = (0..<768).map { _ in UInt8(random.below(250) + number % 2) }
      let name = String(repeating: "x", count: number + 1)
      thumbnails[image(number)] = (name, Thumbnail(Image(width: 16, height: 16, pixels: pixels)))
    }
    for seed: UInt64 in 1...20 {
      let control = ControlImages(Array(thumbnails.keys), thumbnails: thumbnails, seed: seed)
      #expect(control.replacements.count == 6)
      #expect(control.replacements.allSatisfy { $0.key.words.0 / 2 != $0.value.words.0 / 2 })
      #expect(
        control.groups(ofImages: [[image(0)], [image(2)], [image(1)], []]) == [0, 1, 0, nil])
    }
  }
}

@Suite("The verdict on simulated students")
struct ControlSimulationTests {
  /// Validation questions about counts, and a student that has learned how frequent each count is.
  struct World: Sendable, CustomTestStringConvertible {
    var name: String
    var questions = 200
    var questionsPerImage = 4
    var copiesPerScene = 1
    /// The probabilities of the answers, for the teacher and for the student's guesses.
    var frequencies = [0.5, 0.5]
    /// The probability that an answer is its image's usual one, whatever the question.
    var correlation = 0.0
    /// Whether the student sees all or none of the answers about an image.
    var gainsByImage = false

    var testDescription: String { name }

    /// - Parameter gain: the expected agreement that the student owes to the image.
    func verdict(gain: Double, seed: UInt64) -> InstructionVerdict? {
      var random = SeededRandom(seed: seed)
      let images = questions / questionsPerImage
      let scenes = images / copiesPerScene
      let skills = 8
      func draw() -> Int {
        var rest = random.unit()
        return frequencies.firstIndex {
          rest -= $0
          return rest < 0
        } ?? 0
      }
      /// For each scene, the answer to the question of each skill.
      func answers() -> [[Int]] {
        (0..<scenes).map { _ in
          let usual = draw()
          return (0..<skills).map { _ in random.unit() < correlation ? usual : draw() }
        }
      }
      let truth = answers()
      var student = answers()
      let chance = frequencies.reduce(0) { $0 + $1 * $1 }
      for scene in 0..<scenes {
        let shared = random.unit()
        for skill in 0..<skills where (gainsByImage ? shared : random.unit()) < gain / (1 - chance)
        {
          student[scene][skill] = truth[scene][skill]
        }
      }

      let groups = (0..<scenes).map { scene in
        (0..<copiesPerScene).map { image(scene * copiesPerScene + $0) }
      }
      let control = ControlImages(groups: groups, seed: seed)
      let replacements = control.replacements
      let shown = (0..<questions).map { image($0 / questionsPerImage) }
      let related = control.groups(ofImages: shown.map { [$0] })
      func scene(of image: Digest) -> Int { Int(image.words.0) / copiesPerScene }
      let asked = shown.enumerated().map { item, image in
        let skill = item % skills
        func answer(about other: Digest) -> InstructionVerdict.Answer {
          let count = student[scene(of: other)][skill]
          return .init("\(count)", match: Self.matches[truth[scene(of: image)][skill]][count])
        }
        // The untrained student is always wrong, so only the control stands between it and praise.
        var question = InstructionVerdict.Question(
          text: "", images: [image], skill: "\(skill)", teacher: "",
          answers: [.init("", match: .different), answer(about: image)])
        question.control = replacements[image].map(answer)
        question.group = related[item]
        return question
      }
      return InstructionVerdict(asked, requests: [0, 1], iteration: 1)
    }

    /// By the teacher's count, and then the student's.
    private static let matches = (0..<5).map { teacher in
      let reference = ReferenceAnswer("I count \(teacher) cups.", to: "How many cups are there?")
      return (0..<5).map { reference.match("\($0)") }
    }
  }

  private static let five = [0.2, 0.2, 0.2, 0.2, 0.2]
  static let worlds = [
    World(name: "yes or no, one question for each image", questionsPerImage: 1),
    World(name: "yes or no"),
    World(name: "five answers", frequencies: five),
    World(name: "skewed", frequencies: [0.85, 0.1, 0.05]),
    World(name: "correlated within an image", frequencies: five, correlation: 0.5),
  ]
  static let harderWorlds = [
    World(name: "small", questions: 24, questionsPerImage: 2),
    World(name: "skewed and correlated", frequencies: [0.85, 0.15], correlation: 0.9),
    World(name: "few images", questionsPerImage: 8, correlation: 1),
    World(name: "near-duplicates", copiesPerScene: 5, correlation: 0.5),
  ]

  private let runs: UInt64 = trials(40, of: 500)

  private func verdicts(in world: World, gain: Double) -> [InstructionVerdict] {
    (1...runs).compactMap { world.verdict(gain: gain, seed: $0) }
  }

  @Test("rarely says that a guessing student uses the image", arguments: worlds + harderWorlds)
  func guessing(world: World) {
    let verdicts = verdicts(in: world, gain: 0)
    let usesImage = verdicts.count(where: \.overall.usesImage)
    print("\(world.name): of \(runs), \(usesImage) use the image")
    #expect(verdicts.count == runs && usesImage <= mostEvents(at: 0.05, in: runs))
  }

  @Test("recognizes that gain less often if it is all on a few images")
  func fewImages() {
    let world = World(name: "gains by image", frequencies: Self.five, gainsByImage: true)
    let recognized = verdicts(in: world, gain: 0.15).count(where: \.hasImproved)
    print("\(world.name): \(recognized) of \(runs) are recognized")
    #expect(recognized >= fewestEvents(at: 2.0 / 3, in: runs))
  }

  @Test("mostly recognizes a gain of 15 points with 200 questions", arguments: worlds)
  func looking(world: World) {
    let recognized = verdicts(in: world, gain: 0.15).count(where: \.hasImproved)
    print("\(world.name): \(recognized) of \(runs) are recognized")
    #expect(recognized >= fewestEvents(at: 0.8, in: runs))
  }
}
