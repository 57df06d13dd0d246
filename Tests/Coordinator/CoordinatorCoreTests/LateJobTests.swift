import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A late job")
struct LateJobTests {
  /// Alice was given all eight jobs, finished some of them after a second, and holds the last one;
  /// Bob is idle.
  private func aliceIsLate(ended: Int) throws -> (Driver, late: Assignment, others: [Assignment]) {
    var driver = Driver(instructions: 8, images: 1)
    _ = driver.join(alice)
    let all = driver.beat(alice, credit: 8).assignments(to: alice)
    #expect(all.count == 8)
    _ = driver.pass(.seconds(1), holding: [alice: all.map(\.job)])
    for assignment in all.prefix(ended) { _ = driver.report(assignment, "yes", from: alice) }
    _ = driver.join(bob)
    return (driver, try #require(all.last), Array(all[ended..<7]))
  }

  @Test("at the end of a phase also goes to an idle worker; the first result wins")
  func speculation() throws {
    var (driver, late, _) = try aliceIsLate(ended: 7)
    let early = driver.pass(.milliseconds(750), holding: [alice: [late.job], bob: []])
    #expect(early.assignments(to: bob).isEmpty)
    let effects = driver.pass(.seconds(2), holding: [alice: [late.job], bob: []])
    let twin = try #require(effects.assignments(to: bob).first)
    #expect(effects.assignments(to: bob) == [twin])
    #expect((twin.job, twin.attempt, twin.request) == (late.job, 2, late.request))
    #expect(effects.persisted.contains(.leased(late.job, attempt: 2, to: bob)))
    #expect(
      "\(driver.machine.explain(.job(late.job)))".contains("and also on bob"))
    #expect(driver.machine.scheduler.board.counts.speculated == 1)

    let accepted = driver.report(late, "yes", from: alice)
    #expect(accepted.persisted.contains(.accepted(success(late, "yes"), from: alice)))
    #expect(accepted.messages(to: bob).contains(.cancel([late.job])))
    let second = driver.report(twin, "yes", from: bob)
    #expect(second.persisted.contains(.duplicate(success(twin, "yes"), from: bob, equal: true)))
  }

  @Test("also goes to an idle worker while its own worker has a result to confirm")
  func besideConfirmations() throws {
    var driver = Driver(instructions: 9, images: 1) {
      $0.verification = Verification(share: 1, seed: 1)
    }
    _ = driver.join(alice)
    let all = driver.beat(alice, credit: 8).assignments(to: alice)
    _ = driver.join(bob)
    _ = driver.pass(.seconds(1), holding: [alice: all.map(\.job)])
    for assignment in all.prefix(7) { _ = driver.report(assignment, "yes", from: alice) }
    var others = driver.beat(bob, credit: 8).assignments(to: bob)
    while let assignment = others.popLast() {
      others += driver.report(assignment, "yes", from: bob).assignments(to: bob)
    }
    #expect(driver.machine.acceptedResults == 7)
    var effects: [Effect] = []
    for _ in 0..<10 where effects.assignments(to: bob).isEmpty {
      _ = driver.beat(alice, holding: [all[7].job], credit: 0)
      effects += driver.pass(.seconds(1), holding: [bob: []])
    }
    #expect(effects.assignments(to: bob).map(\.job) == [all[7].job])
  }

  @Test("stays with its worker while the recipe has requests that wait for the window")
  func moreToCome() throws {
    var (driver, late, _) = try aliceIsLate(ended: 7)
    _ = driver.submit([], JobOutlook(unsubmitted: 1))
    let effects = driver.pass(.seconds(3), holding: [alice: [late.job], bob: []])
    #expect(effects.assignments(to: bob).isEmpty)
    // Requests that depend on the late job cannot keep the other workers busy.
    _ = driver.submit([], JobOutlook(dependent: 1))
    #expect(driver.handle(.tick).assignments(to: bob).map(\.job) == [late.job])
  }

  @Test("stays with its worker while much of the phase remains")
  func tooEarly() throws {
    var (driver, late, others) = try aliceIsLate(ended: 4)
    let held = others.map(\.job) + [late.job]
    let effects = driver.pass(.seconds(30), holding: [alice: held, bob: []])
    #expect(effects.assignments(to: bob).isEmpty)
  }

