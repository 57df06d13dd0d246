import ComdDomain
import Testing

@testable import ComdCoordinatorCore

extension PhaseHistory {
  /// The estimate for a recipe that knows its phases, but not their work.
  fileprivate func remaining(
    in phase: RunPhase, left: Double?, expected: [RunPhase], at now: Double
  ) -> Double? {
    remaining(
      in: phase, left: left.map(TimeLeft.measured) ?? .atLeast(0),
      expected: expected.map { PhaseForecast($0, coreSeconds: nil) },
      with: Capacity(cores: 1, secondsPerRequest: nil), at: now)
  }
}

@Suite("The ETA of a run")
struct ForecastTests {
  private static func phases(_ kinds: [String], in iteration: Int) -> [RunPhase] {
    kinds.map { RunPhase($0, iteration: iteration) }
  }

  /// Three iterations, of which the last has one phase less.
  private let expected =
    [.preparing] + phases(["answering", "tuning", "augmenting"], in: 1)
    + phases(["answering", "tuning", "augmenting"], in: 2) + phases(["answering", "tuning"], in: 3)

  /// Each phase before `last` takes a hundred seconds.
  private func history(until last: RunPhase) -> (PhaseHistory, now: Double) {
    var history = PhaseHistory()
    var now = 1000.0
    for phase in expected.prefix(while: { $0 != last }) {
      history.begin(phase, at: now)
      now += 100
    }
    history.begin(last, at: now)
    return (history, now)
  }

  @Test("follows from the recipe's forecast in the first iteration, once the teacher has answered")
  func forecast() {
    let phases = Self.phases(["probing", "answering", "tuning"], in: 1)
    let work = [
      PhaseForecast(phases[0], coreSeconds: 200), PhaseForecast(phases[1], requests: 30),
      PhaseForecast(phases[2], coreSeconds: 400),
    ]
    func remaining(_ left: PhaseHistory.TimeLeft, cores: Int = 4, perRequest: Double? = 2)
      -> Double?
    {
      PhaseHistory(phases: [("probing 1", 0)]).remaining(
        in: phases[0], left: left, expected: work,
        with: .init(cores: cores, secondsPerRequest: perRequest), at: 10)
    }
    // The later phases take 60 and 100 seconds, and 40 are left of this one's forecast.
    #expect(remaining(.measured(5)) == 165)
    #expect(remaining(.atLeast(5)) == 200)
    #expect(remaining(.atLeast(70)) == 230)
    #expect(remaining(.measured(5), perRequest: nil) == nil)
    #expect(remaining(.measured(5), cores: 0) == nil)
  }

  @Test("without a forecast, is unknown until each remaining kind of phase has run once")
  func unknown() {
    let phase = RunPhase("tuning", iteration: 1)
    let (history, now) = history(until: phase)
    #expect(history.remaining(in: phase, left: 5, expected: expected, at: now) == nil)
  }

  @Test("is unknown in a phase that the recipe has not announced")
  func unexpected() {
    let (history, now) = history(until: RunPhase("tuning", iteration: 3))
    #expect(history.remaining(in: RunPhase("other"), left: 5, expected: expected, at: now) == nil)
  }

  @Test("sums the remaining phases, using their earlier durations")
  func sum() {
    let phase = RunPhase("tuning", iteration: 2)
    let (history, now) = history(until: phase)
    // Augmenting, answering and tuning follow.
    #expect(history.remaining(in: phase, left: 30, expected: expected, at: now) == 330)
    #expect(history.remaining(in: phase, left: nil, expected: expected, at: now + 40) == 360)
    #expect(history.elapsed(at: now) == 500)
    #expect(history.remaining(in: .finished, left: nil, expected: expected, at: now) == 0)
  }

  @Test("ignores the time during which the run was stopped")
  func stopped() {
    let history = PhaseHistory(phases: [
      ("tuning 1", 0), ("augmenting 1", 100), ("tuning 2", 200), ("augmenting 2", 90_000),
      ("tuning 3", 90_100),
    ])
    let last = RunPhase("tuning", iteration: 3)
    #expect(history.remaining(in: last, left: nil, expected: expected, at: 90_100) == 100)
  }
}
