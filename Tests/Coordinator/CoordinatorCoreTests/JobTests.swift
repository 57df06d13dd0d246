import ComdMessages
import Glibc
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A job")
struct JobTests {
  @Test("is leased in the turn in which it is sent, with everything its worker needs")
  func leasing() throws {
    var driver = Driver()
    #expect(driver.join(alice).messages(to: alice).count == 1)
    let effects = driver.beat(alice, credit: 1)
    let assignment = try #require(effects.assignments(to: alice).first)
    #expect(assignment.attempt == 1)
    #expect(assignment.address == testAddress(assignment.request))
    #expect(assignment.request.image == digest(0))
    #expect(effects.persisted == [.leased(assignment.job, attempt: 1, to: alice)])
    // Nothing about the job is sent before this turn, whose changes the process commits first.
    #expect(effects.messages(to: alice) == [.assign([assignment])])
  }

  @Test("of a prediction is not stored, and leaves nothing behind whether it succeeds or fails")
  func predictionForgets() throws {
    var driver = Driver(instructions: 2) { $0 = .prediction }
    #expect(!driver.machine.scheduler.board.open.groups.isEmpty)
    var effects = driver.join(alice) + driver.beat(alice, credit: 2)
    let given = effects.assignments(to: alice)
    try #require(given.count == 2)
    effects += driver.report(given[0], "yes", from: alice)
    effects += driver.fail(given[1], on: alice) + driver.beat(alice, credit: 2)
    effects += driver.fail(try #require(effects.assignments(to: alice).last), on: alice)

    #expect(effects.persisted.isEmpty)
    let outcomes = effects.delivered.map(\.outcome)
    try #require(outcomes.count == 2)
    #expect(outcomes[0] == .success(testResult("yes")))
    if case .failure = outcomes[1] {} else { Issue.record("the second job has no failure") }
    let board = driver.machine.scheduler.board
    #expect(board.entries.isEmpty && board.byAddress.isEmpty && board.open.groups.isEmpty)
  }

  @Test("that an endpoint rejects is quarantined at once: its worker has already retried")
  func refusedByServer() throws {
    var driver = Driver(instructions: 1) { $0.servedModels = [teacher] }
    var hello = testHello(alice)
    hello.served = [teacher]
    _ = driver.say(.hello(hello), alice)
    let assignment = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    let refusal = JobReport(assignment, .failure(.requestRefused("too long")))
    let effects = driver.say(.reports([refusal]), alice)
    #expect(effects.persisted.contains(.quarantined(assignment.job)))
  }

  @Test("is not reassigned while its worker lists it in heartbeats")
  func renewed() throws {
    var driver = Driver(instructions: 1)
    _ = driver.join(alice)
    _ = driver.join(bob)
    let job = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first).job
    let effects = driver.pass(.seconds(60), holding: [alice: [job], bob: []])
    #expect(effects.assignments(to: bob).isEmpty)
    #expect(effects.assignments(to: alice).isEmpty)
  }

  @Test("goes to another worker as a new attempt when its lease expires, and no earlier")
  func expired() throws {
    var driver = Driver(instructions: 1)
    _ = driver.join(alice)
    _ = driver.join(bob)
    let first = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    // Alice is alive but never lists the job: the message was lost.
    let early = driver.pass(.milliseconds(11_750), holding: [alice: [], bob: []])
    #expect(early.assignments(to: bob).isEmpty)
    let late = driver.pass(.seconds(2), holding: [alice: [], bob: []])
    let second = try #require(late.assignments(to: bob).first)
    #expect(second.job == first.job)
    #expect(second.attempt == 2)
  }

