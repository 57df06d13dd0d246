import ComdMessages
import TestSupport
import Testing

@testable import ComdCoordinatorCore

@Suite("A straggler in training") struct SlowMemberTests {
  /// Five steps of this duration, with each worker's seconds per rank.
  private func found(
    _ step: Duration, _ paces: [WorkerID: Double], in search: inout SlowMemberSearch
  ) -> [SlowMember] {
    (0..<5).compactMap { _ in
      search.add(
        step, members: paces.keys.sorted(), paces: paces, virtualRanks: 8, factorMin: 4)
    }
  }

  @Test("is detected when the others would be much faster without it") func costly() {
    var search = SlowMemberSearch()
    // Alice and Bob compute four ranks each in 0.4 s.
    let slow = found(.seconds(1), [alice: 0.1, bob: 0.1, carol: 9], in: &search)
    #expect(slow.map(\.worker) == [carol])
    #expect(slow.map(\.forecast) == [.seconds(0.4)])
  }

  @Test("stays if it delays no other member or is barely slower", arguments: [0.45, 5])
  func harmless(step: Double) {
    var search = SlowMemberSearch()
    let pace = step > 1 ? 0.3 : 9
    #expect(found(.seconds(step), [alice: 0.1, bob: 0.1, carol: pace], in: &search).isEmpty)
  }

  @Test("is excluded temporarily, with a log message, and then readmitted")
  func excluded() throws {
    var group = Group([alice, bob], samples: 400)
    _ = group.ready(alice)
    var plan = try #require(group.ready(bob).steps(to: alice).first)
    /// The next plan, after a step of two seconds.
    func step() throws -> [Effect] {
      var effects = group.driver.pass(.seconds(2), holding: [alice: [], bob: []])
      effects += group.vote(bob, plan, computing: .seconds(20))
      effects += group.vote(alice, plan, computing: .milliseconds(100))
      plan = try #require(effects.steps(to: alice).last)
      return effects
    }
    var notes: [Note] = []
    for _ in 0..<20 where plan.members.count == 2 { notes += try step().notes }
    #expect(plan.members.map(\.worker) == [alice])
    let slow = notes.compactMap {
      if case .slowMember(_, let slow, _) = $0 { slow.worker } else { nil }
    }
    #expect(slow == [bob])
    let why = group.driver.machine.explain(.worker("bob")).description
    #expect(why.contains("others are faster without it"), "\(why)")
    for _ in 0..<40 where plan.members.count == 1 { _ = try step() }
    #expect(plan.members.map(\.worker) == [alice, bob])
  }
}
