import ComdCoordinatorCore
import ComdMessages
import Testing

@testable import Simulation

/// Histories that random faults produce too rarely.
@Suite("A constructed history")
struct ScenarioTests {
  @Test("has the same outcome whenever the coordinator crashes", arguments: [true, false])
  func crashes(keepsJobs: Bool) {
    var world = World(seed: 1)
    for place in world.workload.phases.indices {
      guard case .followUp = world.workload.phases[place].work else { continue }
      world.workload.phases[place].keepsJobs = keepsJobs
      world.workload.phases[place].abandoned = 4
    }
    func outcome(_ actions: [(Duration, FaultAction)]) -> SimulationOutcome {
      simulate(seed: 1, faults: [], bug: nil, world: world) { plan in
        var plan = plan
        plan.actions += actions
        return plan
      }
    }
    let length = outcome([]).simulatedTime
    let crash = FaultAction.crash(.coordinator, restartAfter: .milliseconds(300))
    for step in 0..<30 {
      let crashed = outcome([(length * step / 30, crash)])
      #expect(crashed.violations == [], "step \(step)")
      #expect(crashed.counts.coordinatorCrashes == 1, "step \(step)")
    }
  }

  /// One worker is very slow. One job crashes the other again and again, together with the jobs
  /// that it holds besides, which must not run out of attempts.
  @Test("quarantines no job just because the same worker crashes repeatedly")
  func crashesBesideSlowWorker() {
    var mostDeaths = 0
    for seed: UInt64 in 1...6 {
      var world = World(seed: seed)
      world.settings.limits.heldJobsMax = 5
      world.settings.limits.attemptsMax = 16
      world.settings.verification = nil
      world.workload.start.items = (0..<24).map { number in
        Workload.Item(text: "\(number == 12 ? deadly : "item") \(number)")
      }
      world.workload.phases = [Workload.Phase(name: RunPhase("asking"), work: .ask)]
      let outcome = simulate(seed: seed, faults: [], bug: nil, world: world) { _ in
        var plan = FaultPlan([], workers: 2, seed: seed)
        plan.slowness = [1, 48]
        return plan
      }
      #expect(outcome.violations == [], "seed \(seed)")
      #expect(outcome.counts.quarantined == 1, "seed \(seed)")
      mostDeaths = max(mostDeaths, outcome.counts.deaths)
    }
    // A job is run alone after half of its attempts.
    #expect(mostDeaths > 8)
  }
}
