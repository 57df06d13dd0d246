import ComdOpenEndedRules
import Testing

@Suite("A judge's prompt")
struct ScoreScaleTests {
  private func prompts(_ request: String) throws -> PromptSet {
    try PromptSet(replacing: [.judge: "{question} {answer_1} {answer_2} " + request])
  }

  @Test("is rejected if it specifies a different score scale")
  func otherScale() {
    #expect(throws: PromptError.scale(1, 5)) { try prompts("One score from 1 (bad) to 5 (good).") }
    #expect(throws: PromptError.scale(0, 100)) { try prompts("On a scale of 0-100.") }
  }

  @Test(
    "may omit the scale, or mention subranges of the correct one",
    arguments: [
      "judge both .", "Give a score to answers 1 and 2.",
      "Of 10 points, score 1 to 3 if it is wrong.",
    ])
  func accepted(request: String) throws { _ = try prompts(request) }
}
