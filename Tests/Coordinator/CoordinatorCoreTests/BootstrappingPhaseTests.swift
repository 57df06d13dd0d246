import CoordinatorCore
import Distillation
import Domain
import TestSupport
import Testing

@Suite("The bootstrapping phase")
struct BootstrappingPhaseTests {
  private func input(images: [UInt64]) -> RunInput {
    var input = testInput()
    input.bootstrap = BootstrapPlan(images: images.map(digest), perImage: 1)
    return input
  }

  private func job(_ image: UInt64) -> JobKind { .firstInstruction(image: digest(image), turn: 0) }

  @Test("ends when the process has imported the instructions")
  func imported() {
    var run = Conductor(instructions: 0, input: input(images: [1, 2, 3])) {
      $0.purpose == job(1) ? "" : "New?"
    }
    #expect(run.jobs.map(\.purpose) == [job(1), job(2), job(3)])
    #expect(run.jobs.allSatisfy { $0.request.model == testInput().teacher })
    #expect(run.phases == [.bootstrapping])
    guard case .importInstructions(let decisions)? = run.requests.first, run.requests.count == 1
    else {
      Issue.record("\(run.requests)")
      return
    }
    #expect(decisions.map(\.instruction) == [nil, "New?", "New?"])

    run.perform(run.driver.handle(.prepared(testInput(), pool: testPool(2, 2))))
    #expect(run.phases.prefix(2) == [.bootstrapping, .pretraining])
    #expect(run.changes.contains(.instructionsAdded(testPool(2, 2), iteration: 1)))
  }

  @Test("aborts the run, quoting a reply, if none is usable")
  func unusable() {
    let run = Conductor(instructions: 0, input: input(images: [1, 2])) { _ in "Why?\nBecause." }
    guard case .fail(let failure)? = run.requests.last else {
      Issue.record("\(run.requests)")
      return
    }
    #expect("\(failure)".contains(#"more than one line: "Why?\nBecause.""#))
  }

  @Test("after a restart, discards the jobs of removed images, or all if there are instructions")
  func restarted() {
    let jobs = Conductor(instructions: 0, input: input(images: [1, 2, 3])) { _ in "A?" }.jobs
    let restored = RestoredRun(
      phase: .bootstrapping,
      jobs: jobs.dropFirst().map { RestoredJob(job: $0, givenTo: [], failedOn: [], state: .open) },
      ended: [EndedJob(id: jobs[0].id, purpose: job(1), text: "A?")], jobsCreated: 3)
    func changes(_ input: RunInput, pool: [Instruction]) -> [Change] {
      var machine = RunMachine(
        settings: testSettings(), restored: restored, address: testAddress, at: .zero)
      return machine.handle(.prepared(input, pool: pool), at: .zero).persisted
    }

    let fewer = changes(input(images: [4, 1, 3]), pool: [])
    #expect(fewer.count == 2 && fewer.first == .discarded(jobs[1].id))
    guard case .jobsCreated(let created)? = fewer.last else {
      Issue.record("\(fewer)")
      return
    }
    #expect(created.map(\.purpose) == [job(4)])
    #expect(
      changes(testInput(), pool: testPool(1, 1)).prefix(4) == [
        .instructionsAdded(testPool(1, 1), iteration: 1), .discarded(jobs[1].id),
        .discarded(jobs[2].id), .phase(.pretraining),
      ])
  }
}