  @Test("of a lost worker is requeued at once, and returns to it if no other worker took it")
  func lostAndFound() throws {
    var driver = Driver(instructions: 1)
    _ = driver.join(alice)
    let job = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first).job
    #expect(
      driver.pass(.seconds(11)).notes.contains {
        if case .left(alice, .silent) = $0 { true } else { false }
      })
    #expect(driver.beat(alice).messages(to: alice) == [.helloWanted])
    _ = driver.join(alice)
    let effects = driver.beat(alice, holding: [job])
    #expect(effects.persisted.isEmpty)
    #expect(effects.messages(to: alice).isEmpty)
    _ = driver.join(bob)
    #expect(driver.beat(bob).assignments(to: bob).isEmpty)
  }

  @Test("accepts one result; a late duplicate is compared, a resent report only acknowledged")
  func twins() throws {
    var driver = Driver(instructions: 2)
    _ = driver.join(alice)
    _ = driver.join(bob)
    let first = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    let retaken = driver.pass(.seconds(13), holding: [alice: [], bob: []])
    let second = try #require(
      retaken.assignments(to: bob).first { $0.job == first.job && $0.attempt == 2 })
    let accepted = driver.report(second, "yes", from: bob)
    #expect(accepted.persisted.contains(.accepted(success(second, "yes"), from: bob)))
    #expect(accepted.messages(to: bob).contains(.acknowledge([JobAttempt(second.job, attempt: 2)])))
    let repeated = driver.report(second, "yes", from: bob)
    #expect(repeated.messages(to: bob).contains(.acknowledge([JobAttempt(second.job, attempt: 2)])))
    #expect(!repeated.persisted.contains { if case .duplicate = $0 { true } else { false } })
    let twin = driver.report(first, "yes", from: alice)
    #expect(
      twin.messages(to: alice).contains(.acknowledge([JobAttempt(first.job, attempt: 1)])))
    #expect(
      twin.persisted.contains(.duplicate(success(first, "yes"), from: alice, equal: true)))
    let counts = driver.machine.scheduler.board.counts
    #expect(counts.accepted == 1)
    #expect((accepted + repeated + twin).delivered.map(\.id) == [first.job])
    #expect(counts.duplicatesCompared == 1)
    #expect(counts.duplicatesDiffering == 0)
  }

  @Test("whose duplicate result differs is reported")
  func differingTwin() throws {
    var driver = Driver(instructions: 2)
    _ = driver.join(alice)
    _ = driver.join(bob)
    let first = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    let retaken = driver.pass(.seconds(13), holding: [alice: [], bob: []])
    let second = try #require(retaken.assignments(to: bob).first { $0.job == first.job })
    _ = driver.report(second, "yes", from: bob)
    let twin = driver.report(first, "no", from: alice)
    #expect(twin.notes.contains(.duplicateResultMismatch(first.job, from: alice)))
  }

  @Test("that fails on three workers is quarantined, and reaches the recipe without a result")
  func quarantine() throws {
    var driver = Driver(instructions: 1)
    var effects: [Effect] = []
    for worker in [alice, bob, carol] { _ = driver.join(worker) }
    for worker in [alice, bob, carol] {
      let assignment = try #require(driver.beat(worker, credit: 1).assignments(to: worker).first)
      effects = driver.fail(assignment, on: worker)
    }
    #expect(effects.persisted.contains(.quarantined(JobID(1))))
    #expect(effects.delivered == [EndedJob(testJob(1), nil)])
    #expect(
      driver.machine.explain(.job(JobID(1))).description
        == "job 1 (answers: instruction 1): quarantined: it failed on alice, bob, "
        + "carol: the prompt has 9 tokens (max 8)")
  }

  @Test("that fails on the only worker is retried there a limited number of times")
  func boundedFailures() throws {
    var driver = Driver(instructions: 1)
    _ = driver.join(alice)
    var effects = driver.beat(alice, credit: 1)
    for attempt in 1...6 {
      let assignment = try #require(effects.assignments(to: alice).first)
      #expect(assignment.attempt == attempt)
      effects = driver.fail(assignment, on: alice)
    }
    #expect(effects.persisted.contains(.quarantined(JobID(1))))
  }

  @Test("that failed is reserved for a worker on which it has not failed")
  func retriesElsewhere() throws {
    var driver = Driver(instructions: 1)
    _ = driver.join(alice)
    let assignment = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    _ = driver.join(bob)
    #expect(driver.fail(assignment, on: alice).assignments(to: alice).isEmpty)
    #expect(driver.beat(bob, credit: 1).assignments(to: bob).map(\.attempt) == [2])
  }

  @Test("with a cached result ends without a worker")
  func reuse() throws {
    var driver = Driver(instructions: 0) { $0.reuse = true }
    let queries = [testJob(1), testJob(2)].map { AddressQuery(job: $0.id, address: $0.address) }
    #expect(driver.submit([testRequest(1), testRequest(2)]).requests == [.lookUp(queries)])
    _ = driver.join(alice)
    #expect(driver.beat(alice).assignments(to: alice).isEmpty, "handed out before the look-up")
    let effects = driver.handle(
      .lookedUp(
        asked: [JobID(1), JobID(2)],
        found: [KnownResult(job: JobID(1), result: testResult("known"))]))
    #expect(
      effects.persisted.contains {
        if case .reused(JobID(1), _) = $0 { true } else { false }
      })
    #expect(effects.delivered == [EndedJob(testJob(1), .success(testResult("known")))])
    #expect(effects.assignments(to: alice).map(\.job) == [JobID(2)])
  }

  @Test("with the same request as another shares its result and is computed once")
  func following() throws {
    var driver = Driver(instructions: 1)
    var twin = testRequest(1)
    twin.label = JobArray("others", role: .judge)[7]
    _ = driver.submit([twin]) + driver.join(alice)
    #expect(driver.machine.role(of: JobID(2)) == .judge)
    let assignments = driver.beat(alice, credit: 9).assignments(to: alice)
    try #require(assignments.count == 1)
    let effects = driver.report(assignments[0], "a", from: alice)
    #expect(effects.persisted.contains(.reused(JobID(2), address: twin.address)))
    #expect(effects.delivered.map(\.label) == [JobArray.answers[1], twin.label])
    #expect(effects.delivered.allSatisfy { $0.outcome == .success(testResult("a")) })
  }

  @Test("with the same request as a quarantined one is quarantined when it is submitted")
  func followingQuarantined() {
    let stored = RestoredJob(job: testJob(1), givenTo: [], failedOn: [], state: .quarantined)
    var driver = Driver(resuming: RestoredRun(phase: .answering, jobs: [stored]))
    var twin = testRequest(1)
    twin.label.index = 2
    let delivered = driver.submit([twin]).delivered
    #expect(delivered.map(\.label) == [twin.label] && delivered.first?.outcome == nil)
  }

  @Test("that is the first to succeed with its model stores that the model works")
  func modelWorked() {
    var driver = Driver(instructions: 2)
    let given = (driver.join(alice) + driver.beat(alice)).assignments(to: alice)
    let stores = given.map {
      driver.report($0, "a", from: alice).persisted.contains(.modelWorked(teacher))
    }
    #expect(stores == [true, false])
  }

  @Test("is unaffected by a report that does not match it")
  func invalidMessage() throws {
    var driver = Driver(instructions: 1)
    _ = driver.join(alice)
    var assignment = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    assignment.address = digest(77)
    let mismatch = driver.report(assignment, "x", from: alice)
    #expect(mismatch.notes == [.invalidMessage(alice, .addressMismatch(assignment.job))])
    #expect(mismatch.persisted.isEmpty)
    assignment.job = JobID(99)
    let unknown = driver.report(assignment, "x", from: alice)
    #expect(unknown.notes == [.invalidMessage(alice, .unknownJob(JobID(99)))])
  }

  @Test("rejects results from a worker that was not given the attempt, even after it ends")
  func notGiven() throws {
    var driver = Driver(instructions: 2)
    _ = driver.join(alice)
    _ = driver.join(bob)
    let assignment = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    for _ in 0..<2 {
      let forged = driver.report(assignment, "forged", from: bob)
      #expect(forged.notes == [.invalidMessage(bob, .notGiven(assignment.job, attempt: 1))])
      #expect(forged.persisted.isEmpty)
      let own = driver.report(assignment, "own", from: alice)
      #expect(own.notes.isEmpty)
    }
    // Another incarnation of the same worker reports the results in its spool.
    let counts = driver.machine.scheduler.board.counts
    #expect(counts.accepted == 1 && counts.duplicatesCompared == 0)
    let later = WorkerID(name: "alice", incarnation: 2)
    _ = driver.join(later)
    #expect(driver.report(assignment, "own", from: later).notes.isEmpty)
  }

  @Test("keeps the lease of a newer attempt when an older attempt fails")
  func staleFailure() throws {
    var driver = Driver(instructions: 1)
    for worker in [alice, bob, carol] { _ = driver.join(worker) }
    let first = try #require(driver.beat(alice, credit: 1).assignments(to: alice).first)
    let retaken = driver.pass(.seconds(13), holding: [alice: [], bob: []])
    let second = try #require(retaken.assignments(to: bob).first)
    let effects = driver.fail(first, on: alice)
    #expect(effects.assignments(to: alice).isEmpty)
    #expect(driver.beat(carol).assignments(to: carol).isEmpty)
    #expect(
      driver.report(second, "x", from: bob).persisted
        .contains(.accepted(success(second, "x"), from: bob)))
  }
}

