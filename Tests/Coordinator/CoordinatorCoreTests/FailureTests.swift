import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

private let unreadable = JobFailure.imageUnreadable(digest(7), "it ends too early")
private let diskFull = JobFailure.machineFault("no space left on the device")

extension [Effect] {
  /// Why the run aborted.
  var failure: RunFailure? {
    for case .fail(let failure) in requests { return failure }
    return nil
  }
}

extension Group {
  fileprivate mutating func fail(
    _ worker: WorkerID, _ failure: JobFailure, tries: Int
  ) -> [Effect] {
    driver.say(.trainingStatus(training, .failed(failure, tries: tries)), worker)
  }

  /// Advances time while workers report this status.
  fileprivate mutating func pass(
    _ duration: Duration, _ standings: [WorkerID: TrainingStatus]
  ) -> [Effect] {
    var effects: [Effect] = []
    let end = driver.now + duration
    while driver.now < end {
      driver.now = driver.now + .milliseconds(250)
      for worker in standings.keys.sorted() {
        effects += driver.beat(worker, training, standings[worker])
      }
      effects += driver.handle(.tick)
    }
    return effects
  }
}

@Suite("A training run that fails")
struct TrainingFailureTests {
  @Test("aborts the run after a second worker fails, unless the fault is machine-specific")
  func second() throws {
    var group = Group([alice, bob])
    _ = group.ready(alice)
    _ = group.ready(bob)
    let again = group.fail(alice, unreadable, tries: 1)
    #expect(again.failure == nil && again.steps(to: bob).first?.members.map(\.worker) == [bob])
    let status = group.driver.machine.explain(.phase).description
    #expect(status.contains("1 worker cannot compute pretraining: alice: image"), "\(status)")
    let effects = group.fail(bob, unreadable, tries: 1)
    #expect(
      effects.failure
        == .training(
          .pretraining, step: 0,
          [alice, bob].map { WorkerFailure(worker: $0, failure: unreadable) }))
    let said = try #require(effects.failure?.description)
    #expect(said.contains("alice, bob: image") && said.contains("it ends too early"))
    // There are no further effects: the process stops.
    #expect(group.driver.handle(.tick).isEmpty && group.ready(alice).isEmpty)
  }

  @Test("is retried once on the only worker; a repeated failure report counts once")
  func alone() {
    var group = Group([alice])
    _ = group.ready(alice)
    _ = group.fail(alice, unreadable, tries: 1)
    let waiting = group.pass(.seconds(20), [alice: .failed(unreadable, tries: 1)])
    #expect(waiting.failure == nil)
    #expect(
      waiting.messages(to: alice).contains {
        if case .prepareTraining = $0 { true } else { false }
      })
    #expect(group.fail(alice, unreadable, tries: 2).failure != nil)
  }

  @Test("continues without a worker that has a local fault, and aborts if all have one")
  func machines() throws {
    var group = Group([alice, bob], samples: 100)
    _ = group.ready(alice)
    _ = group.ready(bob)
    var plan = try #require(group.fail(alice, diskFull, tries: 1).steps(to: bob).first)
    for tries in 2...5 {
      #expect(group.fail(alice, diskFull, tries: tries).failure == nil)
      plan = try #require(group.vote(bob, plan).steps(to: bob).first)
      #expect(plan.members.map(\.worker) == [bob])
    }
    #expect(group.fail(bob, diskFull, tries: 1).failure == nil)
    #expect(group.fail(bob, diskFull, tries: 2).failure != nil)
  }

  @Test("waits for a lost worker as long as it would for the newest state")
  func away() {
    var group = Group([alice, bob])
    _ = group.ready(alice)
    _ = group.ready(bob)
    _ = group.driver.handle(.disconnected(bob))
    _ = group.pass(.seconds(1), [alice: Group.progress(0)])
    _ = group.fail(alice, diskFull, tries: 1)
    #expect(group.fail(alice, diskFull, tries: 2).failure == nil)
    let failed = TrainingStatus.failed(diskFull, tries: 2)
    #expect(group.pass(.seconds(29), [alice: failed]).failure == nil)
    #expect(group.pass(.seconds(2), [alice: failed]).failure != nil)
  }

  @Test("keeps its failure count when steps are recomputed after a rollback")
  func stepsAgain() throws {
    var group = Group([alice], samples: 100)
    var plan = try #require(group.ready(alice).steps(to: alice).first)
    plan = try #require(group.vote(alice, plan).steps(to: alice).first)
    _ = group.fail(alice, unreadable, tries: 1)
    // Alice is lost with her state and restarts from step 0.
    _ = group.driver.handle(.disconnected(alice))
    _ = group.pass(.seconds(1), [:])
    let again = WorkerID(name: alice.name, incarnation: alice.incarnation + 1)
    _ = group.driver.join(again)
    var (rollbackGeneration, first) = (UInt64(0), StepPlan?.none)
    for _ in 0..<400 where first == nil {
      let trainingStatus = Group.progress(0, rollbackGeneration: rollbackGeneration)
      let effects = group.pass(.milliseconds(250), [again: trainingStatus])
      for case .prepareTraining(let plan) in effects.messages(to: again) {
        rollbackGeneration = plan.rollbackGeneration
      }
      first = effects.steps(to: again).last { $0.step == 0 }
    }
    #expect(group.vote(again, try #require(first)).committed == [0])
    #expect(group.fail(again, unreadable, tries: 1).failure != nil)
  }

  @Test("is retried after the coordinator restarts")
  func restarted() {
    var group = Group([alice])
    #expect(group.fail(alice, unreadable, tries: 7).failure == nil)
    #expect(group.fail(alice, unreadable, tries: 8).failure != nil)
  }

  @Test(
    "aborts the run when the loss or the gradient is not finite, and keeps the weights",
    arguments: [(Double.nan, 1.0), (1.0, .infinity), (.infinity, .nan)])
  func notFinite(loss: Double, squares: Double) throws {
    var group = Group([alice, bob], replicaCount: 1)
    _ = group.ready(alice)
    var effects = group.ready(bob)
    // Other workers recompute the step before the run aborts.
    for _ in 0..<9 where effects.failure == nil {
      effects += [alice, bob].flatMap { group.ready($0) }
      let plan = try #require([alice, bob].compactMap { effects.steps(to: $0).first }.first)
      effects = [alice, bob].flatMap { worker in
        // A single shard is enough.
        group.vote(worker, plan, loss: loss) {
          ShardSum(shard: $0, sumOfSquares: $0 == 3 ? squares : 1, check: 1)
        }
      }
    }
    guard case .notFinite(.pretraining, step: 0, _) = effects.failure else {
      Issue.record("\(effects)")
      return
    }
    #expect(effects.committed.isEmpty && effects.commits(to: alice).isEmpty)
  }
}

