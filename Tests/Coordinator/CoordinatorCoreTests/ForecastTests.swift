import Distillation
import Domain
import Testing

@testable import CoordinatorCore

@Suite("The ETA of a run")
struct ForecastTests {
  /// Each phase of the first iteration takes a hundred seconds.
  private func forecast(until last: RunPhase) -> (PhaseHistory, now: Double) {
    var forecast = PhaseHistory()
    var phase = RunPhase.preparing
    var now = 1000.0
    while phase != last {
      forecast.begin(phase, at: now)
      now += 100
      phase = phase.next(iterations: 3)
    }
    forecast.begin(last, at: now)
    return (forecast, now)
  }

  @Test("is unknown until each remaining kind of phase has run once")
  func unknown() {
    let (forecast, now) = forecast(until: .fineTuning(iteration: 1))
    #expect(
      forecast.remaining(in: .fineTuning(iteration: 1), left: 5, iterations: 3, at: now) == nil)
  }

  @Test("sums the remaining phases, using their earlier durations")
  func sum() {
    let phase = RunPhase.assessing(iteration: 2)
    let (forecast, now) = forecast(until: phase)
    // Augmenting, answering, fine-tuning, evaluating and assessing follow.
    #expect(forecast.remaining(in: phase, left: 30, iterations: 3, at: now) == 530)
    #expect(forecast.remaining(in: phase, left: nil, iterations: 3, at: now + 40) == 560)
    #expect(forecast.elapsed(at: now) == 1100)
    #expect(forecast.remaining(in: .finished, left: nil, iterations: 3, at: now) == 0)
  }

  @Test("ignores the time during which the run was stopped")
  func stopped() {
    var forecast = PhaseHistory()
    for (name, at) in [("assessing", 0.0), ("augmenting", 100), ("assessing", 200)] {
      forecast.begin(
        name == "assessing" ? .assessing(iteration: 1) : .augmenting(iteration: 1), at: at)
    }
    forecast.begin(.augmenting(iteration: 2), at: 90_000)
    forecast.begin(.assessing(iteration: 3), at: 90_100)
    let left = forecast.remaining(
      in: .assessing(iteration: 3), left: nil, iterations: 3, at: 90_100)
    #expect(left == 100)
  }
}
