import Datasets
import Distillation
import Domain
import Evaluation
import Testing

@Suite("The check of a judge")
struct JudgeCheckTests {
  private func item(_ name: String, _ expected: ExpectedAnswer, _ category: String = "c")
    -> EvaluationItem
  {
    EvaluationItem(
      name: name, image: nil, question: name, expected: expected, categories: [category])
  }

  @Test("has a correct and an incorrect answer for each labeled question")
  func pairs() {
    let items = [
      item("choice", .choice(letter: "B", choices: ["dog", "cat"])), item("yes", .yesNo(true)),
      item("two", .exact("2")), item("three", .exact("3")), item("same", .exact("three")),
      item("alone", .exact("red"), "colour"), item("judge", .reference("long")),
    ]
    let pairs = judgePairs(of: items, count: 10, seed: 1)
    let found = Dictionary(uniqueKeysWithValues: pairs.map { ($0.question, $0) })
    #expect(Set(found.keys) == ["choice", "yes", "two", "three", "same"])
    #expect(found["choice"]?.right == "B. cat" && found["choice"]?.wrong == "A. dog")
    #expect(found["yes"]?.right == "Yes" && found["yes"]?.wrong == "No")
    // "Three" must not be used as the incorrect answer when the correct one is 3.
    #expect(found["three"]?.wrong == "2" && found["same"]?.wrong == "2")
    #expect(judgePairs(of: items, count: 2, seed: 1).count == 2)
  }

  @Test("picks the winner over both orders; undecided pairs count half")
  func counts() throws {
    func pair(_ right: Double, _ wrong: Double) -> ScorePair {
      ScorePair(teacher: right, student: wrong)
    }
    var check = JudgeCheck()
    check.add(teacherFirst: pair(9, 3), studentFirst: pair(8, 4))
    check.add(teacherFirst: pair(9, 3), studentFirst: pair(3, 9))
    check.add(teacherFirst: pair(5, 6), studentFirst: pair(5, 7))
    check.add(teacherFirst: nil, studentFirst: pair(5, 7))
    #expect(check.pairs == 4 && check.agreed == 1 && check.tied == 1 && check.unread == 1)
    #expect(check.consistent == 2 && check.agreement == 0.5 && !check.canJudge)
    for _ in 0..<20 { check.add(teacherFirst: pair(9, 3), studentFirst: pair(9, 3)) }
    #expect(check.canJudge)
  }

  @Test("uses an instruction file's short answers and skips free-form ones")
  func known() {
    let choices = "Which?\nA. dog\nB. cat\nAnswer with the letter."
    #expect(expectedAnswer("B", to: choices) == .choice(letter: "B", choices: ["dog", "cat"]))
    #expect(expectedAnswer("cat", to: choices) == .choice(letter: "B", choices: ["dog", "cat"]))
    #expect(expectedAnswer("Yes.", to: "Is it?") == .yesNo(true))
    #expect(expectedAnswer("two red cats", to: "What?") == .exact("two red cats"))
    #expect(expectedAnswer("a cat that sits on a red mat", to: "What?") == nil)
    #expect(expectedAnswer("", to: "What?") == nil)
  }
}
