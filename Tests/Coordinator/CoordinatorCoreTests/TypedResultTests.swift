import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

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
}
