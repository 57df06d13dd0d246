import ComdMessages
import Testing

@Suite("A reply stripped of its reasoning")
struct ReasoningTests {
  @Test(
    "is the text after the reasoning",
    arguments: [
      ("<think>hm</think>\n\nred", "red"), ("It may be blue.\n</think>\n\nred", "red"),
      ("<think>a</think>\n<think>b</think> red", "red"), ("[THINK]hm[/THINK]red", "red"),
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
    "keeps delimiters within the answer, and the text around them",
    arguments: [
      "Form 7. <reasoning>late</reasoning> Signed.", "blue<think>b</think> red",
      "a [THINK]b[/THINK]", "The line ends with</reasoning>", "Write </think> at the end.",
      "The tag `</think>` ends it.", "[1] Sure. Here is my response: red", "<b> assistantfinal c",
    ])
  func within(answer: String) {
    #expect(withoutReasoning(answer) == answer)
    #expect(withoutReasoning("<think>hm</think>\n" + answer) == answer)
  }

  @Test("keeps the text after a delimited final answer")
  func afterFrame() {
    #expect(withoutReasoning("<think>hm</think><answer>red</answer>, mostly") == "red, mostly")
  }

  @Test("does not depend on combining marks next to a delimiter")
  func combiningMarks() {
    #expect(withoutReasoning("<think>\u{301}and so on") == nil)
    #expect(withoutReasoning("<think>a</think><answer>\u{93f}b</answer>") == "\u{93f}b")
    #expect(withoutReasoning("<think>a</think> \u{93f}b") == "\u{93f}b")
    #expect(trimmed(" \u{93f}\u{600} ") == "\u{93f}\u{600}")
  }

  @Test(
    "is nil if the reasoning is unterminated",
    arguments: ["<think>and so on", " \n[THINK]and", "◁think▷", "<|channel|>analysis<|message|>hm"])
  func unfinished(reply: String) {
    #expect(withoutReasoning(reply) == nil)
  }
}