@Suite("Jobs that fail")
struct JobFailureTests {
  private func report(
    _ driver: inout Driver, _ assignments: [Assignment], _ failure: JobFailure, _ worker: WorkerID
  ) -> [Effect] {
    driver.say(
      .reports(
        assignments.map {
          JobReport(
            job: $0.job, attempt: $0.attempt, address: $0.address, outcome: .failure(failure))
        }), worker)
  }

  @Test("due to an unusable model abort the run after two workers; none is quarantined")
  func model() throws {
    let damaged = JobFailure.modelUnusable(teacher, "a shard is missing")
    var driver = Driver(instructions: 100)
    _ = driver.join(alice)
    _ = driver.join(bob)
    let first = driver.beat(alice, credit: 8).assignments(to: alice)
    let second = driver.beat(bob, credit: 8).assignments(to: bob)
    var effects = report(&driver, first, damaged, alice)
    #expect(effects.failure == nil && effects.assignments(to: alice).isEmpty)
    effects += report(&driver, second, damaged, bob)
    #expect(
      effects.failure
        == .model(
          teacher, .answering,
          [alice, bob].map { WorkerFailure(worker: $0, failure: damaged) }))
    #expect(!effects.persisted.contains { if case .quarantined = $0 { true } else { false } })
  }

  @Test(
    "on the only worker that can compute them are retried once after a delay, then the run aborts",
    arguments: [false, true])
  func alone(hasEndpoint: Bool) {
    let damaged = JobFailure.modelUnusable(teacher, "a shard is missing")
    var endpoint = testHello(bob)
    endpoint.served = hasEndpoint ? [digest(9)] : []
    var driver = Driver(instructions: 100) { $0.servedModels = endpoint.served }
    _ = driver.join(alice)
    let first = driver.beat(alice, credit: 8).assignments(to: alice)
    #expect(report(&driver, first, damaged, alice).failure == nil)
    let why = driver.machine.explain(.worker("alice")).description
    #expect(why.contains("its last ones failed"), "\(why)")
    #expect(driver.pass(.seconds(4), holding: [alice: []]).assignments(to: alice).isEmpty)
    let second = driver.pass(.seconds(3), holding: [alice: []]).assignments(to: alice)
    #expect(!second.isEmpty)
    if hasEndpoint { _ = driver.say(.hello(endpoint), bob) }
    #expect(report(&driver, second, damaged, alice).failure != nil)
  }

  @Test("on a worker that is out of memory go to other workers; none is quarantined")
  func memory() throws {
    var driver = Driver(instructions: 40)
    _ = driver.join(alice)
    _ = driver.join(bob)
    var failed = 0
    var effects = driver.beat(alice, credit: 4) + driver.beat(bob, credit: 4)
    var all = effects
    for _ in 0..<400 {
      let (hers, his) = (effects.assignments(to: alice), effects.assignments(to: bob))
      effects = []
      if !hers.isEmpty {
        failed += hers.count
        effects += report(&driver, hers, .outOfMemory("20 GiB are needed"), alice)
      }
      for job in his { effects += driver.report(job, "a", from: bob) }
      effects += driver.pass(.milliseconds(250))
      effects += driver.beat(alice, credit: 4) + driver.beat(bob, credit: 4)
      all += effects
    }
    #expect(failed > 0 && failed < 30)
    #expect(all.failure == nil)
    #expect(!all.persisted.contains { if case .quarantined = $0 { true } else { false } })
    #expect(all.delivered.count == 40)
  }

  /// Fails every attempt at the jobs that the driver has, and returns why the run has aborted.
  private func failAll(_ driver: inout Driver) -> RunFailure? {
    var queue = (driver.join(alice) + driver.beat(alice, credit: 4)).assignments(to: alice)
    while !queue.isEmpty {
      let effects = driver.fail(queue.removeFirst(), on: alice)
      if let failure = effects.failure { return failure }
      queue += effects.assignments(to: alice)
    }
    return nil
  }

  @Test(
    "by their own fault are quarantined up to a limit; beyond it the run aborts and lists them")
  func tooMany() throws {
    var driver = Driver(instructions: 400, images: 1) { $0.toleratedFailureShare = 0.03 }
    let failure = try #require(failAll(&driver))
    var summary = driver.machine.summary
    #expect(failure == .tooManyQuarantined(summary, jobs: 400, allowed: 12))
    #expect(summary.phase == .answering && summary.quarantined == 13 && summary.ended == 13)
    #expect(summary.firstQuarantined.map(\.label) == (1...10).map { JobArray.answers[$0] })
    summary.firstQuarantined[0].record = "r"
    #expect(
      summary.firstQuarantined[0].description
        == "job 1 (record r): it failed 6 times: the prompt has 9 tokens (max 8)")
    #expect(failure.description.hasSuffix("\n  and 3 more"))
  }

  @Test(
    "count against all jobs that the recipe expects, unless it tolerates any number",
    arguments: [
      (JobOutlook(), true), (JobOutlook(unsubmitted: 1_979), true),
      (JobOutlook(unsubmitted: 1_980), false), (JobOutlook(dependent: 1_980), false),
      (JobOutlook(toleratesFailures: true), false),
    ])
  func outlook(outlook: JobOutlook, aborts: Bool) {
    var driver = Driver(instructions: 20)
    _ = driver.submit([], outlook)
    #expect((failAll(&driver) != nil) == aborts)
  }

  @Test("are always tolerated up to ten, and are counted anew in each phase")
  func few() {
    var driver = Driver(instructions: 10)
    #expect(failAll(&driver) == nil && driver.machine.summary.quarantined == 10)
    _ = driver.handle(.phaseBegan(RunPhase("next")))
    let more = driver.submit((11...20).map { testRequest($0) })
    #expect(more.failure == nil && driver.machine.summary.quarantined == 0)
    #expect(failAll(&driver) == nil && driver.machine.summary.quarantined == 10)
  }

  @Test("abort a restarted run only once the recipe has said how many jobs are to come")
  func restarted() {
    let jobs = (1...20).map {
      RestoredJob(job: testJob($0), givenTo: ["alice"], failedOn: ["alice"], state: .quarantined)
    }
    var driver = Driver(restored: RestoredRun(phase: .answering, jobs: jobs, jobsDone: 980))
    #expect((driver.handle(.phaseBegan(.answering)) + driver.pass(.seconds(1))).failure == nil)
    #expect(driver.submit([], JobOutlook(unsubmitted: 1_000)).failure == nil)
    let failure = driver.submit([], JobOutlook(unsubmitted: 999)).failure
    #expect(failure == .tooManyQuarantined(driver.machine.summary, jobs: 1_999, allowed: 19))
  }

  @Test(
    "do not show that a model is unusable if it has worked before a restart",
    arguments: [false, true])
  func workedBefore(hasWorked: Bool) {
    var driver = Driver(
      resuming: RestoredRun(phase: .answering, workingModels: hasWorked ? [teacher] : []))
    _ = driver.submit((1...100).map { testRequest($0) })
    var effects: [Effect] = []
    for worker in [alice, bob] {
      let given = (driver.join(worker) + driver.beat(worker)).assignments(to: worker)
      effects += report(&driver, given, .modelUnusable(teacher, "a shard is missing"), worker)
    }
    #expect((effects.failure == nil) == hasWorked)
  }
}
