import ComdMessages
import Testing

@testable import ComdCoordinatorCore

private func phase(_ kind: String, _ iteration: Int = 1) -> RunPhase {
  RunPhase(kind, iteration: iteration)
}

@Suite("The remaining time of a run")
struct RemainingTimeTests {
  private static let oneCore = WorkRates(cores: 1, secondsPerRequest: nil)

  /// The first estimate of a run whose first phases have taken these seconds.
  private func estimate(
    of forecast: [PhaseForecast], after durations: [Double] = [],
    rest: RemainingTime.PhaseRest = .atLeast(0), spent: Double = 0, _ rates: WorkRates = oneCore,
    isResumed: Bool = false
  ) -> Double? {
    var time = RemainingTime()
    if !isResumed { time.begin(.preparing, of: forecast, at: 0) }
    var now = 0.0
    for (work, seconds) in zip(forecast, durations + [spent]) {
      time.begin(work.phase, of: forecast, at: now)
      now += seconds
    }
    return time.estimate(
      in: forecast[durations.count].phase, rest: rest, of: forecast, rates, at: now)
  }

  /// Three iterations of a recipe that knows its phases, but not their work.
  private let unknownWork = (1...3).flatMap { iteration in
    ["answering", "tuning"].map { PhaseForecast(phase($0, iteration), coreSeconds: nil) }
  }

  @Test("follows from the recipe's forecast in the first iteration, once the teacher has answered")
  func forecast() {
    let work = [
      PhaseForecast(phase("probing"), coreSeconds: 200),
      PhaseForecast(phase("answering"), requests: 30),
      PhaseForecast(phase("tuning"), coreSeconds: 400),
    ]
    func remaining(_ rest: RemainingTime.PhaseRest, cores: Int = 4, perRequest: Double? = 2)
      -> Double?
    {
      let rates = WorkRates(cores: cores, secondsPerRequest: perRequest)
      return estimate(of: work, rest: rest, spent: 10, rates)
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
    #expect(estimate(of: unknownWork, after: [100], rest: .measured(5)) == nil)
    #expect(estimate(of: unknownWork, after: [100, 50], rest: .measured(5)) == 205)
    #expect(estimate(of: unknownWork, after: [100, 50], spent: 40) == 260)
  }

  @Test("is unknown in a phase that the recipe has not announced, and 0 at the end")
  func unexpected() {
    var time = RemainingTime()
    let other = time.estimate(
      in: RunPhase("other"), rest: .measured(5), of: unknownWork, Self.oneCore, at: 0)
    let last = time.estimate(in: .finished, rest: .atLeast(0), of: [], Self.oneCore, at: 0)
    #expect(other == nil && last == 0)
  }

  @Test("learns nothing from the phase in which a run has resumed")
  func resumed() {
    #expect(estimate(of: unknownWork, after: [1, 50], isResumed: true) == nil)
    #expect(estimate(of: unknownWork, after: [1, 50, 100], isResumed: true) == 200)
  }

  @Test("scales an earlier phase of the same kind by the amount of work")
  func sameKind() {
    let work = [1, 2].map { PhaseForecast(phase("tuning", $0), coreSeconds: 10 * Double($0)) }
    #expect(estimate(of: work, after: [70]) == 140)
  }

  @Test("corrects the FLOPs of other phases by a long measurement, but hardly by a short one")
  func otherKind() throws {
    func tuningSeconds(predicted: Double, measured: Double) throws -> Double {
      let work = [
        PhaseForecast(phase("evaluating"), coreSeconds: predicted),
        PhaseForecast(phase("tuning"), coreSeconds: 100),
      ]
      return try #require(estimate(of: work, after: [measured]))
    }
    #expect(try (280...300).contains(tuningSeconds(predicted: 600, measured: 1_800)))
    #expect(try (100...110).contains(tuningSeconds(predicted: 0.01, measured: 2)))
  }

  @Test(
    "does not jump in a steady phase, and soon is within a factor of two of the truth",
    arguments: [30.0, 600, 6_000], [1, 16, 64])
  func steady(predicted: Double, batch: Int) throws {
    // After 20 seconds of loading, the workers end two jobs a second, and report them in batches.
    let (total, loading, seconds) = (1_280, 20, 660)
    let work = [PhaseForecast(phase("probing"), coreSeconds: predicted)]
    var meter = RateMeter()
    var time = RemainingTime()
    time.begin(work[0].phase, of: work, at: 0)
    var previous: Double?
    for second in 0..<seconds - 10 {
      let done = max(0, second - loading) * 2 / batch * batch
      meter.sample(settled: done, computed: done, at: .zero + .seconds(second))
      let measured = meter.perSecond.map { Double(total - done) / $0 }
      let estimate = time.estimate(
        in: work[0].phase, rest: measured.map { .measured($0) } ?? .atLeast(0), of: work,
        Self.oneCore, at: Double(second))
      let left = try #require(estimate)
      // The status calls all of the last minute the same.
      let shown = max(60, left)
      if let previous { #expect((0.5...2).contains(shown / previous), "after \(second) s") }
      previous = shown
      let truth = max(60, Double(seconds - second))
      if second > seconds / 4 { #expect((0.5...2).contains(shown / truth), "after \(second) s") }
    }
  }
}
