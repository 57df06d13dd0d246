import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A result that has to be confirmed")
struct ConfirmationTests {
  private let all = Verification(share: 1, seed: 1)

  /// One instruction for the teacher, and workers that take one job each.
  private func driver(
    _ workers: [WorkerID], restored: RestoredRun? = nil
  ) -> (Driver, [Effect]) {
    let verifying: (inout MachineSettings) -> Void = { $0.verification = all }
    var driver =
      restored.map { Driver(resuming: $0, change: verifying) }
      ?? Driver(instructions: 1, change: verifying)
    var effects: [Effect] = []
    for worker in workers {
      _ = driver.join(worker)
      effects += driver.beat(worker, credit: 1)
    }
    return (driver, effects)
  }

  @Test("is accepted when a second worker returns the same result")
  func confirmed() throws {
    var (driver, effects) = driver([alice])
    let first = try #require(effects.assignments(to: alice).first)
    effects = driver.report(first, "yes", from: alice)
    #expect(effects.persisted.contains(.unconfirmed(success(first, "yes"), from: alice)))
    #expect(effects.messages(to: alice).contains(.acknowledge([JobAttempt(first.job, attempt: 1)])))
    #expect(driver.machine.acceptedResults == 0 && effects.delivered.isEmpty)
    #expect(
      "\(driver.machine.explain(.job(first.job)))".contains("result from alice"))

