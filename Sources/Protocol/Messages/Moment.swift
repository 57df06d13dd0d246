/// A point in time for the state machines, measured from an arbitrary origin.
///
/// State machines never read a clock; they receive a `Moment` with every event.
public struct Moment: Hashable, Comparable, Sendable {
  public var sinceStart: Duration

  public init(sinceStart: Duration) { self.sinceStart = sinceStart }

  public init(nanoseconds: Int64) { self.init(sinceStart: .nanoseconds(nanoseconds)) }

  /// Converts a clock reading at a resolution of 0.1 ms.
  public init(measured time: Duration) {
    self.init(nanoseconds: Moment(sinceStart: time).nanoseconds / 100_000 * 100_000)
  }

  /// Whole nanoseconds since the start.
  public var nanoseconds: Int64 {
    let (seconds, attoseconds) = sinceStart.components
    return seconds * 1_000_000_000 + attoseconds / 1_000_000_000
  }

  public static let zero = Moment(sinceStart: .zero)

  public static func < (a: Moment, b: Moment) -> Bool { a.sinceStart < b.sinceStart }
  public static func + (a: Moment, b: Duration) -> Moment {
    Moment(sinceStart: a.sinceStart + b)
  }
  public static func - (a: Moment, b: Moment) -> Duration { a.sinceStart - b.sinceStart }
}

extension Duration {
  /// Rounded towards zero.
  public var milliseconds: Int64 {
    components.seconds * 1000 + components.attoseconds / 1_000_000_000_000_000
  }

  public var inSeconds: Double {
    Double(components.seconds) + Double(components.attoseconds) * 1e-18
  }
}
