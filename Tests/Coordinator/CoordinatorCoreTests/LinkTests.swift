import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("Training workers that cannot reach each other") struct LinkTests {
  func unreachable(_ peers: WorkerID...) -> WorkerMessage {
    .unreachable(
      .pretraining, peers.map { UnreachablePeer(worker: $0, reason: "tcp://\($0.name): refused") })
  }

  /// In the first step, with these members.
  func group(_ workers: [WorkerID]) throws -> Group {
    var group = Group(workers)
    var effects: [Effect] = []
    for worker in workers { effects += group.ready(worker) }
    let plan = try #require(effects.steps(to: workers[0]).first)
    #expect(plan.members.map(\.worker) == workers)
    return group
  }

  @Test("receive the list of their peers to test the links") func told() {
    var driver = Driver(instructions: 0)
    for worker in [alice, bob] { _ = driver.join(worker) }
    let effects = driver.handle(.trainingRequested(testPlan()))
    for (worker, other) in [(alice, bob), (bob, alice)] {
      let lists = effects.messages(to: worker).compactMap { message -> [WorkerID]? in
        if case .testLinks(_, let peers) = message { peers.map(\.worker) } else { nil }
      }
      #expect(lists == [[other]])
    }
  }

  @Test("report the address and the reason") func words() throws {
    var group = try group([alice, bob])
    let notes = group.driver.say(unreachable(bob), alice).notes.map(\.description)
    #expect(
      notes.contains(
        "\(alice.name) cannot reach \(bob.name) at tcp://\(bob.name): refused. Is the port open?"))
  }

  @Test("cause one membership change, immediately if there are only two") func two() throws {
    var group = try group([alice, bob])
    let effects = group.driver.say(unreachable(bob), alice)
    #expect(effects.steps(to: alice).map { $0.members.map(\.worker) } == [[alice]])
  }

  @Test("cause one membership change, which never excludes a worker that most can reach")
  func three() throws {
    var group = try group([alice, bob, carol])
    // After the first report it could be either of the two.
    var effects = group.driver.say(unreachable(alice), bob)
    let all: [WorkerID: [JobID]] = [alice: [], bob: [], carol: []]
    effects += group.driver.pass(.seconds(1), holding: all)
    effects += group.driver.say(unreachable(alice), carol)
    effects += group.driver.pass(.seconds(3), holding: all)
    #expect(effects.steps(to: bob).map { $0.members.map(\.worker) } == [[bob, carol]])
  }

  @Test("are not waited for once one has left: it was killed, and its link was not broken")
  func killed() throws {
    var group = try group([alice, bob, carol])
    _ = group.driver.say(unreachable(carol), alice)
    let effects = group.driver.say(.goodbye, carol)
    #expect(effects.steps(to: alice).map { $0.members.map(\.worker) } == [[alice, bob]])
  }

  @Test("train together again once the link works") func fixed() throws {
    var group = try group([alice, bob])
    let alone = try #require(group.driver.say(unreachable(bob), alice).steps(to: alice).last)
    let next = try group.step(alone)
    #expect(next.members.map(\.worker) == [alice])
    _ = group.driver.say(unreachable(), alice)
    #expect(try group.step(next).members.map(\.worker) == [alice, bob])
  }

  @Test("lose the worker that several could not reach before, even after a single report")
  func again() throws {
    var group = try group([alice, bob, carol])
    for worker in [bob, carol] {
      _ = group.driver.say(unreachable(alice), worker)
      _ = group.driver.say(unreachable(), worker)
    }
    let all: [WorkerID: [JobID]] = [alice: [], bob: [], carol: []]
    var effects = group.driver.pass(.seconds(3), holding: all)
    // He reported a moment ago, so the other workers' reports are not awaited.
    effects += group.driver.say(unreachable(alice), bob)
    #expect(effects.steps(to: bob).last?.members.map(\.worker) == [bob, carol])
  }
}
