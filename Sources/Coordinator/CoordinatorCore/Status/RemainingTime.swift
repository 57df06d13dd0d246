public import ComdMessages

/// The estimate of how long a live run still takes.
///
/// The recipe says how much work each phase has, and measured rates turn that into time: the rate
/// of the current phase for its own rest, and the durations of finished phases for the later ones.
/// All times are in seconds.
public struct RemainingTime: Sendable {
  /// What the current rate says about the rest of the current phase.
  public enum PhaseRest: Hashable, Sendable {
    case measured(Double)
    /// The phase may have further stages.
    case atLeast(Double)
  }

  /// A short phase mostly measures how long models take to load. So the speed that FLOPs predict
  /// counts as much as a measurement of this length.
  private static let priorSeconds = 30.0
  /// The estimate takes about this long to double or to halve, so that one slow batch does not
  /// make it jump.
  private static let doublingSeconds = 10.0
  /// The status does not tell shorter estimates apart. They rise to this at once, because they
  /// would otherwise count down faster than they may grow.
  private static let lastMinute = 60.0

  /// The phases that this process has seen from their start to their end, oldest first.
  private var finished: [(work: PhaseForecast, seconds: Double)] = []
  private var current: (phase: RunPhase, since: Double, isWhole: Bool)?
  private var latest: (seconds: Double, at: Double)?

  public init() {}

  /// - Parameter forecast: all phases that the recipe expects to go through, in order.
  public mutating func begin(_ phase: RunPhase, of forecast: [PhaseForecast], at now: Double) {
    if let current, current.isWhole, let work = forecast.first(where: { $0.phase == current.phase })
    {
      finished.append((work, now - current.since))
    }
    // A resumed run may have done most of its first phase before it was stopped.
    current = (phase, now, isWhole: current != nil)
  }

  /// The time until the run ends; nil if that of a remaining phase is not known.
  public mutating func estimate(
    in phase: RunPhase, rest: PhaseRest, of forecast: [PhaseForecast], _ rates: WorkRates,
    at now: Double
  ) -> Double? {
    if phase == .finished { return 0 }
    guard let position = forecast.firstIndex(where: { $0.phase == phase }) else { return nil }
    var seconds: Double
    switch rest {
    case .measured(let measured):
      seconds = measured
    case .atLeast(let least):
      guard let whole = duration(of: forecast[position], rates) else { return nil }
      let spent = now - (current?.since ?? now)
      seconds = max(least, whole - spent)
    }
    for work in forecast[(position + 1)...] {
      guard let whole = duration(of: work, rates) else { return nil }
      seconds += whole
    }
    return approach(seconds, at: now)
  }

  private func duration(of work: PhaseForecast, _ rates: WorkRates) -> Double? {
    let earlier = finished.last { $0.work.phase.kind == work.phase.kind }
    guard let requests = rates.seconds(forRequests: work.requests),
      let student = rates.studentSeconds(in: [work])
    else { return earlier?.seconds }

    // An earlier iteration tells the student's speed in this kind of phase best.
    if let earlier, student > 0, let before = rates.studentSeconds(in: [earlier.work]), before > 0 {
      let earlierRequests = rates.seconds(forRequests: earlier.work.requests) ?? 0
      return requests + student / before * max(0, earlier.seconds - earlierRequests)
    }
    return requests + student * slowdown(rates)
  }

  /// How many times as long as predicted the student has taken, in the phases without requests.
  private func slowdown(_ rates: WorkRates) -> Double {
    let own = finished.filter { $0.work.requests == 0 && $0.work.coreSeconds ?? 0 > 0 }
    let predicted = rates.studentSeconds(in: own.map(\.work)) ?? 0
    let measured = own.map(\.seconds).reduce(0, +)
    return (measured + Self.priorSeconds) / (predicted + Self.priorSeconds)
  }

  /// Counts the latest estimate down, and moves it toward `target` as far as `doublingSeconds`
  /// allows.
  private mutating func approach(_ target: Double, at now: Double) -> Double {
    var seconds = target
    if let latest {
      let passed = max(0, now - latest.at)
      let expected = max(1, latest.seconds - passed)
      let factor = 1 + passed / Self.doublingSeconds
      let highest = max(expected, Self.lastMinute) * factor
      seconds = min(max(target, expected / factor), highest)
    }
    latest = (seconds, now)
    return seconds
  }
}