@Suite("Placement")
struct PlacementTests {
  @Test("keeps the jobs of an image on one worker")
  func affinity() {
    // Three jobs for each of four images, interleaved in the pool's order.
    var driver = Driver(instructions: 12, images: 4)
    _ = driver.join(alice)
    _ = driver.join(bob)
    var queues = [alice, bob].map { driver.beat($0, credit: 1).assignments(to: $0) }
    var shown: [[Digest?]] = [[], []]
    while queues.contains(where: { !$0.isEmpty }) {
      for (place, worker) in [alice, bob].enumerated() where !queues[place].isEmpty {
        let next = queues[place].removeFirst()
        shown[place].append(next.request.image)
        queues[place] += driver.report(next, "a", from: worker).assignments(to: worker)
      }
    }
    #expect(shown.map(\.count) == [6, 6])
    #expect(Set(shown[0]).isDisjoint(with: shown[1]))
    // The images are processed one after another.
    for images in shown { #expect(zip(images, images.dropFirst()).count { $0 != $1 } == 1) }
  }

  @Test("gives an idle worker all jobs of one image from a busy worker")
  func stealing() throws {
    var driver = Driver(instructions: 8, images: 1) { $0.limits.heldJobsMax = 2 }
    _ = driver.join(alice)
    #expect(driver.beat(alice, credit: 2).assignments(to: alice).count == 2)
    _ = driver.join(bob)
    let stolen = driver.beat(bob, credit: 2).assignments(to: bob)
    #expect(stolen.count == 2)
    #expect(stolen.allSatisfy { $0.request.image == digest(0) })
  }

  @Test("never exceeds the worker's capacity or the configured limit")
  func credits() {
    var driver = Driver(instructions: 50, images: 9) { $0.limits.heldJobsMax = 5 }
    _ = driver.join(alice)
    #expect(driver.beat(alice, credit: 3).assignments(to: alice).count == 3)
    _ = driver.join(bob)
    #expect(driver.beat(bob, credit: 40).assignments(to: bob).count == 5)
    _ = driver.join(carol)
    #expect(driver.beat(carol, credit: 0).assignments(to: carol).isEmpty)
  }

  @Test("spreads the last jobs across workers instead of giving them all to the first")
  func fairness() {
    var driver = Driver(instructions: 4, images: 4)
    _ = driver.join(alice)
    _ = driver.join(bob)
    #expect(driver.beat(alice, credit: 9).assignments(to: alice).count == 2)
    #expect(driver.beat(bob, credit: 9).assignments(to: bob).count == 2)
  }

  /// The cost of handling reports and assigning jobs until `count` jobs are done, in nanoseconds
  /// per job. It uses this thread's CPU time, so other load on the machine does not matter.
  private func nanosecondsPerDecision(jobs count: Int) -> Double {
    var driver = Driver(instructions: count, images: count / 5)
    let workers = (0..<8).map { WorkerID(name: "w\($0)", incarnation: 1) }
    var queues: [[Assignment]] = []
    let start = threadNanoseconds()
    for worker in workers {
      _ = driver.join(worker)
      queues.append(driver.beat(worker, credit: 16).assignments(to: worker))
    }
    var reported = 0
    while reported < count {
      for (place, worker) in workers.enumerated() where !queues[place].isEmpty {
        let assignment = queues[place].removeFirst()
        queues[place] += driver.report(assignment, "a", from: worker).assignments(to: worker)
        reported += 1
      }
    }
    let time = threadNanoseconds() - start
    #expect(driver.machine.summary.ended == count)
    return Double(time) / Double(count)
  }

  @Test("costs about the same per job with 100,000 queued jobs as with 1,000")
  func throughput() {
    // The first run warms up the caches.
    let few = (0..<3).map { _ in nanosecondsPerDecision(jobs: 1_000) }.min() ?? 0
    let many = nanosecondsPerDecision(jobs: 100_000)
    print("a decision takes \(Int(few)) ns at 1,000 jobs, \(Int(many)) ns at 100,000")
    #expect(many < few * 8)
  }
}

/// CPU time of the calling thread so far.
private func threadNanoseconds() -> Int {
  var time = timespec()
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
  return time.tv_sec * 1_000_000_000 + time.tv_nsec
}