  @Test("stays with one worker when the other fails at it or is lost")
  func oneLeft() throws {
    var (driver, late, _) = try aliceIsLate(ended: 7)
    let effects = driver.pass(.seconds(2), holding: [alice: [late.job], bob: []])
    let twin = try #require(effects.assignments(to: bob).first)
    _ = driver.fail(twin, on: bob)
    #expect(
      driver.machine.explain(.job(late.job))
        == .job(
          late.job,
          .leased(
            to: alice, attempt: 1, listed: true, since: driver.now - Moment(sinceStart: .zero)),
          subject: "answers: instruction \(late.job.number)"))
    // Bob has failed at it and does not get it again; Carol gets it, and Alice is lost.
    _ = driver.join(carol)
    let again = driver.pass(.seconds(1), holding: [alice: [late.job], bob: [], carol: []])
    #expect(again.assignments(to: bob).isEmpty)
    let third = try #require(again.assignments(to: carol).first)
    #expect(third.attempt == 3)
    _ = driver.handle(.disconnected(alice))
    let lost = driver.pass(.seconds(1), holding: [bob: [], carol: [late.job]])
    #expect(lost.notes.contains(.left(alice, .disconnected)))
    #expect(lost.persisted.allSatisfy { if case .leased = $0 { false } else { true } })
    let accepted = driver.report(third, "yes", from: carol)
    #expect(accepted.persisted.contains(.accepted(success(third, "yes"), from: carol)))
  }

  @Test("that is stuck on a live worker moves to another one and does not return")
  func stuck() throws {
    var (driver, late, others) = try aliceIsLate(ended: 4)
    let held = others.map(\.job) + [late.job]
    let before = driver.pass(.seconds(58), holding: [alice: held, bob: []])
    #expect(before.assignments(to: bob).isEmpty)
    let effects = driver.pass(.seconds(2), holding: [alice: held, bob: []])
    #expect(
      effects.notes.contains { if case .stuck(late.job, alice, _, _) = $0 { true } else { false } })
    #expect(effects.messages(to: alice).contains(.cancel([late.job])))
    #expect(effects.assignments(to: alice).isEmpty)
    #expect(effects.assignments(to: bob).map(\.attempt).allSatisfy { $0 == 2 })
    #expect(Set(effects.assignments(to: bob).map(\.job)).isSubset(of: held))
    #expect(!effects.assignments(to: bob).isEmpty)
  }

  @Test("stays on a worker that keeps finishing the other jobs of its batch")
  func longAnswer() throws {
    var (driver, late, others) = try aliceIsLate(ended: 4)
    var held = others.map(\.job) + [late.job]
    _ = driver.pass(.seconds(50), holding: [alice: held, bob: []])
    _ = driver.report(others[0], "yes", from: alice)
    held.removeFirst()
    let busy = driver.pass(.seconds(50), holding: [alice: held, bob: []])
    #expect(!busy.messages(to: alice).contains(.cancel([late.job])))
    let silent = driver.pass(.seconds(20), holding: [alice: held, bob: []])
    #expect(silent.messages(to: alice).contains(.cancel([late.job])))
  }
}

@Suite("A job that crashes its workers")
struct DeadlyJobTests {
  @Test("runs alone after two losses, and is quarantined after three more while running alone")
  func isolated() throws {
    var driver = Driver(instructions: 6, images: 1)
    var incarnation: UInt64 = 0
    /// A process starts, receives its jobs, confirms that it holds them, and crashes.
    func die(_ driver: inout Driver) -> (jobs: [JobID], effects: [Effect]) {
      incarnation += 1
      let worker = WorkerID(name: "alice", incarnation: incarnation)
      var effects = driver.join(worker)
      effects += driver.beat(worker, credit: 4)
      let jobs = effects.assignments(to: worker).map(\.job)
      _ = driver.beat(worker, holding: jobs, credit: 4 - jobs.count)
      _ = driver.handle(.disconnected(worker))
      return (jobs, driver.pass(.seconds(1)))
    }
    #expect(die(&driver).jobs == [JobID(1), JobID(2), JobID(3), JobID(4)])
    #expect(die(&driver).jobs.count == 4)
    // Any of the four may be the cause, so each is run alone.
    #expect("\(driver.machine.explain(.job(JobID(1))))".contains("no worker"))
    for round in 1...3 {
      if round == 3 {
        // Machines may also crash in succession by chance, so the last attempt is delayed.
        #expect(die(&driver).jobs == [JobID(2)])
        _ = driver.pass(.seconds(120))
      }
      let (jobs, effects) = die(&driver)
      #expect(jobs == [JobID(1)])
      let isQuarantined = effects.notes.contains {
        if case .quarantined(JobID(1), _, .lostWorkers(3)) = $0 { true } else { false }
      }
      #expect(isQuarantined == (round == 3))
    }
    // The harmless jobs finish one by one, and then the others together.
    incarnation += 1
    let worker = WorkerID(name: "alice", incarnation: incarnation)
    var given = driver.join(worker) + driver.beat(worker, credit: 4)
    for job in [JobID(2), JobID(3), JobID(4)] {
      let assignments = given.assignments(to: worker)
      #expect(assignments.map(\.job) == [job])
      given = driver.report(try #require(assignments.first), "yes", from: worker)
    }
    #expect(given.assignments(to: worker).map(\.job) == [JobID(5), JobID(6)])
  }

  @Test("is not suspected if its worker left cleanly or never confirmed holding it")
  func innocent() throws {
    var driver = Driver(instructions: 2, images: 1)
    for incarnation: UInt64 in 1...6 {
      let worker = WorkerID(name: "alice", incarnation: incarnation)
      _ = driver.join(worker)
      let jobs = driver.beat(worker, credit: 2).assignments(to: worker).map(\.job)
      #expect(jobs == [JobID(1), JobID(2)])
      if incarnation.isMultiple(of: 2) {
        _ = driver.beat(worker, holding: jobs, credit: 0)
        _ = driver.say(.goodbye, worker)
      } else {
        _ = driver.handle(.disconnected(worker))
        _ = driver.pass(.seconds(1))
      }
    }
  }
}
