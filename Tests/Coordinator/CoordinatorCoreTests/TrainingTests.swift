import TestSupport
import Testing

@testable import ComdCoordinatorCore
@testable import ComdMessages

/// The shards that get their missing replicas, plus a few that balance the load.
private func shardsMovedMax(_ plan: StepPlan) -> Int {
  ShardPlacement.repairsMax(shards: plan.shards.count)
    + ShardPlacement.movesMax(shards: plan.shards.count)
}

@Suite("A training step")
struct TrainingTests {
  @Test("opens when all connected workers are ready, with ranks and shards for each")
  func opens() throws {
    var group = Group([alice, bob, carol])
    #expect(group.ready(alice).steps(to: alice).isEmpty)
    _ = group.ready(bob)
    let effects = group.ready(carol)
    let plan = try #require(effects.steps(to: alice).first)
    #expect(effects.steps(to: bob) == [plan])
    #expect(plan.members.map(\.worker) == [alice, bob, carol])
    #expect(plan.shards.count == 8 && plan.base == .beginning && plan.before == nil)
    // Each shard has an owner and a backup, spread as evenly as possible.
    #expect(plan.shards.allSatisfy { Set($0.replicas).count == 2 && $0.joining == nil })
    for worker in [alice, bob, carol] {
      #expect((5...6).contains(plan.kept(by: worker).count))
    }
    #expect(effects.persisted == [.attemptOpened(group.training, attempt: 1)])
  }

  @Test("has as many replicas of each shard as the plan specifies", arguments: [(1, 1), (0, 3)])
  func replicaCount(asked: Int, replicas: Int) throws {
    var group = Group([alice, bob, carol], replicaCount: asked)
    for worker in [alice, bob] { _ = group.ready(worker) }
    let plan = try #require(group.ready(carol).steps(to: alice).first)
    #expect(plan.shards.allSatisfy { $0.replicas.count == replicas })
  }

  @Test("waits only a limited time for a worker that is still fetching files")
  func gathering() {
    var group = Group([alice, bob])
    _ = group.ready(alice)
    var effects: [Effect] = []
    for _ in 0..<124 {
      group.driver.now = group.driver.now + .milliseconds(250)
      effects += group.driver.beat(alice, .pretraining, Group.progress(0))
      effects += group.driver.beat(bob, .pretraining, .preparing)
      effects += group.driver.handle(.tick)
    }
    #expect(effects.steps(to: alice).first?.members.map(\.worker) == [alice])
  }

