import ComdData
import Foundation
import TestSupport
import Testing

@Suite("A short answer")
struct NormalisationTests {
  @Test(
    "is normalized for case, articles, punctuation and number words",
    arguments: [
      ("A dog.", "dog"), ("The  RED ball!", "red ball"), ("three", "3"), ("Three dogs", "3 dogs"),
      ("top-left", "top left"), ("it's", "its"), ("3.5", "3.5"), ("-3", "-3"), ("1-3", "1 3"),
      ("", ""), ("the", "the"), ("Ça va?", "ça va"), ("yes, it is", "yes it is"),
    ])
  func forms(answer: String, form: String) {
    #expect(normalised(answer) == form)
  }
}

@Suite("A multiple-choice answer")
struct LetterTests {
  let choices = ["a red dog", "the cat", "both"]

  @Test(
    "yields its letter in any of the known formats",
    arguments: [
      ("B", "B"), (" b.\n", "B"), ("(C)", "C"), ("B. the cat", "B"), ("B) the cat", "B"),
      ("(A) because", "A"), ("A: red", "A"),
      ("Dogs bark. The answer is A.", "A"), ("the answer is (B) the cat", "B"),
      ("Answer: C", "C"), ("Answer: **C**", "C"), ("So the answer is: B", "B"),
      ("The answer is A. As I said, the answer is A.", "A"),
      ("The cat.", "B"), ("red dog", "A"),
      // Typical chat model output.
      ("**B**", "B"), ("B\n\nThe image shows a cat.", "B"), ("\\boxed{B}", "B"),
      ("$\\boxed{\\text{B}}$", "B"), ("A is wrong, so \\(\\boxed{B}\\).", "B"),
      ("**Answer:** B", "B"),
      ("**Answer:**\n\nB", "B"), ("B, the cat", "B"), ("Option B is correct.", "B"), ("`B`", "B"),
      ("**B. the cat**", "B"), ("**B)** the cat", "B"), ("B - the cat", "B"), ("### B", "B"),
      ("The correct option is **B**.", "B"), ("The correct answer is option (B).", "B"),
      ("B is the correct answer.", "B"), ("I choose B.", "B"), ("It's B", "B"),
      ("I would go with B", "B"),
      ("Option A is wrong; option B is correct.", "B"), ("<answer>B</answer>", "B"),
      ("The answer is B because A is a dog.", "B"), ("B, not A.", "B"), ("B not A", "B"),
      ("A dog is there, so the answer is B.", "B"), ("The best choice would be B.", "B"),
      ("Let's see. The cat is there.\n\nB", "B"), ("The answer is:\n\n$$\\boxed{B}$$", "B"),
      ("Based on the image, the correct answer is:\n\n**B. the cat**", "B"),
      ("B: the cat is there.", "B"),
      ("Option B: the cat", "B"), ("**Option B**", "B"), ("b) the cat", "B"), ("[B]", "B"),
      ("“B”", "B"),
      ("Answer: B. The cat is there, and option A shows a dog.", "B"), ("Answer - B", "B"),
      ("\"B\"", "B"),
      ("<b>B</b>", "B"), ("{\"answer\": \"B\"}", "B"), ("```\nB\n```", "B"), ("Réponse : B", "B"),
      ("the answer is b.", "B"), ("Option A", "A"),
      ("Looking at the image, I see a cat.\n\n**Final answer: B**", "B"),
      // Other languages and full-width characters.
      ("答案是B", "B"), ("答案：B", "B"), ("选B。", "B"), ("Ｂ", "B"), ("正解はBです。", "B"), ("정답은 B입니다.", "B"),
      ("Ответ: B", "B"), ("La respuesta correcta es B.", "B"), ("Die Antwort ist B.", "B"),
      ("B选项是正确的", "B"), ("答案是A不是B", "A"), ("正确答案：B，因为A是红色的。", "B"), ("B. 蓝色", "B"),
    ])
  func named(answer: String, letter: String) {
    #expect(chosenLetter(in: answer, choices: choices) == letter)
  }

  @Test(
    "yields no letter if it is in an unknown format, ambiguous, or out of range",
    arguments: [
      "", "D", "D. a bird", "The answer is D.", "a cat and a dog",
      "The answer is A. No, the answer is B.", "A red dog and the cat", "The answer is unclear.",
      "Both are possible", "A or B", "A, B", "A and B are correct.", "The answer is A or B.",
      "A dog is there.",
      "I see it.", "It has vitamin C.", "B is wrong.", "Not B", "It is not B.", "答案不是B", "A\nB\nC",
      "The answer could be A, B or C.",
    ])
  func unnamed(answer: String) {
    #expect(chosenLetter(in: answer, choices: choices) == nil)
  }

  private struct Reply: Decodable {
    var reply: String
    var choices: [String]
    var letter: String?
  }

  /// Model-labelled outputs of SmolLM2-135M-Instruct when prompted for the letter only. If letter
  /// and text contradict each other, the letter counts.
  @Test("from a real small model is parsed as its label says")
  func real() throws {
    let lines = try String(contentsOfFile: fixture("Evaluation/replies.jsonl"), encoding: .utf8)
      .split(separator: "\n")
    #expect(lines.count >= 60)
    for line in lines {
      let said = try JSONDecoder().decode(Reply.self, from: Data(line.utf8))
      #expect(chosenLetter(in: said.reply, choices: said.choices) == said.letter, "\(said)")
    }
  }

  @Test("may be any letter if the choices are unknown")
  func unknownChoices() {
    #expect(chosenLetter(in: "E", choices: []) == "E")
  }
}
