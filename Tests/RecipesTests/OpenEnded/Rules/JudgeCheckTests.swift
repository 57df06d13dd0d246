import ComdMessages
import ComdOpenEndedRules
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
}
