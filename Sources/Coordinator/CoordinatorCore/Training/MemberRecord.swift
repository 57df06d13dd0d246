import ComdMessages

/// A worker's reliability record across training runs, keyed by name. A process can leave and
/// rejoin at will, but its name is bound to its key.
///
/// After a wait for a worker times out, training does not wait for it again until it has completed
/// some steps, twice as many each time. It may always take part when it is ready, so a slow worker
/// can still join.
struct MemberRecord: Sendable {
  /// How often a wait for this worker has timed out.
  private(set) var waits = 0
  /// Steps that it must complete before training waits for it again.
  private(set) var stepsOwed = 0
  /// How often it was late or failed since `stepsOwed` was last 0.
  private(set) var suspensions = 0
  /// Excluded until this time, because it was late or failed.
  var suspendedUntil: Moment?
  /// How often it was excluded as a straggler.
  var timesSlow = 0
  /// Permanently excluded, because its sums were wrong.
  var isExcluded = false
  /// Names of the members whose votes its own votes contradicted.
  var contradicted: Set<String> = []
  /// Names of the members that could not reach it at some time.
  var unreachableFrom: Set<String> = []
  /// Until this time, its link reports do not delay the others.
  var linksIgnoredUntil: Moment?

  private static let waitsMax = 16
  /// An unreliable worker is excluded for at most two hours.
  private static let suspensionsMax = 11
  /// After this many suspensions, the state that it claims to hold is no longer relied on.
  private static let suspensionsTrusted = 3

  var isAwaited: Bool { stepsOwed == 0 && !isExcluded }
  var isTrusted: Bool { !isExcluded && suspensions <= Self.suspensionsTrusted }

  mutating func recordDelay() {
    waits = min(waits + 1, Self.waitsMax)
    stepsOwed = 1 << waits
  }

  /// - Parameter time: half the time of the first suspension; each further one takes twice as long.
  mutating func suspend(for time: Duration, at now: Moment) {
    suspensions = min(suspensions + 1, Self.suspensionsMax)
    suspendedUntil = now + time * (1 << suspensions)
  }

  /// Records that it has computed or summed in a committed step.
  mutating func tookPart() {
    stepsOwed = max(0, stepsOwed - 1)
    if stepsOwed == 0 { suspensions = 0 }
  }
}
