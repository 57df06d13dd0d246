/// The maximum absolute difference, divided by the largest expected magnitude (at least `least`).
///
/// Non-finite values must match: an infinity with the same infinity, NaN with NaN. If they do not,
/// or if the counts differ, the result is infinite.
public func relativeDifference(
  _ found: [Float], _ expected: [Float], least: Float = 0
) -> Float {
  guard found.count == expected.count else { return .infinity }
  var (worst, largest) = (0 as Float, least)
  for (found, expected) in zip(found, expected) {
    if found.isFinite && expected.isFinite {
      worst = max(worst, abs(found - expected))
      largest = max(largest, abs(expected))
    } else if found != expected && !(found.isNaN && expected.isNaN) {
      return .infinity
    }
  }
  return worst == 0 ? 0 : worst / largest
}

/// Bit patterns, for exact comparison: +0 and -0 differ, and identical NaNs are equal.
public func bits(_ values: [Float]) -> [UInt32] { values.map(\.bitPattern) }
