import ComdCoordinatorRuntime
import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedSteps
import ComdStore

/// Short reference answers from the instruction file. They show whether the teacher or the student
/// was correct, and so measure the judge's accuracy.
struct AnswerKey {
  let store: RunStore

  /// References that are too long to be compared are skipped.
  func keep(referencesOf pool: [Instruction]) throws {
    var byID: [String: String] = [:]
    for instruction in pool {
      guard let reference = instruction.reference, reference.count <= 80,
        ReferenceAnswer(reference, to: instruction.text).isShort
      else { continue }
      byID["\(instruction.id.number)"] = reference
    }
    if byID.isEmpty { return }
    try store.setLargeValue(Fact.answerKey, byID)
  }

  /// How often the judge preferred the correct answer when exactly one model was correct.
  ///
  /// - Parameter assessed: number of instructions judged so far in this iteration.
  /// - Returns: nil if there are no known answers, or nothing has been judged.
  func check(iteration: Int, assessed: Int) throws -> JudgeCheck? {
    guard assessed > 0 else { return nil }
    // The stored check is valid until more instructions are judged.
    let fact = Fact.judgeCheck(iteration: iteration)
    if let known: Kept = try? store.value(fact), known.assessed == assessed {
      return known.check
    }
    guard let answers: [String: String] = try store.largeValue(Fact.answerKey) else {
      return nil
    }
    var check = JudgeCheck()
    for judged in try store.judged(iteration: iteration) {
      guard let answer = answers["\(judged.instruction.number)"] else { continue }
      let reference = ReferenceAnswer(answer, to: judged.question)
      let matches = [judged.teacher, judged.student].map(reference.match)
      if matches.contains(.undecided) { continue }
      let isRight = matches.map { $0 == .same }
      if isRight[0] == isRight[1] { continue }
      // `JudgeCheck` expects the correct answer's scores as the teacher's.
      func placed(_ scores: ScorePair) -> ScorePair {
        isRight[0] ? scores : ScorePair(teacher: scores.student, student: scores.teacher)
      }
      check.add(
        teacherFirst: placed(judged.teacherFirst), studentFirst: placed(judged.studentFirst))
    }
    try store.setValue(fact, Kept(assessed: assessed, check: check))
    return check
  }

  private struct Kept: Codable {
    var assessed: Int
    var check: JudgeCheck
  }
}
