import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A restarted coordinator")
struct RestartTests {
  private func restored(_ state: RestoredJob.State) -> RestoredRun {
    RestoredRun(
      phase: .answering,
      jobs: [
        RestoredJob(job: testJob(1), givenTo: ["carol", "alice"], failedOn: [], state: state)
      ],
      jobsDone: 4, jobsCreated: 7)
  }

  @Test("resends a worker its leased jobs as the same attempt, and does not reassign them")
  func lease() {
    var driver = Driver(resuming: restored(.leased(to: alice)))
    _ = driver.join(bob)
    #expect(driver.beat(bob).assignments(to: bob).isEmpty)
    #expect(driver.join(alice).assignments(to: alice).map(\.attempt) == [2])
    #expect(driver.beat(alice, holding: [JobID(1)]).messages(to: alice).isEmpty)
  }

  @Test("leaves a job with the worker that awaits the endpoint's reply, and pays only once")
  func served() {
    var driver = Driver(resuming: restored(.leased(to: alice))) { $0.servedModels = [teacher] }
    var hello = testHello(alice)
    hello.served = [teacher]
    #expect(driver.say(.hello(hello), alice).assignments(to: alice).isEmpty)
    #expect(driver.beat(alice, holding: [JobID(1)]).messages(to: alice).isEmpty)
  }

  @Test("acknowledges no result and cancels no job until it has restored its jobs")
  func early() throws {
    var driver = Driver(restored: restored(.leased(to: alice)))
    _ = driver.join(alice)
    let report = JobReport(
      job: JobID(1), attempt: 2, address: digest(1), outcome: .failure(.outOfMemory("")))
    let heartbeat = Heartbeat(
      sequence: 1, holding: [JobID(1)], credit: 1, busyMilliseconds: 0, training: nil,
      trainingStatus: nil)
    for message in [WorkerMessage.reports([report]), .heartbeat(heartbeat)] {
      #expect(driver.say(message, alice).messages(to: alice) == [])
    }
    #expect(driver.machine.explain(.phase) == .phase(.answering, [.inputNotRead]))
    #expect(driver.handle(.phaseBegan(.answering)).assignments(to: alice).map(\.attempt) == [2])
  }

  @Test("ends a lease when its worker does not return")
  func expired() {
    var driver = Driver(resuming: restored(.leased(to: alice)))
    _ = driver.join(bob)
    let effects = driver.pass(.seconds(13), holding: [bob: []])
    #expect(effects.assignments(to: bob).map(\.attempt) == [3])
  }

  @Test("asks unknown senders for a new hello")
  func unknown() {
    var driver = Driver(resuming: restored(.open))
    #expect(driver.beat(alice).messages(to: alice) == [.helloWanted])
  }

  @Test("continues the stored phase without storing it again, and counts its earlier results")
  func continues() throws {
    var driver = Driver(restored: restored(.open))
    #expect(driver.handle(.phaseBegan(.answering)) == [.note(.phase(.answering))])
    let jobs = driver.machine.status().jobs
    #expect(jobs.waiting == 1 && jobs.done == 4)
    let given = try #require((driver.join(bob) + driver.beat(bob)).assignments(to: bob).first)
    let delivered = driver.report(given, "a", from: bob).delivered
    #expect(delivered == [EndedJob(testJob(1), .success(testResult("a")))])
  }

  @Test("uses no job number again")
  func numbers() {
    var driver = Driver(resuming: restored(.open))
    #expect(driver.submit([testRequest(2)]).createdJobs.map(\.id) == [JobID(8)])
  }

  @Test("does not deliver a quarantined job again, but counts it")
  func quarantined() {
    var driver = Driver(restored: restored(.quarantined))
    #expect(driver.handle(.phaseBegan(.answering)).requests.isEmpty)
    let summary = driver.machine.summary
    #expect(summary.ended == 5 && summary.firstQuarantined.map(\.label) == [testJob(1).label])
  }

  @Test("looks up the jobs that no worker has been given")
  func lookUp() {
    var run = restored(.open)
    run.jobs.append(RestoredJob(job: testJob(2), givenTo: [], failedOn: [], state: .open))
    var driver = Driver(restored: run) { $0.reuse = true }
    let query = AddressQuery(job: JobID(2), address: testJob(2).address)
    #expect(driver.handle(.phaseBegan(.answering)).requests == [.lookUp([query])])
  }

  @Test(
    "discards the unfinished jobs if the recipe enters another phase or does not keep them",
    arguments: [(RunPhase.fineTuning, true), (.answering, false)])
  func discards(phase: RunPhase, keepsJobs: Bool) {
    var run = restored(.leased(to: alice))
    run.jobs.append(RestoredJob(job: testJob(2), givenTo: [], failedOn: [], state: .quarantined))
    var driver = Driver(restored: run)
    let effects = driver.handle(.phaseBegan(phase, keepsJobs: keepsJobs))
    #expect(effects.persisted == [.discarded(JobID(1)), .phase(phase, firstJob: JobID(8))])
    #expect(driver.machine.summary.ended == 0 && driver.machine.summary.quarantined == 0)
    #expect(driver.join(alice).assignments(to: alice).isEmpty)
    #expect(driver.beat(alice, holding: [JobID(1)]).messages(to: alice) == [.cancel([JobID(1)])])
  }

  @Test("releases its workers again if the run had finished")
  func finished() {
    var driver = Driver(restored: RestoredRun(phase: .finished))
    _ = driver.join(alice)
    let effects = driver.handle(.phaseBegan(.finished))
    #expect(effects.messages(to: alice) == [.drain(isRunOver: true)] && effects.persisted.isEmpty)
  }
}
