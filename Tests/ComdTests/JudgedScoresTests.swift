import ComdData
import Testing

@testable import Comd

@Suite("A judge's scores of an evaluation set")
struct JudgedScoresTests {
  /// Scores are those of the reference and of the answer, first with the reference first.
  private func scores(_ judgments: [[Double]?], answer: String = "other") -> JudgedScores {
    let items = judgments.indices.map {
      EvaluationItem(
        name: "\($0)", image: nil, question: "?", expected: .like(["x"]), categories: [])
    }
    return JudgedScores(
      judgments.map { scores in
        scores.map {
          EvaluationJudgment(
            id: "", reference: "x", answer: answer,
            referenceFirst: .init(reference: $0[0], answer: $0[1], text: ""),
            answerFirst: .init(reference: $0[2], answer: $0[3], text: ""))
        }
      }, of: items)
  }

  @Test("gives the ratio of the mean scores over both orders, without the unjudged questions")
  func relative() throws {
    let found = scores([[9, 3, 7, 5], [8, 6, 6, 8], [10, 4, 8, 4], nil])
    #expect(found.relative == 15.0 / 24 && found.judged == 3 && found.unjudged == 1)
    #expect(found.consistency == 2.0 / 3 && found.positional == 1.0 / 3)
    #expect(try #require(found.estimate).interval.contains(15.0 / 24))
    #expect(scores([[9, 3, 7, 5], nil, nil]).relative == nil)
  }

  @Test("measures nothing if it follows the position, unless the answers are the same")
  func position() {
    let judgments = Array(repeating: [9.0, 7, 7, 9], count: 5)
    let found = scores(judgments)
    #expect(found.relative == nil && found.estimate == nil && found.consistency == 0)
    #expect(found.problem?.contains("position") == true)
    #expect(scores(judgments, answer: "x").relative == 1)
  }
}
