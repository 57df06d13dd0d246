import Domain
import Testing

@Suite("A reply stripped of its reasoning")
struct ReasoningTests {
  @Test(
    "is the text after the reasoning",
    arguments: [
      ("<think>hm</think>\n\nred", "red"), ("It may be blue.\n</think>\n\nred", "red"),
      ("<think>a</think>blue<think>b</think> red", "red"), ("[THINK]hm[/THINK]red", "red"),
      ("◁think▷hm◁/think▷red", "red"), ("<think>hm</think><answer>red</answer>", "red"),
      ("analysisWe see red.assistantfinalred", "red"),
      (
        "<|channel|>analysis<|message|>hm<|end|><|start|>assistant<|channel|>final<|message|>"
          + "red<|return|>", "red"
      ),
      ("<|channel>thought\nhm\n<channel|>red", "red"),
      ("It is <|begin_of_box|>red<|end_of_box|>.", "It is red."), ("<think>hm</think>", ""),
    ])
  func answer(reply: String, answer: String) {
    #expect(withoutReasoning(reply) == answer)
  }

  @Test(
    "is the whole reply if there is no reasoning",
    arguments: [" red\n", "", "a <think> tag", "analysis of an image", "“red” [1] < 2 ◁"])
  func none(reply: String) {
    #expect(withoutReasoning(reply) == reply)
  }

  @Test(
    "is nil if the reasoning is unterminated",
    arguments: ["<think>and so on", " \n[THINK]and", "◁think▷", "<|channel|>analysis<|message|>hm"])
  func unfinished(reply: String) {
    #expect(withoutReasoning(reply) == nil)
  }
}
