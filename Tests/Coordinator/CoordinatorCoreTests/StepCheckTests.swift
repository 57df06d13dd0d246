import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

/// The reports of four workers that repeatedly compute the gradients of a step.
private struct Claims {
  var check = StepCheck(virtualRanks: 4)
  /// The corrupt values that each worker computes for a rank, instead of the correct value 7.
  var errors: [String: [UInt64]] = [:]
  /// Weight checksums of the workers whose weights differ from the rest.
  var weights: [String: UInt64] = [:]

  /// One attempt: `owners` computes the ranks.
  mutating func attempt(_ owners: [String]) {
    let said = owners.enumerated().map { rank, name -> (String, RankCheck) in
      let wrong = errors[name]?.isEmpty == false ? errors[name]?.removeFirst() : nil
      return (name, RankCheck(rank: rank, check: wrong ?? 7))
    }
    let votes = Set(owners).sorted().map { name in
      (
        name: name,
        vote: StepVote(
          training: .pretraining, attempt: 1, step: 0, loss: 1, tokens: 4, sums: [],
          computing: .zero, ranks: said.filter { $0.0 == name }.map(\.1),
          weightsCheck: weights[name] ?? 1)
      )
    }
    let sum = said.reduce(0) { $0 &+ $1.1.check }
    check.add(
      ranks: owners, shards: [nil],
      totals: StepTotals(loss: 1, tokens: 4, sumOfSquares: 1, attempt: 1),
      sums: [ShardSum(shard: 0, sumOfSquares: 1, check: sum)], votes: votes)
  }

  mutating func attempt(among able: [String]) {
    attempt(check.owners(among: able).map { able[$0] })
  }
}

@Suite("The check of a step")
struct StepCheckTests {
  private let workers = ["ann", "bob", "cat", "dan"]

  @Test("ends when different members have computed each rank, with the same sums")
  func confirmed() {
    var claims = Claims()
    claims.attempt(["ann", "ann", "bob", "cat"])
    #expect(!claims.check.isConfirmed)
    claims.attempt(among: workers)
    #expect(claims.check.isConfirmed && claims.check.wrong.isEmpty && !claims.check.hasDiffered)
  }

  @Test("identifies a worker whose gradient differs from that of two others", arguments: 1...4)
  func minority(times: Int) {
    var claims = Claims(errors: ["cat": Array(repeating: 8, count: times)])
    claims.attempt(workers)
    claims.attempt(among: workers)
    #expect(claims.check.wrong.isEmpty && claims.check.hasDiffered && !claims.check.isConfirmed)
    claims.attempt(among: workers)
    #expect(claims.check.wrong.map(\.name) == ["cat"])
    #expect(claims.check.wrong.first?.confirmedBy.count == 2)
  }

  @Test("identifies one of two workers if it contradicts itself, and otherwise neither")
  func two() {
    var claims = Claims(errors: ["bob": [8]])
    claims.attempt(["ann", "ann", "bob", "bob"])
    claims.attempt(among: ["ann", "bob"])
    #expect(claims.check.wrong.isEmpty)
    claims.attempt(among: ["ann", "bob"])
    #expect(claims.check.wrong.map(\.name) == ["bob"])

    claims = Claims(errors: ["bob": Array(repeating: 8, count: 99)])
    while !claims.check.isUnsettled { claims.attempt(among: ["ann", "bob"]) }
    #expect(claims.check.wrong.isEmpty && !claims.check.isConfirmed)
    #expect(claims.check.opponents.contains { $0 == ("ann", "bob") })
  }

  @Test("does not blame a worker with different weights: it may have received them")
  func weights() {
    var claims = Claims(errors: ["cat": [8, 8, 8]], weights: ["cat": 2])
    for _ in 0..<3 { claims.attempt(among: workers) }
    #expect(claims.check.membersWithOtherWeights == ["cat"] && claims.check.wrong.isEmpty)
  }

  @Test("is abandoned early if the sums differ but the reported gradients do not")
  func silentLiar() {
    var check = StepCheck(virtualRanks: 2)
    for sum: UInt64 in 1...3 {
      #expect(!check.isUnsettled)
      check.add(
        ranks: ["ann", "bob"], shards: [nil],
        totals: StepTotals(loss: 1, tokens: 4, sumOfSquares: 1, attempt: 1),
        sums: [ShardSum(shard: 0, sumOfSquares: 1, check: sum)], votes: [])
    }
    #expect(check.isUnsettled && check.opponents.isEmpty && check.hasDiffered)
  }

  @Test("ends when several attempts together confirm the step, although no two of them do")
  func together() {
    func check(_ attempts: [(rank: String, shard: String)]) -> StepCheck {
      var check = StepCheck(virtualRanks: 1)
      for (rank, shard) in attempts {
        check.add(
          ranks: [rank], shards: [shard],
          totals: StepTotals(loss: 1, tokens: 4, sumOfSquares: 1, attempt: 1), sums: [], votes: [])
      }
      return check
    }
    // Bob recomputes the gradient, then the sum.
    #expect(!check([("ann", "ann"), ("bob", "ann")]).isConfirmed)
    #expect(check([("ann", "ann"), ("bob", "ann"), ("bob", "bob")]).isConfirmed)
    // No other worker is ever available, so eventually it is enough that no results differ.
    let alone = Array(repeating: (rank: "ann", shard: "ann"), count: 8)
    #expect(!check(alone.dropLast()).isOver && check(alone).isOver && !check(alone).isConfirmed)
  }

