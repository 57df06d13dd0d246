import Distillation
public import Domain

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
  /// - Parameter left: seconds to the end of the current phase, if they are known.
  public func remaining(in phase: RunPhase, left: Double?, iterations: Int, at now: Double)
    -> Double?
  {
    if phase == .finished { return 0 }
    var seconds: Double
    if let left {
      seconds = left
    } else if let usual = usual(phase), let last = phases.last {
      seconds = max(0, usual - (now - last.at))
    } else {
      return nil
    }
    let selects = phases.contains { $0.name == RunPhase.selecting(iteration: 1).name }
    func following(_ phase: RunPhase) -> RunPhase {
      guard selects, case .evaluating(let iteration) = phase else {
        return phase.next(iterations: iterations)
      }
      return iteration < iterations ? .selecting(iteration: iteration) : .finished
    }
    var next = following(phase)
    while next != .finished {
      guard let usual = usual(next) else { return nil }
      seconds += usual
      next = following(next)
    }
    return seconds
  }

  /// The shorter of the last two phases of this kind: the run may have been stopped during one.
  private func usual(_ phase: RunPhase) -> Double? {
    func kind(_ name: String) -> Substring { name.prefix { $0 != " " } }
    let wanted = kind(phase.name)
    return zip(phases, phases.dropFirst()).filter { kind($0.0.name) == wanted }.suffix(2)
      .map { $0.1.at - $0.0.at }.min()
  }
}
