/// Times consecutive stages of a computation.
struct Stopwatch {
  private var start = ContinuousClock.now

  /// Seconds since the last call, or since the stopwatch was made.
  mutating func lap() -> Double {
    let now = ContinuousClock.now
    defer { start = now }
    return (now - start) / .seconds(1)
  }

  mutating func exclude(_ time: Duration) { start += time }
}
