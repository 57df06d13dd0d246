import Domain
import TestSupport
import Testing

@testable import CoordinatorCore

@Suite("A reported result")
struct TypedResultTests {
  private func report(_ assignment: Assignment, logprobs: [Float]) -> WorkerMessage {
    var result = testResult("yes")
    result.logprobs = logprobs
    return .reports([JobReport(assignment, .success(result))])
  }

  @Test(
    "is confirmed only by the same logprobs, unless it has none",
    arguments: [([-1], 1), ([], 1), ([-1.0000001], 0)] as [([Float], Int)])
  func confirmation(logprobs: [Float], accepted: Int) throws {
    var driver = Driver(instructions: 1) { $0.verification = Verification(share: 1, seed: 1) }
    _ = driver.join(alice)
    let first = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    _ = driver.say(report(first, logprobs: logprobs), alice)
    let effects = driver.join(bob) + driver.beat(bob, credit: 1)
    let second = try #require(effects.assignments(to: bob).first)
    _ = driver.say(report(second, logprobs: [-1]), bob)
    #expect(driver.machine.acceptedResults == accepted)
  }

  @Test("is dropped if its type is not the one that the request asks for")
  func otherType() throws {
    var driver = Driver(instructions: 1)
    _ = driver.join(alice)
    let job = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    var constrained = testResult("yes")
    constrained.choiceLogprobs = [-1, -1]
    for outcome in [JobOutcome.fineTuned(student: digest(9)), .success(constrained)] {
      let effects = driver.say(.reports([JobReport(job, outcome)]), alice)
      #expect(effects.notes == [.invalidMessage(alice, .otherResultType(job.job))])
    }
    #expect(driver.machine.acceptedResults == 0)
  }

  @Test("of a judge reaches the assessment as scores, not as text")
  func scores() {
    var driver = Driver(
      restored: RestoredRun(
        phase: .assessing(iteration: 1), instructions: testPool(1, 1), tuningIteration: [1],
        ended: [EndedJob(id: JobID(1), purpose: .teacherAnswer(InstructionID(1)), text: "a dog")],
        jobsCreated: 1))
    var effects = driver.join(alice) + driver.beat(alice, credit: 4)
    var result = testResult("no numbers")
    result.scores = JudgeScores(7.43, 2.08)
    // The student's answer, then the judgement in both orders.
    for _ in 0..<2 {
      let reports = effects.assignments(to: alice).map { JobReport($0, .success(result)) }
      effects = driver.say(.reports(reports), alice)
    }
    let assessed = effects.persisted.compactMap { change -> ScorePair? in
      if case .assessed(_, _, .judged(let first, _, _, _)) = change { first } else { nil }
    }
    #expect(assessed == [ScorePair(teacher: 7.43, student: 2.08)])
  }
}
