import ComdData
import Testing

@Suite("The score of sentences")
struct SentenceScoreTests {
  private static let reason = "It has probably rained, since people carry umbrellas."
  private static let paraphrase = "The umbrellas suggest recent rain."

  private func items(_ expected: ExpectedAnswer..., question: String = "Why is the street wet?")
    -> [EvaluationItem]
  {
    expected.enumerated().map {
      EvaluationItem(
        name: "\($0)", image: "\($0).png", question: question, expected: $1, categories: ["c"])
    }
  }

  @Test("counts a reply that only a reader could grade neither as correct nor as incorrect")
  func undecided() {
    let reference = ExpectedAnswer.exact([Self.reason])
    let items = items(reference, reference, reference, .answers([Self.reason], .anyNear))
    let tally = Tally([Self.reason, Self.reason, nil, Self.paraphrase], to: items)
    #expect(tally.all.items == 4 && tally.all.undecided == 1 && tally.all.bounds == 0.5...0.75)
    #expect(tally.all.accuracy == 2.0 / 3 && tally.accuracy?.value == 2.0 / 3)
    #expect(tally.categories["c"] == tally.all)

    let few = Tally([Self.reason] + Array(repeating: Self.paraphrase, count: 3), to: items)
    #expect(few.all.accuracy == nil && few.accuracy == nil && few.all.bounds == 0.25...1)
    #expect(few.gain(over: tally) == nil)
  }

  @Test("accepts a reply that agrees with any reference")
  func severalReferences() {
    let expected = ExpectedAnswer.exact(["3", "4"])
    #expect(grade("Four.", for: expected, question: "How many cups?") == .credit(1))
    #expect(grade("Five.", for: expected, question: "How many cups?") == .credit(0))
  }

  @Test("gives captions a similarity and no accuracy, and a run their ROUGE-L")
  func captions() throws {
    let items = items(
      .like(["a red bus", "the bus waits at night"]), .like(["two dogs run on sand"]), .yesNo(true))
    let replies = ["<think>hm</think>The bus waits at night.", nil, "yes"]
    let similarity = try #require(SimilarityScores(replies, to: items))
    #expect(similarity.rougeL.mean == 0.5)
    #expect(similarity.rougeL.means(byCategoryOf: items) == ["c": 0.5])
    #expect(try #require(similarity.cider.mean) > 2)
    #expect(SimilarityScores(["yes"], to: [items[2]]) == nil)
    #expect(Tally(["a red bus"], to: [items[0]]).all.accuracy == nil)
    let inRun = score(["a red bus"], to: [items[0]], subject: .student, set: 0, iteration: 0)
    #expect(inRun.correct == 1 && inRun.categories.map(\.correct) == [1])
  }

  @Test("compares two models on the questions that both have a score for")
  func gain() throws {
    let items = items(.like(["a"]), .like(["b"]), .like(["c"]))
    let own = QuestionScores([3, 5, 9], of: items)
    #expect(try #require(own.gain(over: QuestionScores([2, 2, nil], of: items))).value == 2)
  }
}
