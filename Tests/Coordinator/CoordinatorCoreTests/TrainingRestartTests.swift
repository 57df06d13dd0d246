import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("Training after a restart")
struct TrainingRestartTests {
  /// - Parameter present: the members at the time the coordinator stopped.
  private func driver(
    committed: Int, checkpoint: TrainingCheckpoint?, present: [WorkerID] = [alice, bob]
  ) -> Driver {
    var plan = testPlan()
    plan.checkpoint = checkpoint
    let training = RestoredTraining(
      plan: plan, attempt: 12, stepsCommitted: committed,
      lastTotals: StepTotals(loss: 1, tokens: 2, sumOfSquares: 3, attempt: 12), export: nil)
    return Driver(
      resuming: RestoredRun(
        phase: .pretraining, trainings: [training], present: present.map(\.name)))
  }

  private func pass(
    _ driver: inout Driver, _ duration: Duration, _ standings: [WorkerID: TrainingStatus?]
  ) -> [Effect] {
    var effects: [Effect] = []
    let end = driver.now + duration
    while driver.now < end {
      driver.now = driver.now + .milliseconds(250)
      for worker in standings.keys.sorted() {
        effects += driver.beat(worker, .pretraining, standings[worker] ?? nil)
      }
      effects += driver.handle(.tick)
    }
    return effects
  }

  /// Alice has the newest state of some shards, and Bob the sums of the others.
  private func proceed(withSumsOf attempt: UInt64) -> [Effect] {
    var driver = driver(committed: 5, checkpoint: nil)
    _ = driver.join(alice)
    _ = driver.join(bob)
    return pass(
      &driver, .seconds(4),
      [
        alice: Group.progress(5, kept: Array(0..<4)),
        bob: Group.progress(4, kept: Array(0..<8), summed: Array(3..<8), attempt: attempt),
      ])
  }

  @Test("resumes with the workers that hold the committed state between them, or its sums")
  func continues() throws {
    let effects = proceed(withSumsOf: 12)
    let plan = try #require(effects.steps(to: alice).first)
    #expect(plan.members.map(\.worker) == [alice, bob] && plan.step == 5 && plan.attempt == 13)
    #expect(plan.before == StepTotals(loss: 1, tokens: 2, sumOfSquares: 3, attempt: 12))
    #expect(plan.kept(by: alice) == Array(0..<4) && plan.kept(by: bob) == Array(3..<8))
    #expect(effects.steps(to: bob).first == plan)
  }

  @Test("does not resume from the sums of an aborted attempt: they may be wrong")
  func voidSums() {
    #expect(proceed(withSumsOf: 11).steps(to: alice).isEmpty)
  }

  @Test("rolls back to the stored state if part of the newest state stays unavailable")
  func stepsBack() throws {
    let checkpoint = TrainingCheckpoint(step: 3, state: digest(6))
    var driver = driver(committed: 5, checkpoint: checkpoint)
    _ = driver.join(alice)
    // Alice has all weights, but not all moments.
    let holding = Group.progress(5, kept: Array(0..<7))
    let early = pass(&driver, .seconds(25), [alice: holding])
    #expect(early.steps(to: alice).isEmpty)
    let late = pass(&driver, .seconds(15), [alice: holding])
    #expect(late.notes.contains(.steppedBack(.pretraining, from: 5, to: 3)))
    let told = late.messages(to: alice).compactMap { message in
      if case .prepareTraining(let plan) = message { plan } else { nil }
    }
    let begun = try #require(told.first)
    #expect(begun.checkpoint == checkpoint && begun.rollbackGeneration == 13)
    let again = pass(&driver, .seconds(1), [alice: Group.progress(3, rollbackGeneration: 13)])
    let plan = try #require(again.steps(to: alice).first)
    #expect(plan.step == 3 && plan.base == .checkpoint(checkpoint))
  }

  private func isBack(_ effects: [Effect]) -> Bool {
    effects.notes.contains(.steppedBack(.pretraining, from: 5, to: 3))
  }