  @Test("is committed and announced in one turn when all replicas agree; the next one opens")
  func commits() throws {
    var group = Group([alice, bob])
    _ = group.ready(alice)
    let plan = try #require(group.ready(bob).steps(to: alice).first)
    #expect(group.vote(alice, plan).isEmpty)
    #expect(
      "\(group.driver.machine.explain(.phase))"
        == "pretraining: step 0, attempt 1; waiting for the vote of bob (timeout 300.0 s)")
    let effects = group.vote(bob, plan)
    let totals = StepTotals(loss: 1.5, tokens: 7, sumOfSquares: 16, attempt: 1)
    #expect(
      effects.persisted == [
        .stepCommitted(group.training, step: 0, totals),
        .attemptOpened(group.training, attempt: 2),
      ])
    #expect(effects.commits(to: alice) == [0])
    #expect(effects.commits(to: bob) == [0])
    let next = try #require(effects.steps(to: bob).first)
    #expect(next.step == 1 && next.before == totals && next.base == nil)
    #expect(next.kept(by: bob) == plan.kept(by: bob))
    // A repeated announcement is not a new commit: every commit is sent in the turn that stores it.
    #expect(group.vote(bob, plan).commits(to: bob).isEmpty)
  }

  @Test("is reopened as a new attempt, without the lost member, whose vote is void")
  func memberLost() throws {
    var group = Group([alice, bob])
    _ = group.ready(alice)
    let plan = try #require(group.ready(bob).steps(to: alice).first)
    _ = group.vote(alice, plan)
    let effects = group.driver.say(.goodbye, bob)
    let again = try #require(effects.steps(to: alice).first)
    #expect(again.step == 0 && again.attempt == 2 && again.rankOwners == [0, 0, 0, 0])
    #expect(group.vote(alice, plan).persisted.isEmpty)
    #expect(group.vote(alice, again).committed == [0])
    #expect(
      effects.notes.contains {
        if case .membersChanged(_, 0, 1, _, [], let gone) = $0 {
          gone == [GoneMember(worker: bob, reason: .left)]
        } else {
          false
        }
      })
  }

  @Test("keeps the members' ranks when it is retried; the next step reassigns them")
  func ranksAgain() throws {
    var group = Group([alice, bob, carol], samples: 100)
    _ = group.ready(alice)
    _ = group.ready(bob)
    let plan = try #require(group.ready(carol).steps(to: alice).first)
    #expect(plan.rankOwners == [0, 1, 2, 2])
    let again = try #require(group.driver.say(.goodbye, carol).steps(to: alice).first)
    #expect(again.step == 0 && again.rankOwners == [0, 1, 0, 1])
    #expect(try group.step(again).rankOwners == [0, 0, 1, 1])
  }

  @Test("survives the loss of any one member, whose shards are then replicated again")
  func keeperLost() throws {
    var group = Group([alice, bob, carol], samples: 100)
    for worker in [alice, bob] { _ = group.ready(worker) }
    var plan = try #require(group.ready(carol).steps(to: alice).first)
    plan = try group.step(plan)
    let effects = group.driver.say(.goodbye, bob)
    var again = try #require(effects.steps(to: alice).first)
    #expect(again.step == 1 && again.base == nil)
    #expect(again.shards.allSatisfy { !$0.replicas.isEmpty })
    // A few shards per step, until all have two replicas again.
    for _ in 0..<6 where again.shards.contains(where: { $0.replicas.count < 2 }) {
      let moved = again.shards.count { $0.joining != nil }
      let most = shardsMovedMax(again)
      #expect((1...most).contains(moved))
      again = try group.step(again, acquires: true)
    }
    #expect(again.shards.allSatisfy { $0.replicas.count == 2 })
  }

  @Test("whose sums differ is rerun, then rerun without the member that contradicts the owner")
  func disagreement() throws {
    var group = Group([alice, bob, carol], replicaCount: 0)
    for worker in [alice, bob] { _ = group.ready(worker) }
    var plan = try #require(group.ready(carol).steps(to: alice).first)
    // Carol owns none of the first shards, so she is the one who contradicts the owner.
    for attempt in 0..<2 {
      _ = group.vote(alice, plan)
      _ = group.vote(bob, plan)
      let effects = group.vote(carol, plan) {
        ShardSum(shard: $0, sumOfSquares: 2, check: $0 == 0 ? 9 : 1)
      }
      #expect(effects.committed.isEmpty)
      #expect(effects.notes.contains(.sumsDiffer(group.training, step: 0, on: [carol])))
      plan = try #require(effects.steps(to: bob).first)
      #expect(plan.members.count == (attempt == 0 ? 3 : 2))
    }
    #expect(plan.members.map(\.worker) == [alice, bob])
  }

  @Test("admits a late joiner without pausing: it first receives the weights, then computes")
  func joining() throws {
    var group = Group([alice], samples: 100)
    var plan = try #require(group.ready(alice).steps(to: alice).first)
    let told = group.driver.join(bob).messages(to: bob).compactMap { message -> TrainingPlan? in
      if case .prepareTraining(let plan) = message { plan } else { nil }
    }
    #expect(told.count == 1 && told.allSatisfy { $0.checkpoint == nil })
    _ = group.ready(bob)
    // He had all weights at step 0, which is over.
    plan = try #require(group.vote(alice, plan).steps(to: bob).first)
    #expect(plan.step == 1 && plan.members.map(\.worker) == [alice, bob])
    #expect(!plan.rankOwners.contains(1) && plan.kept(by: bob).isEmpty)
    // Like every member, he receives all updated weights with the commit.
    plan = try #require(group.vote(alice, plan).steps(to: bob).first)
    #expect(plan.step == 2 && plan.rankOwners.contains(1))
    #expect((1...shardsMovedMax(plan)).contains(plan.acquired(by: bob).count))
  }

  @Test("in bf16 admits a late joiner once it reports the weights: commits send only updates")
  func joiningChanges() throws {
    var group = Group([alice], samples: 100, gradientFormat: .bf16)
    var plan = try #require(group.ready(alice).steps(to: alice).first)
    _ = group.driver.join(bob)
    _ = group.ready(bob)
    for step in 1...3 {
      plan = try #require(group.vote(alice, plan).steps(to: bob).first)
      #expect(plan.step == step && !plan.rankOwners.contains(1))
      #expect(plan.members.map(\.worker) == [alice, bob] && plan.acquired(by: bob).isEmpty)
    }
    _ = group.ready(bob, 3)
    plan = try #require(group.vote(alice, plan).steps(to: bob).first)
    #expect(plan.step == 4 && plan.rankOwners.contains(1) && !plan.acquired(by: bob).isEmpty)
  }

  @Test("releases a drained member once others have its shards, and repeats no work")
  func draining() throws {
    var group = Group([alice, bob, carol], samples: 200)
    for worker in [alice, bob] { _ = group.ready(worker) }
    var plan = try #require(group.ready(carol).steps(to: alice).first)
    plan = try group.step(plan)
    #expect(
      !group.driver.handle(.command(.drain(worker: carol.name))).contains(
        .send(carol, .drain(isRunOver: false))))
    var isTold = false
    var committed: [Int] = []
    for _ in 0..<20 where !isTold {
      var effects: [Effect] = []
      for member in plan.members {
        effects += group.vote(member.worker, plan, acquires: true)
      }
      committed += effects.committed
      isTold = effects.messages(to: carol).contains(.drain(isRunOver: false))
      plan = effects.steps(to: alice).last ?? plan
    }
    #expect(isTold)
    #expect(committed == Array(1..<1 + committed.count))
    // She leaves during a step in which she takes no part.
    let left = group.driver.say(.goodbye, carol)
    #expect(left.steps(to: alice).isEmpty)
    #expect(plan.kept(by: carol).isEmpty && !plan.rankOwners.contains(2))
  }

  @Test("gives a slow member fewer ranks")
  func straggler() throws {
    var group = Group([alice, bob], samples: 100)
    _ = group.ready(alice)
    var plan = try #require(group.ready(bob).steps(to: alice).first)
    #expect(plan.rankOwners == [0, 0, 1, 1])
    _ = group.vote(alice, plan, computing: .seconds(2))
    var voted = group.vote(bob, plan, computing: .seconds(6))
    plan = try #require(voted.steps(to: alice).last)
    #expect(plan.rankOwners == [0, 0, 0, 1])
    // He gets slower, loses all ranks, and is tried again after a while.
    _ = group.vote(alice, plan, computing: .seconds(3))
    voted = group.vote(bob, plan, computing: .seconds(20))
    plan = try #require(voted.steps(to: alice).last)
    #expect(plan.rankOwners == [0, 0, 0, 0])
    var steps = 0
    while plan.rankOwners == [0, 0, 0, 0], steps < 40 {
      plan = try group.step(plan, computing: .seconds(4))
      steps += 1
    }
    #expect((5..<40).contains(steps))
  }

  @Test("does not begin while the run is paused")
  func paused() {
    var group = Group([alice])
    _ = group.driver.handle(.command(.pause))
    #expect(group.ready(alice).steps(to: alice).isEmpty)
    #expect(!group.driver.handle(.command(.resume)).steps(to: alice).isEmpty)
  }

  @Test("is periodically followed by a checkpoint, valid once its manifest is written")
  func checkpoint() throws {
    var group = Group([alice, bob], samples: 100, checkpointEvery: 2)
    _ = group.ready(alice)
    var plan = try #require(group.ready(bob).steps(to: alice).first)
    plan = try group.step(plan)
    _ = group.vote(alice, plan)
    let effects = group.vote(bob, plan)
    let isSaved = effects.messages(to: alice).contains {
      if case .commitStep(_, 1, _, isSaved: true) = $0 { true } else { false }
    }
    #expect(isSaved)
    var requests: [Effect] = []
    for (shard, replicas) in plan.shards.enumerated() {
      let owner = plan.members[replicas.owner].worker
      let saved = SavedShard(
        shard: shard, weights: digest(UInt64(shard)), moments: digest(99))
      let other = owner == alice ? bob : alice
      // Only requested uploads may add new blobs, and only once.
      let message = WorkerMessage.shardSaved(group.training, step: 2, saved)
      func awaited(from worker: WorkerID) -> AwaitedUpload? {
        group.driver.machine.awaitedUpload(with: message, from: worker)
      }
      guard case .shard(saved, let bytesMax)? = awaited(from: owner), bytesMax > 0 else {
        Issue.record("the shard is not awaited")
        return
      }
      #expect(awaited(from: other) == nil)
      #expect(
        group.driver.say(.shardSaved(group.training, step: 2, saved), other).persisted.isEmpty)
      let taken = group.driver.say(.shardSaved(group.training, step: 2, saved), owner)
      #expect(taken.persisted == [.shardSaved(group.training, step: 2, saved)])
      #expect(awaited(from: owner) == nil)
      requests += taken.filter { if case .request = $0 { true } else { false } }
    }
    guard case .request(.writeManifest(_, step: 2, let all)) = requests.first else {
      Issue.record("no manifest was asked for")
      return
    }
    #expect(requests.count == 1 && all.count == 8)
    let checkpoint = TrainingCheckpoint(step: 2, state: digest(5))
    let written = group.driver.handle(.manifestWritten(group.training, checkpoint))
    #expect(written.persisted == [.checkpointed(group.training, checkpoint)])
  }

  @Test("exports the student that all members agree on, once they have all of its weights")
  func export() throws {
    var group = Group([alice, bob], samples: 2)
    _ = group.ready(alice)
    let plan = try #require(group.ready(bob).steps(to: alice).first)
    _ = group.vote(alice, plan)
    let last = try #require(group.vote(bob, plan).steps(to: alice).first)
    #expect(last.step == 1 && last.rankOwners.isEmpty)
    #expect(group.ready(alice, 1).messages(to: alice).contains(.export(group.training, steps: 1)))
    _ = group.ready(bob, 1)
    let student = TrainingExport(
      training: group.training, model: digest(300), weights: digest(301))
    func awaited() -> AwaitedUpload? {
      group.driver.machine.awaitedUpload(with: .exported(student), from: alice)
    }
    #expect(awaited() == .student(student.model))
    let first = group.driver.say(.exported(student), alice)
    #expect(awaited() == nil)
    #expect(first.messages(to: bob) == [.export(group.training, steps: 1)])
    #expect(first.persisted.isEmpty)
    let effects = group.driver.say(.exported(student), bob)
    #expect(effects.persisted.contains(.trainingFinished(student)))
    #expect(effects.messages(to: bob).contains(.endTraining(group.training)))
    #expect(effects.requests == [.deliverStudent(student)])
    #expect(!group.driver.machine.isTrainingBusy)
    // A worker that has missed the end is told again.
    #expect(group.ready(bob, 1).messages(to: bob) == [.endTraining(group.training)])
  }
}
