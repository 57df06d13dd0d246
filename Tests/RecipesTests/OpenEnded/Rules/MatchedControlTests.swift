import ComdData
import ComdFormats
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import TestSupport
import Testing

@Suite("The matched control")
struct MatchedControlTests {
  private static let kinds = 3
  private static let nouns = [["fish", "shark"], ["helmet", "crane"], ["coat", "shoe"]]

  /// Image `n` is of kind `n % kinds`. Each kind has a tint, from which its images deviate by up to
  /// `spread`.
  private static func scenes(tint: Int, spread: Int) -> [NamedThumbnail] {
    (0..<300).map { number -> NamedThumbnail in
      var random = SeededRandom(seed: UInt64(number), "scene")
      let tints = (0..<3).map { ($0 == number % kinds ? tint : 0) + random.below(spread) }
      let noise = 20 + random.below(100)
      let pixels = (0..<768).map { UInt8(tints[$0 % 3] + random.below(noise)) }
      return ("\(number)/image.png", Thumbnail(Image(width: 16, height: 16, pixels: pixels)))
    }
  }

  private static let overlapping = scenes(tint: 50, spread: 70)
  private static let distinct = scenes(tint: 100, spread: 20)

  /// Yes-or-no questions about three kinds of scene, and a student that recognizes the kind.
  struct World: Sendable, CustomTestStringConvertible {
    var testDescription: String
    var images = 50
    var skills = 5
    /// The probability that an answer is the usual one for its skill and its kind of scene.
    var regularity = 0.8
    /// The probability that the student says the opposite of that usual answer.
    var slips = 0.1
    /// Whether the kinds differ clearly in their look, and not at all in their questions. Otherwise
    /// their looks overlap, and most questions name something of their kind.
    var differsByLook = false
    /// Whether the student knows the true answers of the first skill, which have no usual one.
    var seesFirstSkill = false

    func verdict(seed: UInt64) -> InstructionVerdict? {
      var random = SeededRandom(seed: seed)
      let thumbnails = differsByLook ? distinct : overlapping
      let numbers = random.shuffled(Array(thumbnails.indices)).prefix(images)
      var truth: [Digest: [Bool]] = [:]
      var student: [Digest: [Bool]] = [:]
      var known: [Digest: NamedThumbnail] = [:]
      var questions: [EvaluationQuestion] = []
      for number in numbers {
        let image = Digest(words: (UInt64(number), 0, 0, 0))
        known[image] = thumbnails[number]
        let usual = (0..<skills).map { $0 % kinds == number % kinds }
        var answers = usual.map { $0 == (random.unit() < regularity) }
        var guesses = usual.map { $0 != (random.unit() < slips) }
        if seesFirstSkill {
          answers[0] = random.below(2) == 0
          guesses[0] = answers[0] != (random.unit() < slips)
        }
        truth[image] = answers
        student[image] = guesses
        for _ in 0..<4 {
          let noun = MatchedControlTests.nouns[number % kinds][random.below(2)]
          let text = "Is the \(random.unit() < 0.7 ? noun : "thing") \(random.below(10))?"
          questions.append(
            EvaluationQuestion(images: [image], text: differsByLook ? "Is it?" : text))
        }
      }

      let control = ControlImages(Array(known.keys), thumbnails: known, seed: seed)
      let replacements = control.replacements
      let groups = control.groups(ofImages: questions.map(\.images))
      let matches = MatchedImages(for: questions, thumbnails: known, beside: replacements)
      let matched = Dictionary(grouping: matches.controls(for: questions), by: \.item)
      let asked = questions.enumerated().map { item, asked in
        let skill = item % skills
        func answer(about image: Digest) -> InstructionVerdict.Answer {
          let said = student[image]?[skill]
          return .init("\(said == true)", agreement: said == truth[asked.images[0]]?[skill] ? 1 : 0)
        }
        // The untrained student is always wrong, so only the controls stand between it and praise.
        var question = InstructionVerdict.Question(
          text: asked.text, images: asked.images, skill: "\(skill)", teacher: "",
          answers: [.init("", agreement: 0), answer(about: asked.images[0])])
        question.control = replacements[asked.images[0]].map(answer)
        question.matched = matched[item]?.map { answer(about: $0.question.images[0]) }
        question.group = groups[item]
        return question
      }
      return InstructionVerdict(asked, requests: [0, 1], iteration: 1)
    }
  }

  private static let worlds = [
    World(testDescription: "kinds matter"),
    World(testDescription: "kinds decide", regularity: 1, slips: 0),
    World(testDescription: "500 questions", images: 125, regularity: 0.9),
    World(testDescription: "12 skills", images: 125, skills: 12),
    World(testDescription: "no question tells the kind", differsByLook: true),
  ]

  private let runs: UInt64 = trials(20, of: 200)

  @Test(
    "rarely lets a student that only recognizes the kind of scene have a skill", arguments: worlds)
  func kindOnly(world: World) {
    let verdicts = (1...runs).compactMap(world.verdict)
    let flattered = verdicts.count { $0.skills.contains(where: \.usesImage) }
    let named = verdicts.count { !$0.learnedSkills.isEmpty }
    print("\(world.testDescription): of \(runs), \(flattered) beat the control, \(named) are named")
    #expect(flattered > fewestEvents(at: 0.5, in: runs) && named <= mostEvents(at: 0.05, in: runs))
  }

  @Test("names the one skill that such a student has, and rarely another", arguments: worlds)
  func oneSkill(world: World) {
    var world = world
    world.seesFirstSkill = true
    let names = (1...runs).compactMap(world.verdict).map { $0.learnedSkills.map(\.name) }
    let found = names.count { $0.contains("0") }
    let mistaken = names.count { $0.contains { $0 != "0" } }
    print("\(world.testDescription): of \(runs), \(found) name it, \(mistaken) name another")
    #expect(found >= fewestEvents(at: 0.75, in: runs))
    #expect(mistaken <= mostEvents(at: 0.05, in: runs))
  }

  @Test("has no near-duplicate of a question's image, and asks for a description only once")
  func matches() {
    let images = (0..<8).map { Digest(words: ($0, 0, 0, 0)) }
    var known: [Digest: NamedThumbnail] = [:]
    for (number, image) in images.enumerated() {
      known[image] = ("\(number)/image.png", Self.overlapping[number / 2].thumbnail)
    }
    let questions = [
      EvaluationQuestion(images: [images[0]], text: "Is it red?"),
      EvaluationQuestion(images: [], text: "Is 7 a prime?"),
      EvaluationQuestion(images: [images[1]], text: "Describe it."),
    ]
    let controls = MatchedImages(for: questions, thumbnails: known).controls(for: questions)
    #expect(controls.map(\.item) == [0, 0, 0, 2])
    let shown = Set(controls.flatMap(\.question.images))
    #expect(shown.count >= 3 && shown.isDisjoint(with: images.prefix(2)))
  }
}