  @Test("rolls back immediately if the processes with the newest state are known to be gone")
  func endedProcesses() {
    let checkpoint = TrainingCheckpoint(step: 3, state: digest(6))
    let holding = Group.progress(5, kept: Array(0..<7))
    var driver = driver(committed: 5, checkpoint: checkpoint)
    _ = driver.join(alice)
    #expect(!isBack(pass(&driver, .seconds(10), [alice: holding])))
    // A new incarnation of the worker, so the awaited process is gone.
    let again = WorkerID(name: bob.name, incarnation: 2)
    _ = driver.join(again)
    #expect(!isBack(pass(&driver, .seconds(2), [alice: holding])))
    #expect(isBack(pass(&driver, .seconds(1), [alice: holding, again: .preparing])))
  }

  @Test("with part of the state missing waits for workers that have not reported theirs")
  func allThere() {
    let checkpoint = TrainingCheckpoint(step: 3, state: digest(6))
    var driver = driver(committed: 5, checkpoint: checkpoint, present: [alice])
    _ = driver.join(alice)
    #expect(!isBack(pass(&driver, .seconds(6), [alice: nil])))
    #expect(isBack(pass(&driver, .seconds(1), [alice: Group.progress(5, kept: [1])])))
  }

  @Test("waits for a worker that is lost during training, but not for one that left cleanly")
  func lostWhileTraining() {
    let checkpoint = TrainingCheckpoint(step: 3, state: digest(6))
    for isLost in [true, false] {
      var driver = driver(committed: 5, checkpoint: checkpoint, present: [alice])
      _ = driver.join(alice)
      _ = driver.join(bob)
      let holding = Group.progress(5, kept: Array(0..<7))
      _ = pass(&driver, .seconds(2), [alice: holding, bob: nil])
      let parting = isLost ? [] : driver.say(.goodbye, bob)
      #expect(isBack(parting + pass(&driver, .seconds(8), [alice: holding])) == !isLost)
    }
  }
}

@Suite("The quorum")
struct QuorumTests {
  private func decide(
    _ quorum: Quorum, position: Int, mayWait: Bool = false, mayStepBack: Bool = false
  ) -> QuorumDecision {
    decideQuorum(
      quorum, position: position, best: 0, isPaused: false, isReconnecting: false,
      mayWaitForOthers: mayWait, mayStepBack: mayStepBack)
  }

  private func quorum(_ whole: [WorkerID], preparing: [WorkerID] = []) -> Quorum {
    var quorum = Quorum()
    quorum.there = whole + preparing
    (quorum.members, quorum.whole, quorum.preparing) = (whole, whole, preparing)
    quorum.isCovered = !whole.isEmpty
    return quorum
  }

  @Test("returns the members, or the reason why the step cannot begin")
  func reasons() {
    #expect(decide(quorum([alice, bob]), position: 4) == .go([alice, bob]))
    #expect(decide(Quorum(), position: 0) == .wait(.noWorkers))
    #expect(
      decide(quorum([], preparing: [alice]), position: 0)
        == .wait(.nobodyReady(preparing: [alice])))
    #expect(
      decide(quorum([alice], preparing: [bob]), position: 0, mayWait: true)
        == .wait(.gathering(missing: [bob])))
    var part = quorum([alice])
    part.isCovered = false
    #expect(decide(part, position: 2) == .wait(.stateMissing(committed: 2, best: 0)))
    #expect(decide(part, position: 2, mayStepBack: true) == .rollBack)
  }

  @Test("estimates the step timeout from earlier steps, and extends it after each timeout")
  func patience() {
    var patience = StepTimeoutEstimator(first: .seconds(100), least: .seconds(1))
    #expect(patience.limit(ranksMax: 4, timeouts: 0) == .seconds(100))
    patience.took(.seconds(8), ranksMax: 4)
    #expect(patience.limit(ranksMax: 4, timeouts: 0) == .seconds(80))
    for _ in 0..<4 { patience.took(.seconds(8), ranksMax: 4) }
    #expect(patience.limit(ranksMax: 4, timeouts: 0) == .seconds(16))
    #expect(patience.limit(ranksMax: 8, timeouts: 1) == .seconds(64))
    #expect(patience.expected(ranksMax: 2) == .seconds(4))
  }

  @Test("forecasts from the new pace four steps after it has changed, but not from one slow step")
  func pace() {
    var patience = StepTimeoutEstimator(first: .seconds(100), least: .seconds(1))
    for seconds in Array(repeating: 120, count: 40) + [40, 40, 40, 40, 500] {
      patience.took(.seconds(seconds), ranksMax: 1)
    }
    #expect(patience.expected(ranksMax: 1) == .seconds(40))
  }
}