    effects = driver.beat(alice, credit: 1) + driver.join(bob) + driver.beat(bob, credit: 1)
    #expect(effects.assignments(to: alice).isEmpty)
    let second = try #require(effects.assignments(to: bob).first)
    #expect((second.job, second.attempt, second.request) == (first.job, 2, first.request))
    effects = driver.report(second, "yes", from: bob)
    #expect(effects.persisted.contains(.accepted(success(second, "yes"), from: bob)))
    #expect(effects.delivered.map(\.id) == [first.job])
    let jobs = driver.machine.scheduler.board.counts
    #expect((jobs.duplicatesCompared, jobs.duplicatesDiffering) == (1, 0))
  }

  @Test(
    "takes priority over a retry when there are enough to fill the worker", arguments: [2, 3])
  func backlog(capacity: Int) throws {
    var driver = Driver(instructions: 3) { $0.verification = all }
    _ = driver.join(alice)
    let given = driver.beat(alice, credit: 3).assignments(to: alice)
    try #require(given.count == 3)
    _ = driver.join(bob)
    for done in given.suffix(2) { _ = driver.report(done, "yes", from: alice) }
    _ = driver.fail(given[0], on: alice)
    let first = try #require(driver.beat(bob, credit: capacity).assignments(to: bob).first)
    let expected = capacity == 2 ? given.suffix(2) : given.prefix(1)
    #expect(first.job == expected.map(\.job).min())
  }

  @Test("does not withhold a job from the only worker on which it has not failed twice")
  func secondRetry() throws {
    var driver = Driver(instructions: 3) { $0.verification = all }
    _ = driver.join(alice)
    let given = driver.beat(alice, credit: 3).assignments(to: alice)
    try #require(given.count == 3)
    let effects =
      driver.fail(given[0], on: alice) + driver.beat(alice, holding: given.suffix(2).map(\.job))
    let again = try #require(effects.assignments(to: alice).first)
    _ = driver.join(bob)
    for done in given.suffix(2) { _ = driver.report(done, "yes", from: alice) }
    _ = driver.fail(again, on: alice)
    #expect(driver.beat(bob, credit: 2).assignments(to: bob).first?.job == given[0].job)
  }

  @Test("and differs is settled by a third worker; the faulty one is named and excluded")
  func settled() throws {
    var (driver, effects) = driver([alice, bob, carol])
    let first = try #require(effects.assignments(to: alice).first)
    effects = driver.report(first, "no", from: alice) + driver.beat(bob, credit: 1)
    let second = try #require(effects.assignments(to: bob).first)
    effects = driver.report(second, "yes", from: bob) + driver.beat(carol, credit: 1)
    let third = try #require(effects.assignments(to: carol).first)
    effects = driver.report(third, "yes", from: carol)
    #expect(effects.persisted.contains(.accepted(success(third, "yes"), from: carol)))
    #expect(effects.persisted.contains(.distrusted(worker: "alice")))
    #expect(effects.messages(to: alice).contains(.refused(.revoked)))
    let words = effects.notes.map(\.description).first { $0.contains("is faulty") }
    #expect(words?.hasPrefix("alice is faulty: its result of job 1 ") == true)
    #expect(words?.contains("bob and carol") == true)
    // The store may remove results, so this state machine delivers and decides nothing more.
    #expect(effects.requests == [.startAgain])
    #expect(driver.beat(bob, credit: 1).isEmpty)
  }

  @Test("moves to another worker when three workers all disagree, or one is lost")
  func noMajority() throws {
    let dave = WorkerID(name: "dave", incarnation: 4)
    let erin = WorkerID(name: "erin", incarnation: 5)
    var (driver, effects) = driver([alice, bob, carol, dave, erin])
    for (worker, text) in [(alice, "1"), (bob, "2"), (carol, "3")] {
      effects += driver.beat(worker, credit: 1)
      let assignment = try #require(effects.assignments(to: worker).last)
      effects = driver.report(assignment, text, from: worker)
    }
    effects += driver.beat(dave, credit: 1)
    #expect(effects.assignments(to: dave).count == 1)
    _ = driver.handle(.disconnected(dave))
    effects = driver.pass(.seconds(1), holding: [alice: [], bob: [], carol: [], erin: []])
    let last = try #require(effects.assignments(to: erin).last)
    effects = driver.report(last, "2", from: erin)
    #expect(effects.persisted.contains(.distrusted(worker: "alice")))
    #expect(effects.persisted.contains(.distrusted(worker: "carol")))
    #expect(!effects.persisted.contains(.distrusted(worker: "bob")))
  }

  @Test("is accepted unconfirmed if the only other worker is lost and does not return")
  func alone() throws {
    var (driver, effects) = driver([alice])
    let assignment = try #require(effects.assignments(to: alice).first)
    effects = driver.report(assignment, "yes", from: alice)
    #expect(driver.machine.acceptedResults == 0)
    effects = driver.pass(.milliseconds(250))
    #expect(effects.persisted.contains(.accepted(success(assignment, "yes"), from: alice)))

    (driver, effects) = self.driver([alice, bob])
    let first = try #require(effects.assignments(to: alice).first)
    _ = driver.handle(.disconnected(bob))
    _ = driver.pass(.seconds(1), holding: [alice: [first.job]])
    _ = driver.report(first, "yes", from: alice)
    _ = driver.pass(.seconds(8), holding: [alice: []])
    #expect(driver.machine.acceptedResults == 0)
    _ = driver.pass(.seconds(3), holding: [alice: []])
    #expect(driver.machine.acceptedResults == 1)
  }

  @Test("is accepted unconfirmed after a timeout, even if a worker could confirm it")
  func neverConfirmed() throws {
    // The other worker takes the job and never finishes it, or takes no jobs.
    for credit in [1, 0] {
      var driver = Driver(instructions: 2) { $0.verification = all }
      _ = driver.join(alice)
      for assignment in driver.beat(alice, credit: 2).assignments(to: alice) {
        _ = driver.report(assignment, "yes", from: alice)
      }
      _ = driver.join(bob)
      let held = driver.beat(bob, credit: credit).assignments(to: bob).map(\.job)
      #expect(held.count == credit)
      for second in 1...490 {
        _ = driver.beat(bob, holding: held, credit: 0)
        _ = driver.pass(.seconds(1), holding: [alice: []])
        if second == 470 { #expect(driver.machine.acceptedResults == 0) }
      }
      #expect(driver.machine.acceptedResults == 2)
    }
  }

  @Test("is recomputed by two workers that disagree; one that contradicts itself is faulty")
  func asksAgain() throws {
    var (driver, effects) = driver([alice, bob])
    func answer(_ worker: WorkerID, _ text: String) throws -> [Effect] {
      effects += driver.pass(.seconds(1), holding: [alice: [], bob: []])
      let assignment = try #require(effects.assignments(to: worker).last)
      effects = driver.report(assignment, text, from: worker)
      return effects
    }
    effects = driver.report(try #require(effects.assignments(to: alice).first), "no", from: alice)
    effects += driver.beat(bob, credit: 1)
    _ = try answer(bob, "yes")
    let again = driver.pass(.seconds(1), holding: [alice: [], bob: []])
    let (worker, text) = again.assignments(to: alice).isEmpty ? (bob, "yes") : (alice, "yes")
    effects = driver.report(
      try #require(again.assignments(to: worker).last), text, from: worker)
    if worker == bob { _ = try answer(alice, "yes") }
    #expect(effects.persisted.contains(.distrusted(worker: "alice")))
    #expect(!effects.persisted.contains(.distrusted(worker: "bob")))
  }

  @Test("is quarantined when two workers keep disagreeing and there is no third")
  func disputed() throws {
    var (driver, effects) = driver([alice, bob])
    var notes: [Note] = []
    for _ in 0..<40 {
      var next: [Effect] = []
      for (worker, text) in [(alice, "no"), (bob, "yes")] {
        for assignment in effects.assignments(to: worker) {
          next += driver.report(assignment, text, from: worker)
        }
      }
      effects = next + driver.pass(.seconds(1), holding: [alice: [], bob: []])
      notes += effects.notes
    }
    let reason = QuarantineReason.disputed(["alice", "bob"])
    #expect(notes.contains(.quarantined(JobID(1), subject: "answers: instruction 1", reason)))
    #expect(!notes.contains { if case .corruptsResults = $0 { true } else { false } })
  }

  @Test("still needs confirmation after a restart")
  func restart() throws {
    let job = testJob(1)
    let restored = RestoredRun(
      phase: .answering,
      jobs: [
        RestoredJob(
          job: job, givenTo: ["alice"], failedOn: [], state: .open,
          unconfirmed: [UnconfirmedResult(worker: alice, attempt: 1, result: testResult("yes"))])
      ], jobsCreated: 1, present: ["alice", "bob"])
    let effects = driver([alice, bob], restored: restored).1
    #expect(effects.assignments(to: alice).isEmpty)
    let second = try #require(effects.assignments(to: bob).first)
    #expect((second.job, second.attempt) == (job.id, 2))
  }

  @Test("is selected deterministically by its request, at about the configured rate")
  func draw() {
    let verification = Verification(share: 0.01, seed: 7)
    let addresses = (0..<100_000).map { digest(UInt64($0)) }
    let drawn = addresses.filter(verification.draws)
    #expect((900...1100).contains(drawn.count))
    #expect(drawn == addresses.filter(verification.draws))
    let other = Verification(share: 0.01, seed: 8)
    #expect(drawn != addresses.filter(other.draws))
  }

  @Test("does not exist when workers use an external inference engine")
  func servers() throws {
    var driver = Driver(instructions: 1) {
      $0.verification = all
      $0.engine = .server
    }
    _ = driver.join(alice, kernelSet: "server+k")
    _ = driver.join(bob, kernelSet: "server+k")
    let assignment = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    let effects = driver.report(assignment, "yes", from: alice)
    #expect(effects.persisted.contains(.accepted(success(assignment, "yes"), from: alice)))
  }
}
