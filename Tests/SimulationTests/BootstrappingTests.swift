import Testing

@testable import Simulation

@Suite("A simulated run that has only images")
struct SimulatedBootstrappingTests {
  @Test(
    "has the same outcome whenever the coordinator crashes while bootstrapping",
    arguments: [11, 12] as [UInt64])
  func crashes(seed: UInt64) {
    var inPhase = 0
    for step in 0..<30 {
      let outcome = simulate(seed: seed, faults: .coordinatorCrashes, bug: nil) { plan in
        var plan = plan
        plan.actions.removeAll { $0.action != .heal }
        let crash = FaultAction.crash(.coordinator, restartAfter: .milliseconds(300))
        plan.actions.insert((.milliseconds(200 * step), crash), at: 0)
        return plan
      }
      #expect(outcome.violations.isEmpty, "step \(step): \(outcome.violations)")
      inPhase += outcome.counts.bootstrappingCrashes
    }
    #expect(inPhase >= 3)
  }
}
