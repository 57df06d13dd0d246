import ComdDomain
import ComdEvaluation
import Testing

@Suite("The agreement with a teacher's answer")
struct AgreementTests {
  @Test(
    "is all or nothing for a short answer",
    arguments: [
      ("a red cat", "A red cat.", "a red dog"), ("Yes.", "Yes, there is one.", "No."),
      ("3", "The answer is 3.", "13"), ("猫", " 猫", "狗"), ("left", "Left", ""),
    ])
  func short(teacher: String, right: String, wrong: String) {
    let answer = TeacherAnswer(teacher, to: "Well?")
    #expect(answer.isShort)
    #expect(answer.agreement(of: right) == 1)
    #expect(answer.agreement(of: wrong) == 0)
  }

  @Test("compares the letters of choices, however many words those have")
  func choice() {
    let choice = "B. the dry piece of wood on the left"
    let answer = TeacherAnswer(choice, to: "What floats?\nA. a stone\n" + choice)
    #expect(answer.isShort)
    #expect(["B", "A"].map(answer.agreement) == [1, 0])
  }

  @Test("accepts a short answer within the question's words, but not the question's alternatives")
  func phrasing() {
    let color = TeacherAnswer("Red", to: "What color is the car?")
    #expect(["The car is red.", "The car is not red."].map(color.agreement) == [1, 0])
    let side = TeacherAnswer("left", to: "Is it in the left or the right half?")
    #expect(side.agreement(of: "Left half.") == 1)
    #expect(["Right half.", "left or right", "left, right"].map(side.agreement) == [0, 0, 0])
  }

  @Test("compares only the opening yes or no of an explanation")
  func conclusion() {
    let answer = TeacherAnswer("No, the street is dry and the sky is clear.", to: "Is it raining?")
    #expect(answer.isGradable && !answer.isShort)
    #expect(
      ["No.", "Yes, the street is dry and the sky is clear."].map(answer.agreement) == [1, 0])
  }

  @Test("is the overlap of the content words for a long answer")
  func long() {
    let answer = TeacherAnswer("A red cat sleeps on the warm sofa.", to: "Describe it.")
    #expect(!answer.isShort)
    // 2 words in common, of 2 and 6.
    #expect(answer.agreement(of: "The image shows a red cat.") == 0.5)
    #expect(["A dog is in the picture.", ""].map(answer.agreement) == [0, 0])
  }

  @Test("gives no credit for repeating the question")
  func repeated() {
    let question = "How many cups are on the table?"
    let answer = TeacherAnswer("There are three cups on the table.", to: question)
    #expect(answer.agreement(of: "There are five cups on the table.") == 0)
    #expect(answer.agreement(of: "Three cups are on the table.") == 1)
  }

  @Test("distinguishes alternatives that the question itself names")
  func alternatives() {
    let question = "Is the door of the house open or closed?"
    let answer = TeacherAnswer("The door of the house is open.", to: question)
    #expect(answer.agreement(of: "The door of this house is open") == 1)
    #expect(answer.agreement(of: "The door of the house is closed.") == 0)
  }

  @Test("treats a sentence without spaces as long")
  func withoutSpaces() {
    #expect(!TeacherAnswer("一只红色的猫在温暖的沙发上睡觉", to: "这是什么？").isShort)
  }

  @Test(
    "ignores the teacher's reasoning, and is undefined without an answer",
    arguments: [("<think>Not blue.</think>red", "red"), ("<think>red", nil), (" \n", nil)])
  func reasoning(text: String, expected: String?) {
    let reply = GenerationResult(text: text, tokens: [], stop: .stopToken, promptTokens: 0)
    #expect(TeacherAnswer(reply, to: "Which color?")?.text == expected)
  }
}