  @Test("does not end while only one member has computed a sum that another could compute")
  func owners() {
    let cases = [(["ann", "ann"], false), (["ann", "bob"], true), ([nil, nil], true)]
    for (owners, isConfirmed) in cases {
      var check = StepCheck(virtualRanks: 1)
      for (rank, owner) in zip(["ann", "bob"], owners) {
        check.add(
          ranks: [rank], shards: [owner],
          totals: StepTotals(loss: 1, tokens: 4, sumOfSquares: 1, attempt: 1),
          sums: [], votes: [])
      }
      #expect(check.isConfirmed == isConfirmed)
    }
  }

  @Test("blames no worker in a tie of two against two")
  func tie() {
    var claims = Claims(errors: ["cat": [8, 8, 8, 8], "dan": [8, 8, 8, 8]])
    for _ in 0..<4 { claims.attempt(among: workers) }
    #expect(claims.check.wrong.isEmpty)
  }
}

@Suite("A training run whose steps are checked")
struct CheckedTrainingTests {
  /// Makes all members vote on the ranks that they computed.
  private func vote(
    _ group: inout Group, _ plan: StepPlan, wrong: WorkerID? = nil, loss: Double = 1.5
  ) -> [Effect] {
    plan.members.indices.flatMap { place -> [Effect] in
      let worker = plan.members[place].worker
      let ranks = plan.rankOwners.indices.filter { plan.rankOwners[$0] == place }
      let isWrong =
        wrong.flatMap { who in plan.members.firstIndex { $0.worker == who } }
        .map(plan.rankOwners.contains) ?? false
      return group.driver.say(
        .vote(
          StepVote(
            training: group.training, attempt: plan.attempt, step: plan.step, loss: loss, tokens: 7,
            sums: plan.kept(by: worker).map {
              ShardSum(shard: $0, sumOfSquares: 2, check: isWrong ? plan.attempt : 1)
            }, computing: .seconds(1),
            ranks: ranks.map { RankCheck(rank: $0, check: worker == wrong ? plan.attempt : 1) },
            weightsCheck: plan.isComputedAnew ? 5 : 0)),
        worker)
    }
  }

  @Test("computes each step twice, each rank on a different member, and commits it once")
  func twice() throws {
    var group = Group([alice, bob], verification: Verification(share: 1, seed: 1))
    let first = try #require((group.ready(alice) + group.ready(bob)).steps(to: alice).last)
    let effects = vote(&group, first)
    #expect(effects.committed.isEmpty)
    let second = try #require(effects.steps(to: alice).last)
    #expect(second.step == first.step && second.isComputedAnew && !first.isComputedAnew)
    #expect(zip(first.rankOwners, second.rankOwners).allSatisfy { $0 != $1 })
    let committed = vote(&group, second)
    #expect(committed.committed == [0])
    #expect(committed.persisted.contains(.stepConfirmed(group.training, step: 0)))
  }

  @Test("aborts on a NaN loss only if it persists without each member in turn")
  func notFinite() throws {
    // The worker that makes the loss NaN; nil: all of them.
    for wrong in [nil, alice, bob, carol] {
      var group = Group([alice, bob, carol])
      var effects = group.ready(alice) + group.ready(bob) + group.ready(carol)
      for _ in 0..<12 where effects.failure == nil && effects.committed.isEmpty {
        let plan = try #require(
          [alice, bob, carol].compactMap { effects.steps(to: $0).last }.first)
        let isThere = plan.members.contains { $0.worker == wrong }
        effects = vote(&group, plan, loss: wrong == nil || isThere ? .nan : 1.5)
        // An excluded worker reports its state again.
        if effects.committed.isEmpty { effects += [alice, bob, carol].flatMap { group.ready($0) } }
      }
      #expect((effects.failure != nil) == (wrong == nil))
      #expect(effects.committed.isEmpty == (wrong == nil))
    }
  }

  @Test("excludes a worker whose gradient differs from two others', before the commit")
  func wrong() throws {
    var group = Group([alice, bob, carol], verification: Verification(share: 1, seed: 1))
    var effects = group.ready(alice) + group.ready(bob) + group.ready(carol)
    for _ in 0..<4 {
      guard let plan = effects.steps(to: alice).last else { break }
      effects = vote(&group, plan, wrong: carol)
      #expect(effects.committed.isEmpty)
      if effects.persisted.contains(.distrusted(worker: carol.name)) { return }
    }
    Issue.record("nobody was named")
  }

  @Test("rolls back no step from before a restart because of a worker that joined later")
  func joinedLater() throws {
    for isNew in [true, false] {
      var training = RestoredTraining(
        plan: testPlan(), attempt: 12, stepsCommitted: 5,
        lastTotals: StepTotals(loss: 1, tokens: 2, sumOfSquares: 3, attempt: 12), export: nil)
      training.firstUnconfirmed = 0
      training.workers = isNew ? ["alice", "bob"] : ["alice", "bob", "carol"]
      var group = Group([])
      group.driver = Driver(
        resuming: RestoredRun(phase: .pretraining, trainings: [training])
      ) { $0.verification = Verification(share: 1, seed: 1) }
      for worker in [alice, bob, carol] { _ = group.driver.join(worker) }
      var effects = [alice, bob, carol].flatMap { group.ready($0, 5, kept: Array(0..<8)) }
      var changes: [Change] = []
      for _ in 0..<4 {
        guard let plan = effects.steps(to: alice).last else { break }
        effects = vote(&group, plan, wrong: carol)
        changes += effects.persisted
      }
      #expect(changes.contains(.distrusted(worker: "carol")))
      #expect(
        isNew != changes.contains { if case .rolledBack = $0 { true } else { false } })
    }
  }
}
