import ComdData
import ComdMessages
import ComdOpenEndedRules
import TestSupport
import Testing

/// Invented scenes, a teacher that describes them, and a student that has learned its style.
private struct Scenes {
  /// The probability that the student names each thing of its image, and does not guess.
  var sight: Double
  var hasJudge: Bool
  var images = 20

  private static let frequencies = [0.4, 0.2, 0.15, 0.1, 0.1, 0.05]

  func verdict(seed: UInt64) -> InstructionVerdict? {
    var random = SeededRandom(seed: seed)
    func thing() -> Int {
      var rest = random.unit()
      return Self.frequencies.firstIndex {
        rest -= $0
        return rest < 0
      } ?? 0
    }
    let scenes = (0..<images).map { _ in (0..<3).map { _ in thing() } }
    // The image changes what even a guessing student says.
    let seen = scenes.map { $0.map { random.unit() < sight ? $0 : thing() } }
    let digests = scenes.indices.map { Digest(words: (UInt64($0), 0, 0, 0)) }
    let replacements = ControlImages(groups: digests.map { [$0] }, seed: seed).replacements

    let questions = (0..<2 * images).map { item in
      let scene = scenes[item / 2]
      func text(_ things: [Int]) -> String {
        let lead = item % 2 == 0 ? "A" : "In this photo, a"
        return "\(lead) who\(things[0]) does what\(things[1]) near a place\(things[2])."
      }
      func answer(_ text: String, right: Int) -> InstructionVerdict.Answer {
        var answer = InstructionVerdict.Answer(text, match: .undecided)
        guard hasJudge else { return answer }
        answer.gradedBy = .judge
        answer.agreement = right == 3 ? 1 : 0
        answer.score = Double(2 + 2 * right) + random.unit()
        answer.teacherScore = 8 + random.unit()
        return answer
      }
      func answer(about image: Int) -> InstructionVerdict.Answer {
        answer(text(seen[image]), right: zip(seen[image], scene).count { $0 == $1 })
      }
      var question = InstructionVerdict.Question(
        text: "", images: [digests[item / 2]], skill: "\(item % 2)", teacher: text(scene),
        answers: [answer("Something is there.", right: 0), answer(about: item / 2)])
      question.control = replacements[digests[item / 2]].map { answer(about: Int($0.words.0)) }
      question.group = item / 2
      question.isLong = true
      return question
    }
    return InstructionVerdict(questions, requests: [0, 1], iteration: 1)
  }
}

@Suite("The verdict on simulated students that write sentences")
struct SentenceVerdictTests {
  private let runs: UInt64 = trials(30, of: 1_000)

  @Test("rarely says that the teacher's style uses the image", arguments: [false, true])
  func style(hasJudge: Bool) {
    let verdicts = (1...runs).compactMap { Scenes(sight: 0, hasJudge: hasJudge).verdict(seed: $0) }
    let usesImage = verdicts.count(where: \.usesImage)
    print("style only, judge \(hasJudge): of \(runs), \(usesImage) use the image")
    #expect(verdicts.count == runs && usesImage <= mostEvents(at: 0.05, in: runs))
    #expect(verdicts.allSatisfy { $0.sentences?.rougeL.isBetter == true })
  }

  @Test("calls a gain similarity without a judge, and an improvement with one")
  func looking() throws {
    let unjudged = try #require(Scenes(sight: 0.8, hasJudge: false).verdict(seed: 1))
    #expect(unjudged.outcome == .moreSimilar && unjudged.sentences?.relativeScore == nil)
    #expect(Scenes(sight: 0.8, hasJudge: true).verdict(seed: 1)?.outcome == .improved)
  }

  @Test("divides the student's mean score by the teacher's")
  func relativeScore() throws {
    let verdict = Scenes(sight: 1, hasJudge: true, images: 50).verdict(seed: 1)
    let score = try #require(verdict?.sentences?.relativeScore)
    #expect(score.before.interval.contains(2.5 / 8.5) && score.after.interval.contains(1))
    #expect(score.after.upper - score.after.lower < 0.05)
  }

  @Test("has no scores for sentences if they are few")
  func few() {
    let verdict = Scenes(sight: 1, hasJudge: false, images: 4).verdict(seed: 1)
    #expect(verdict?.sentences == nil && verdict?.outcome == .unmeasured)
  }
}
