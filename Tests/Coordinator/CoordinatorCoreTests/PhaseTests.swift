import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A phase")
struct PhaseTests {
  private let next = RunPhase("next")

  @Test("is stored with the number of its first job, and begins with no ended jobs")
  func begins() {
    var driver = Driver(instructions: 2)
    for given in (driver.join(alice) + driver.beat(alice)).assignments(to: alice) {
      _ = driver.report(given, "a", from: alice)
    }
    #expect(driver.machine.summary.ended == 2)
    let effects = driver.handle(.phaseBegan(next))
    #expect(effects.persisted.last == .phase(next, firstJob: JobID(3)))
    #expect(effects.notes == [.phase(next)] && driver.machine.status().phase == "next")
    #expect(driver.machine.summary.ended == 0)
  }

  @Test("gives its first jobs to idle workers without waiting for a heartbeat")
  func offers() {
    var driver = Driver(instructions: 0)
    _ = driver.join(alice) + driver.beat(alice)
    let effects = driver.submit([testRequest(1)])
    #expect(effects.createdJobs == [testJob(1)])
    #expect(effects.assignments(to: alice).map(\.job) == [JobID(1)])
  }

  @Test("is unaffected when the recipe enters it again")
  func enteredAgain() {
    var driver = Driver(instructions: 2)
    #expect(driver.handle(.phaseBegan(.answering)).isEmpty)
    #expect(driver.machine.status().jobs.waiting == 2)
  }

  @Test(
    "discards and cancels the jobs that the recipe leaves behind, and delivers none of them",
    arguments: [(RunPhase("next"), true), (.answering, false)])
  func orphans(phase: RunPhase, keepsJobs: Bool) throws {
    // The first job is leased, the second is queued, and the third follows the first.
    var driver = Driver(instructions: 2, images: 1)
    var twin = testRequest(1)
    twin.label.index = 3
    _ = driver.submit([twin]) + driver.join(alice)
    let leased = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)

    let effects = driver.handle(.phaseBegan(phase, keepsJobs: keepsJobs))
    #expect(Array(effects.persisted.prefix(3)) == (1...3).map { .discarded(JobID($0)) })
    #expect(effects.persisted.last == .phase(phase, firstJob: JobID(4)))
    #expect(effects.messages(to: alice) == [.cancel([leased.job])] && effects.requests.isEmpty)
    let jobs = driver.machine.status().jobs
    #expect([jobs.waiting, jobs.leased, jobs.done] == [0, 0, 0])

    let late = driver.report(leased, "a", from: alice)
    #expect(late.delivered.isEmpty && late.persisted.isEmpty && late.notes.isEmpty)
    // The same request gets a job of its own, which does not wait for the discarded one.
    #expect(driver.submit([testRequest(1)]).assignments(to: alice).map(\.job) == [JobID(4)])
  }

  @Test("discards and delivers the jobs that a limit declines, and counts none as failed")
  func declined() {
    // The last job follows the first, and the worker has room for another.
    var driver = Driver(instructions: 20, images: 1)
    var twin = testRequest(1)
    twin.label.index = 21
    _ = driver.submit([twin]) + driver.join(alice) + driver.beat(alice, credit: 1)

    let limit = ReachedLimit.requests(sent: 5, limit: 5)
    let effects = driver.handle(.declined((1...19).map { JobID($0) }, limit))
    #expect(effects.persisted.contains(.discarded(JobID(21))) && effects.notes.isEmpty)
    #expect(effects.delivered.map(\.limit) == Array(repeating: limit, count: 20))
    #expect(driver.machine.summary.quarantined == 0)
    #expect(effects.assignments(to: alice).map(\.job) == [JobID(20)])
  }

  @Test("stores the workers' latest compute times when it ends")
  func busy() {
    var driver = Driver(instructions: 0)
    _ = driver.join(alice) + driver.beat(alice, busy: 40)
    let effects = driver.handle(.phaseBegan(next))
    #expect(effects.persisted.contains(.workerBusy(alice, milliseconds: 40)))
  }

  @Test("that ends the run tells the workers to leave and to end any training")
  func finished() {
    var driver = Driver(instructions: 0)
    _ = driver.join(alice)
    let effects = driver.handle(.phaseBegan(.finished))
    #expect(effects.messages(to: alice) == [.drain(isRunOver: true)])
    #expect(driver.machine.explain(.phase) == .phase(.finished, [.finished]))
    let told = driver.beat(alice, .pretraining).messages(to: alice)
    #expect(told.contains(.endTraining(.pretraining)))
  }
}

@Suite("What a recipe has not submitted yet")
struct OutlookTests {
  @Test("waits for a window that grows with the workers and with the jobs that they hold")
  func window() {
    var driver = Driver(instructions: 8) { settings in
      settings.limits.askedAheadMax = 10
      settings.limits.heldJobsMax = 2
    }
    var windows = [driver.machine.window]
    for worker in [alice, bob, carol] {
      _ = driver.join(worker)
      windows.append(driver.machine.window)
    }
    #expect(windows == [10, 10, 10, 12])
    #expect(driver.beat(alice).assignments(to: alice).count == 2)
    #expect(driver.machine.window == 14)
  }

  @Test("is shown as waiting, until the next phase begins")
  func status() {
    var driver = Driver(instructions: 3)
    _ = driver.join(alice) + driver.beat(alice, credit: 1)
    _ = driver.submit([], JobOutlook(unsubmitted: 10, dependent: 100))
    #expect(driver.machine.status().jobs.waiting == 112)
    #expect(driver.machine.explain(.phase) == .phase(.answering, [.jobs(waiting: 12, leased: 1)]))
    _ = driver.handle(.phaseBegan(.fineTuning))
    #expect(driver.machine.status().jobs.waiting == 0)
    #expect(driver.machine.explain(.phase) == .phase(.fineTuning, [.recipeAtWork]))
  }

  @Test("counts toward the remaining time, at the rate since the last job array ended")
  func remainingTime() throws {
    var driver = Driver(instructions: 2)
    _ = driver.submit([], JobOutlook(unsubmitted: 4, dependent: 5, activeArrays: ["a", "b"]))
    let given = (driver.join(alice) + driver.beat(alice)).assignments(to: alice)
    _ = driver.handle(.tick) + driver.pass(.seconds(2), holding: [alice: given.map(\.job)])
    _ = driver.report(try #require(given.first), "a", from: alice) + driver.handle(.tick)
    // One job has taken two seconds, and ten are left.
    #expect(driver.machine.status().etaSeconds == 20)
    _ = driver.submit([], JobOutlook(activeArrays: ["b"])) + driver.handle(.tick)
    #expect(driver.machine.status().etaSeconds == nil)
  }
}
