import ComdMessages

/// The clock for all timeouts. It stops while the coordinator's own loop is stalled.
///
/// After a coordinator was suspended for half a minute, every worker seems to have been silent for
/// half a minute, although heartbeats are waiting in the coordinator's inbox. So when two events
/// are much further apart than `tickEvery`, the gap is not counted, and workers are given more time
/// for a while.
///
/// - Source: Dadgar, Phillips & Currey 2018, "Lifeguard": local health awareness in SWIM.
struct StallCompensatedClock: Sendable {
  private let tickEvery: Duration
  private var latest: Moment
  private var stalled: Duration = .zero
  /// Factor on the allowed silence of workers: 1 while the loop runs normally, at most 8.
  private(set) var patience: Double = 1

  init(tickEvery: Duration, at now: Moment) {
    self.tickEvery = tickEvery
    latest = now
  }

  /// Time at the latest event, without stalls.
  var now: Moment { Moment(sinceStart: latest.sinceStart - stalled) }

  /// Advances to an event's moment; returns the length of the stall before it, if there was one.
  mutating func advance(to moment: Moment) -> Duration? {
    let gap = max(moment - latest, .zero)
    latest = max(latest, moment)
    guard gap > tickEvery * 4 else {
      patience = max(1, patience * 0.99)
      return nil
    }
    stalled += gap - tickEvery
    patience = min(8, patience * 2)
    return gap - tickEvery
  }
}
