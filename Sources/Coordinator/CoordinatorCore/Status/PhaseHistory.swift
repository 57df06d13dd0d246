public import ComdDomain

/// The work that a recipe expects a phase to take.
public struct PhaseForecast: Hashable, Sendable {
  public var phase: RunPhase
  /// The requests to other models than the student, whose speed is only known once they answer.
  public var requests: Int
  /// The student's time on one CPU core, computed from FLOPs; nil if it is not known.
  public var coreSeconds: Double?

  public init(_ phase: RunPhase, requests: Int = 0, coreSeconds: Double? = 0) {
    self.phase = phase
    self.requests = requests
    self.coreSeconds = coreSeconds
  }
}

/// When the phases of a live run began. From that and the recipe's forecast, it estimates how much
/// time remains.
public struct PhaseHistory: Sendable {
  /// What is known about the rest of the current phase, in seconds.
  public enum TimeLeft: Hashable, Sendable {
    case measured(Double)
    /// The phase may have further stages.
    case atLeast(Double)
  }

  /// What turns a `PhaseForecast` into seconds.
  public struct Capacity: Sendable {
    /// The cores of all workers.
    var cores: Int
    /// The inverse of the teacher's throughput; nil until that has been measured.
    var secondsPerRequest: Double?

    public init(cores: Int, secondsPerRequest: Double?) {
      self.cores = cores
      self.secondsPerRequest = secondsPerRequest
    }

    fileprivate func seconds(for work: PhaseForecast) -> Double? {
      guard let coreSeconds = work.coreSeconds, cores > 0,
        let perRequest = work.requests > 0 ? secondsPerRequest : 0
      else { return nil }
      return coreSeconds / Double(cores) + Double(work.requests) * perRequest
    }
  }

  /// In the order in which they began. The name begins with the kind of the phase.
  private var phases: [(name: String, at: Double)]

  /// - Parameter phases: those that have begun, by name, with seconds since 1970.
  public init(phases: [(name: String, at: Double)] = []) { self.phases = phases }

  public mutating func begin(_ phase: RunPhase, at now: Double) {
    phases.append((phase.name, now))
  }

  /// Seconds since the run began.
  public func elapsed(at now: Double) -> Double { phases.first.map { now - $0.at } ?? 0 }

  /// Seconds until the run ends; nil if the time of a remaining phase is not known.
  ///
  /// - Parameter expected: all phases that the recipe expects to go through, in order.
  public func remaining(
    in phase: RunPhase, left: TimeLeft, expected: [PhaseForecast], with capacity: Capacity,
    at now: Double
  ) -> Double? {
    if phase == .finished { return 0 }
    guard let position = expected.firstIndex(where: { $0.phase == phase }) else { return nil }
    var seconds: Double
    switch left {
    case .measured(let measured):
      seconds = measured
    case .atLeast(let least):
      guard let whole = duration(of: expected[position], capacity) else { return nil }
      let spent = now - (phases.last?.at ?? now)
      seconds = max(least, whole - spent)
    }
    for next in expected[(position + 1)...] {
      guard let whole = duration(of: next, capacity) else { return nil }
      seconds += whole
    }
    return seconds
  }

  /// An earlier iteration tells the student's time better than FLOPs do. The time of requests
  /// follows from their number, which may change a lot between iterations.
  private func duration(of work: PhaseForecast, _ capacity: Capacity) -> Double? {
    let forecast = capacity.seconds(for: work)
    let repeatsStudentWork = work.phase.iteration ?? 0 > 1 && work.coreSeconds != 0
    return repeatsStudentWork ? usual(work.phase) ?? forecast : forecast ?? usual(work.phase)
  }

  /// The shorter of the last two phases of this kind: the run may have been stopped during one.
  private func usual(_ phase: RunPhase) -> Double? {
    func kind(_ name: String) -> Substring { name.prefix { $0 != " " } }
    return zip(phases, phases.dropFirst()).filter { kind($0.0.name) == phase.kind }.suffix(2)
      .map { $0.1.at - $0.0.at }.min()
  }
}
