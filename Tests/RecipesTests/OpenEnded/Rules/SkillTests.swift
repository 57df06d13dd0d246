import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The skill of a question")
struct SkillTests {
  private func skill(_ text: String, type: InstructionType = .conversation) -> String {
    EvaluationQuestion(instruction(1, text, type: type)).skill
  }

  @Test(
    "follows from its most specific keyword",
    arguments: [
      ("Describe the colors.", "description"), ("Why is the road wet?", "reasoning"),
      ("HOW MANY cups are on the left?", "counting"), ("What colour is the top box?", "color"),
      ("What does the sign say?", "reading"), ("What is between the beds?", "position"),
      ("Which dog is larger?", "size and shape"), ("What is the man doing?", "activity"),
      ("What animal is this?", "recognition"), ("Is there a dog?", "presence"),
      ("Is it raining?", "other"), ("这是什么？", "other"),
    ])
  func keywords(text: String, expected: String) {
    #expect(skill(text) == expected)
  }

  @Test("ignores a keyword within a word, or in a format instruction")
  func ignored() {
    #expect(skill("Is there bread on the counter?") == "presence")
    #expect(skill("Is there a dog? Say yes or no, and do not explain.") == "presence")
  }

  @Test("is its task type, if that is one of the user's own")
  func ownType() {
    #expect(skill("How many cracks?", type: InstructionType("defects")) == "defects")
    #expect(skill("How many cracks?", type: .complexReasoning) == "counting")
  }
}
