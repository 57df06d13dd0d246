import ComdMessages
import ComdSharedRules
import Testing

@Suite("The answer filters")
struct AnswerFilterTests {
  private func rejecting(
    _ answer: String, isTruncated: Bool = false, logprobs: [Float] = [],
    thresholds: [String: Double] = AnswerFilter.defaults
  ) -> String? {
    let item = AnsweredInstruction(
      instruction(1, of: nil, "Q"), answer: answer, isTruncated: isTruncated, logprobs: logprobs)
    return AnswerFilter.first(rejecting: item, thresholds: thresholds)?.name
  }

  @Test(
    "reject a loop by default, in any script",
    arguments: [" red circle ,", "海的", "!", "The dog is on the grass, and it is brown. "])
  func loops(unit: String) {
    let answer = "The image shows:" + String(repeating: unit, count: 60)
    #expect(rejecting(answer) == "repetition")
    #expect(rejecting(answer, thresholds: [:]) == nil)
  }

  @Test(
    "keep lists, JSON and short repetitions",
    arguments: [
      "", "yes", "no, no, no, no", "[0, 0, 0, 0, 0, 0]",
      (1...30).map { "\($0). a red circle at the top left" }.joined(separator: "\n"),
      (1...30).map { #"{"label": "car", "box": [\#($0), 20, 30, 40]}"# }.joined(separator: ", "),
    ])
  func structured(answer: String) { #expect(rejecting(answer) == nil) }

  @Test("reject a truncated answer only if asked to")
  func truncated() {
    #expect(rejecting("a do", isTruncated: true) == nil)
    #expect(rejecting("a do", isTruncated: true, thresholds: ["truncated": 0]) == "truncated")
    #expect(rejecting("a dog", thresholds: ["truncated": 0]) == nil)
  }

  @Test("measure confidence by the least likely token")
  func confidence() {
    // exp(-1) is 0.368.
    let logprobs: [Float] = [0, -1, -0.1]
    #expect(rejecting("a", logprobs: logprobs, thresholds: ["confidence": 0.37]) == "confidence")
    #expect(rejecting("a", logprobs: logprobs, thresholds: ["confidence": 0.36]) == nil)
    #expect(rejecting("a", thresholds: ["confidence": 1]) == nil)
  }
}
