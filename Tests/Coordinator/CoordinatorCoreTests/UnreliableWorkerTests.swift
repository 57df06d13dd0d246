import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A worker that makes others wait")
struct UnreliableWorkerTests {
  private func training(_ records: [String: MemberRecord]) -> TrainingMachine {
    TrainingMachine(
      RestoredTraining(planned: testPlan()),
      records: records, isNew: true, timing: Timing(), at: .zero)
  }

  /// Alice and Bob are ready immediately; Carol only sends a hello.
  /// - Returns: when the first step begins, and the member records at that time.
  private func begin(
    _ records: [String: MemberRecord], leavesEarly: Bool = false
  ) -> (Duration, [String: MemberRecord]) {
    var machine = training(records)
    var effects = Effects()
    var now = Moment.zero
    for worker in [alice, bob, carol] {
      machine.joined(worker, testHello(worker), at: now, &effects)
    }
    for worker in [alice, bob] { machine.heard(Group.progress(0), of: worker, at: now, &effects) }
    while now < Moment(sinceStart: .seconds(60)) {
      _ = machine.advance(at: now, isPaused: false, &effects)
      if case .stepping = machine.mode { break }
      now = now + .milliseconds(250)
      if leavesEarly, now > Moment(sinceStart: .seconds(29)) { machine.left(carol) }
    }
    return (now.sinceStart, machine.records)
  }

  @Test("by only sending a hello does so once, even if it leaves just before the timeout")
  func helloAlone() {
    for leavesEarly in [false, true] {
      let (first, records) = begin([:], leavesEarly: leavesEarly)
      #expect((.seconds(29)...Duration.seconds(30)).contains(first))
      #expect(begin(records).0 == .zero)
    }
  }

  @Test("is waited for again after completing some steps, twice as many each time")
  func amends() {
    var record = MemberRecord()
    for times in 1...3 {
      record.recordDelay()
      for _ in 1..<(1 << times) {
        record.tookPart()
        #expect(!record.isAwaited)
      }
      record.tookPart()
      #expect(record.isAwaited)
    }
  }

  @Test("by never finishing a job does so for two minutes, until an idle worker gets it too")
  func heldForEver() throws {
    var driver = Driver(instructions: 4, images: 1)
    _ = driver.join(alice)
    let held = driver.beat(alice, credit: 4).assignments(to: alice).map(\.job)
    _ = driver.join(bob)
    let early = driver.pass(.seconds(119), holding: [alice: held, bob: []])
    #expect(early.assignments(to: bob).isEmpty)
    let late = driver.pass(.seconds(3), holding: [alice: held, bob: []])
    #expect(!late.assignments(to: bob).isEmpty)
  }
}

@Suite("A worker that lies")
struct LyingWorkerTests {
  private func isDropped(_ effects: [Effect]) -> Bool {
    effects.notes.contains { if case .invalidMessage = $0 { true } else { false } }
  }

  @Test("about its state is ignored: nothing overflows, and other workers' state stays valid")
  func states() throws {
    var group = Group([alice, bob, carol])
    func progress(
      step: Int = 0, generation: UInt64 = 0, elements: Int = Group.elements, shards: Int = 8
    ) -> TrainingStatus {
      .following(
        TrainingProgress(
          rollbackGeneration: generation, elements: elements, step: step, isWhole: true,
          kept: ChunkSet(none: shards)))
    }
    _ = group.ready(alice)
    for lie in [
      progress(step: .max), progress(step: 1), progress(generation: .max), progress(generation: 1),
      progress(shards: 0), progress(shards: 65_536),
    ] {
      #expect(isDropped(group.driver.say(.trainingStatus(group.training, lie), carol)))
    }
    _ = group.driver.say(.trainingStatus(group.training, progress(elements: 9)), carol)
    let effects = group.ready(bob) + group.driver.pass(.seconds(31), holding: [alice: [], bob: []])
    #expect(effects.steps(to: alice).first?.members.map(\.worker) == [alice, bob])
  }

  @Test("about the model's size first is outvoted")
  func size() throws {
    var group = Group([alice, bob, carol])
    _ = group.driver.say(
      .trainingStatus(
        group.training,
        .following(
          TrainingProgress(
            rollbackGeneration: 0, elements: 9, step: 0, isWhole: true, kept: ChunkSet(none: 8)))),
      alice)
    _ = group.ready(bob)
    let effects = group.ready(carol)
    #expect(effects.steps(to: bob).first?.members.map(\.worker) == [bob, carol])
  }

