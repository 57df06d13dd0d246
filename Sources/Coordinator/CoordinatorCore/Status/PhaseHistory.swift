public import ComdDomain

/// When the phases of a live run began. From how long they took in earlier iterations, it tells how
/// much time remains.
public struct PhaseHistory: Sendable {
  /// In the order in which they began. The name begins with the kind of the phase.
  private var phases: [(name: String, at: Double)]

  /// - Parameter phases: those that have begun, by name, with seconds since 1970.
  public init(phases: [(name: String, at: Double)] = []) { self.phases = phases }

  public mutating func begin(_ phase: RunPhase, at now: Double) {
    phases.append((phase.name, now))
  }

  /// Seconds since the run began.
  public func elapsed(at now: Double) -> Double { phases.first.map { now - $0.at } ?? 0 }

  /// Seconds until the run ends; nil until each kind of phase that is still to come has been seen
  /// once.
  ///
  /// - Parameters:
  ///   - left: seconds to the end of the current phase, if they are known.
  ///   - expected: all phases that the recipe expects to go through, in order.
  public func remaining(in phase: RunPhase, left: Double?, expected: [RunPhase], at now: Double)
    -> Double?
  {
    if phase == .finished { return 0 }
    guard let position = expected.firstIndex(of: phase) else { return nil }
    var seconds: Double
    if let left {
      seconds = left
    } else if let usual = usual(phase), let last = phases.last {
      seconds = max(0, usual - (now - last.at))
    } else {
      return nil
    }
    for next in expected[(position + 1)...] {
      guard let usual = usual(next) else { return nil }
      seconds += usual
    }
    return seconds
  }

  /// The shorter of the last two phases of this kind: the run may have been stopped during one.
  private func usual(_ phase: RunPhase) -> Double? {
    func kind(_ name: String) -> Substring { name.prefix { $0 != " " } }
    return zip(phases, phases.dropFirst()).filter { kind($0.0.name) == phase.kind }.suffix(2)
      .map { $0.1.at - $0.0.at }.min()
  }
}
