import ComdDatasets
import ComdDistillation
import ComdDomain
import ComdEvaluation
import Testing

@Suite("The check of a judge")
struct JudgeCheckTests {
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
    #expect(check.consistent == 2 && check.agreement == 0.5)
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