  @Test("about its parameters' layout first is outvoted, and the only one that is named")
  func layout() throws {
    var group = Group([alice, bob, carol], samples: 100)
    var progress = TrainingProgress(
      rollbackGeneration: 0, elements: Group.elements, step: 0, isWhole: true,
      kept: ChunkSet(none: 8))
    progress.layout = 9
    var effects = group.driver.say(.trainingStatus(group.training, .following(progress)), alice)
    effects += group.ready(bob) + group.ready(carol)
    for _ in 0..<2 {
      let plan = try #require(effects.steps(to: bob).last)
      #expect(plan.members.map(\.worker) == [bob, carol])
      effects += group.vote(bob, plan) + group.vote(carol, plan)
    }
    #expect(effects.committed == [0, 1])
    #expect(effects.notes.filter(\.isWarning) == [.otherLayout(group.training, on: alice)])
  }

  @Test("in its warnings cannot fill the log")
  func warnings() {
    var driver = Driver(restored: RestoredRun()) { $0.engine = .torch }
    _ = driver.handle(.phaseBegan(.pretraining))
    _ = driver.join(alice, kernelSet: "torch+k")
    let notes = (0..<200).flatMap { driver.say(.warning("\($0 / 2)"), alice).notes }
    #expect(notes == (0..<30).map { .engineWarning("\($0)", from: alice) })
  }

  @Test("in its votes is excluded, even if it owns the shards; the others stay")
  func votes() throws {
    var group = Group([alice, bob, carol], samples: 100)
    for worker in [alice, bob] { _ = group.ready(worker) }
    var plan = try #require(group.ready(carol).steps(to: bob).first)
    for _ in 0..<8 where plan.members.contains(where: { $0.worker == alice }) {
      var effects = group.vote(alice, plan, check: 9)
      for worker in [bob, carol] { effects += group.vote(worker, plan) }
      effects += group.driver.pass(.seconds(20), holding: [alice: [], bob: [], carol: []])
      plan = effects.steps(to: bob).last ?? effects.steps(to: carol).last ?? plan
    }
    let why = group.driver.machine.explain(.worker("alice")).description
    #expect(why.contains("its sums were wrong"), "\(why)")
    for name in ["bob", "carol"] {
      let why = group.driver.machine.explain(.worker(name)).description
      #expect(!why.contains("its sums were wrong"), "\(why)")
    }
  }

  @Test("with a vote that omits a shard has not voted")
  func incomplete() throws {
    var group = Group([alice, bob])
    _ = group.ready(alice)
    let plan = try #require(group.ready(bob).steps(to: alice).first)
    _ = group.vote(alice, plan)
    let vote = StepVote(
      training: group.training, attempt: plan.attempt, step: 0, loss: 1.5, tokens: 7, sums: [],
      computing: .seconds(1))
    #expect(isDropped(group.driver.say(.vote(vote), bob)))
    #expect(group.vote(bob, plan).committed == [0])
  }

  @Test("about links is itself excluded, and cannot delay the others repeatedly")
  func links() throws {
    var group = Group([alice, bob, carol], samples: 1000)
    for worker in [alice, bob] { _ = group.ready(worker) }
    var plan = try #require(group.ready(carol).steps(to: bob).first)
    var steps = 0
    for round in 0..<40 {
      let unreachable = round % 2 == 0 ? [UnreachablePeer(worker: carol, reason: "no")] : []
      var effects = group.driver.say(.unreachable(group.training, unreachable), alice)
      effects += group.driver.pass(.seconds(2), holding: [alice: [], bob: [], carol: []])
      plan = effects.steps(to: bob).last ?? plan
      #expect(plan.members.map(\.worker).contains(carol))
      for member in plan.members {
        effects += group.vote(member.worker, plan, computing: .milliseconds(100))
      }
      steps += effects.committed.count
      plan = effects.steps(to: bob).last ?? plan
    }
    #expect(steps > 30)
  }

  @Test("about its kernels locks out no other worker, even if it joins first")
  func kernels() {
    var driver = Driver()
    _ = driver.join(alice, kernelSet: "mine")
    _ = driver.join(bob)
    let effects = driver.join(carol)
    #expect(
      effects.messages(to: alice) == [.refused(.kernelSet(ours: "k", yours: "mine"))])
    #expect(!driver.beat(carol).assignments(to: carol).isEmpty)
    let isRefused = driver.join(bob).messages(to: bob).contains {
      if case .refused = $0 { true } else { false }
    }
    #expect(!isRefused)
  }

  @Test("about a failure from two processes counts as one worker: the run continues")
  func failures() {
    var group = Group([alice, bob])
    for incarnation: UInt64 in 5...8 {
      let carol = WorkerID(name: "carol", incarnation: incarnation)
      _ = group.driver.join(carol)
      let failure = JobFailure.imageUnreadable(digest(7), "no")
      let effects = group.driver.say(
        .trainingStatus(group.training, .failed(failure, tries: 1)), carol)
      #expect(!effects.requests.contains { if case .fail = $0 { true } else { false } })
    }
  }
}
