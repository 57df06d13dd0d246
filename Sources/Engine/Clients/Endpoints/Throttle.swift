import ComdMessages

/// Decides when to send to a server that has turned a request away as too many.
///
/// Servers rarely say which limit was reached, so the throttle finds out. Under a limit on
/// concurrency, an answer makes room for another request, its *replacement*. Under a limit on the
/// rate, only time makes room, so replacements are refused too. In both cases, the throttle later
/// *probes*: it sends at a rising pace until the next refusal. So it keeps no estimate of a rate,
/// which would be wrong whenever a quota counts tokens, is shared, or has been reset.
struct Throttle: Sendable {
  /// When a request was sent, and how many others were in flight.
  struct Departure: Sendable {
    var time: Moment
    var load: Int
  }

  /// How many requests the server was working on at its last refusal.
  private var accepted = Int.max
  private var refusedAt = Moment.zero
  private var refusedReplacements = 0
  /// How many probes in a row have ended at the load of the refusal before them.
  private var endsAtSameLoad = 0
  /// No request is sent before this time.
  private var pausedUntil = Moment.zero
  /// Only replacements are sent before this time.
  private var probeAt = Moment.zero
  private var probeDelay = Self.pauseMin

  /// The gap after the nth request of a probe is `firstGap` / n.
  private var firstGap = Duration.zero
  private var probed = 0
  private var sentAt = Moment.zero

  private static let pauseMin = Duration.seconds(1)
  /// Probes that fail at once come at least this often, because a quota may be reset at any time.
  private static let pauseMax = Duration.seconds(4)
  /// A limit on concurrency seldom changes, and replacements keep the server busy meanwhile.
  private static let probeDelayMax = Duration.seconds(32)

  /// One refused replacement may have arrived before the server had freed its slot.
  private var limitsRate: Bool { refusedReplacements >= 2 }

  /// The end of the latest pause, during which nothing is sent.
  var resumesAt: Moment { limitsRate ? max(pausedUntil, probeAt) : pausedUntil }

  /// The earliest time for another request.
  ///
  /// - Parameter goesFirst: the request has begun the pause, and may be the first one after it.
  func nextTime(inFlight: Int, goesFirst: Bool = false) -> Moment {
    let paced = max(sentAt + firstGap / max(1, probed), resumesAt + (goesFirst ? .zero : firstGap))
    return inFlight < accepted ? paced : max(paced, probeAt)
  }

  /// - Parameter inFlight: without the new request.
  mutating func send(at now: Moment, inFlight: Int) -> Departure {
    if sentAt < pausedUntil || sentAt < probeAt && now >= probeAt { probed = 0 }
    probed += 1
    sentAt = now
    return Departure(time: now, load: inFlight)
  }

  /// Records a refusal. Requests that were already under way at the last one add no delay.
  ///
  /// - Parameter inFlight: without the refused request.
  /// - Returns: whether a pause has begun.
  @discardableResult
  mutating func refused(_ request: Departure, at now: Moment, inFlight: Int, retryAfter: Duration?)
    -> Bool
  {
    guard request.time >= refusedAt else {
      accepted = min(accepted, inFlight)
      return false
    }
    if request.time < probeAt {
      refusedReplacements += 1
      if limitsRate { probeAt = min(probeAt, now + Self.pauseMin) }
    } else {
      endProbe(at: request, now)
    }
    accepted = request.load
    refusedAt = now
    if let retryAfter { pause(retryAfter, after: request, at: now) }
    return resumesAt > now
  }

  /// Sends nothing for a while, unless the request was sent before the latest pause.
  ///
  /// - Returns: whether a pause has begun.
  @discardableResult
  mutating func pause(_ time: Duration, after request: Departure, at now: Moment) -> Bool {
    guard request.time >= pausedUntil else { return false }
    pausedUntil = now + max(time, Self.pauseMin)
    return true
  }

  private mutating func endProbe(at request: Departure, _ now: Moment) {
    endsAtSameLoad = request.load > 0 && request.load == accepted ? endsAtSameLoad + 1 : 0
    // Under a limit on the rate, a single repetition is often chance.
    let isFullAgain = endsAtSameLoad >= 2
    if isFullAgain {
      probeDelay = min(probeDelay * 2, Self.probeDelayMax)
    } else if probed == 1, firstGap > .zero {
      probeDelay = min(probeDelay * 2, Self.pauseMax)
    } else {
      probeDelay = Self.pauseMin
    }
    if isFullAgain || !limitsRate { refusedReplacements = 0 }
    probeAt = now + probeDelay
    // A probe then grows by about a quarter in the time that a refusal takes to arrive.
    firstGap = min(max((now - request.time) * 4, .milliseconds(20)), Self.pauseMin)
  }
}
