import ComdData
import ComdMessages
import Testing

@Suite("Early stopping")
struct EarlyStoppingTests {
  /// - Parameter correct: the items that each iteration's student gets right.
  private func scores(of items: Int, _ correct: Range<Int>..., groups: [Int?] = [])
    -> ValidationHistory
  {
    let scores = zip(1..., correct).map { iteration, range in
      var score = EvaluationScore(
        subject: "student", set: 0, iteration: iteration, items: items, correct: range.count,
        categories: [])
      score.credits = (0..<items).map { range.contains($0) ? 100 : 0 }
      return score
    }
    return ValidationHistory(scores, on: 0, groups: groups)
  }

  @Test("keeps the later student unless it is significantly worse")
  func best() {
    #expect(scores(of: 318, 0..<250, 20..<270).bestIteration == 2)
    #expect(scores(of: 318, 0..<250, 20..<266).bestIteration == 2)
    #expect(scores(of: 318, 0..<250, 20..<255).bestIteration == 1)
  }

  @Test("continues after one poor iteration, and while noise could hide a gain")
  func noise() {
    #expect(!scores(of: 318, 0..<250, 0..<100).hasPlateaued(in: 2))
    #expect(!scores(of: 318, 0..<250, 20..<270, 25..<275).hasPlateaued(in: 3))
    #expect(!scores(of: 20, 0..<15, 0..<15, 0..<15).hasPlateaued(in: 3))
  }

  @Test("stops when two iterations are shown to have gained less than two points")
  func plateau() {
    #expect(scores(of: 1_000, 0..<900, 10..<912, 12..<915).hasPlateaued(in: 3))
    #expect(!scores(of: 1_000, 0..<900, 10..<912, 12..<932).hasPlateaued(in: 3))
  }

  @Test("does not take a loss on the questions about one image as significant")
  func related() {
    #expect(scores(of: 100, 0..<80, 10..<80).bestIteration == 1)
    let groups: [Int?] = (0..<100).map { $0 / 10 }
    #expect(scores(of: 100, 0..<80, 10..<80, groups: groups).bestIteration == 2)
  }

  @Test("selects the student's best iteration, and the latest in a tie")
  func subjects() {
    func score(_ iteration: Int, _ correct: Int, set: Int = 1, of subject: String = "student")
      -> EvaluationScore
    {
      var score = EvaluationScore(
        subject: subject, set: set, iteration: iteration, items: 90, correct: 10 * correct,
        categories: [])
      score.credits = (0..<score.items).map { $0 < score.correct ? 100 : 0 }
      return score
    }
    let scores = [
      score(0, 9), score(1, 4), score(2, 6), score(3, 6), score(4, 5), score(4, 8, set: 0),
      score(1, 7, of: "student-blind"),
    ]
    #expect(ValidationHistory(scores, on: 1).bestIteration == 3)
    #expect(ValidationHistory(scores.prefix(1), on: 1).bestIteration == nil)
  }
}
