/// Elementary functions whose results are bit-identical on every platform.
///
/// IEEE 754 fixes the results of addition, multiplication, division and the square root, but not
/// those of `exp`, `log` or `sin`. The system's libm rounds them differently from one version or
/// CPU to the next, and one such bit can change a sampled token or a step of training. These
/// functions use only the operations that IEEE 754 fixes, and Swift never fuses or reorders those.
///
/// Infinities, NaN and subnormal numbers are treated as in libm, unless a function says otherwise.
public enum PortableMath {
  /// ln 2 in two parts. The first has 32 bits, so its product with an exponent is exact.
  private static var ln2High: Double { 0x1.62e4_2feep-1 }
  private static var ln2Low: Double { 0x1.a39e_f357_93c76p-33 }
  /// Adding this rounds a number to an integer, which is then in the low bits of the sum.
  private static var rounder: Double { 0x1.8p52 }

  /// e^x, within 2 ulp.
  ///
  /// - Source: x = n ln 2 + r, and the Padé approximant of order (6, 6) for e^r.
  @inline(__always)
  public static func exp(_ argument: Double) -> Double {
    // There is no branch, so that `exp(inPlace:)` is vectorized. NaN passes both comparisons.
    let atLeast = argument < -746 ? -746 : argument
    let x = atLeast > 710 ? 710 : atLeast
    let shifted = x * 0x1.7154_7652_b82fep0 + rounder
    let n = shifted - rounder
    let r = (x - n * ln2High) - n * ln2Low
    let square = r * r
    let even = 1 + square * (5.0 / 44 + square * (1.0 / 792 + square * (1.0 / 665_280)))
    let twiceOdd = r * (1 + square * (1.0 / 33 + square * (1.0 / 7_920)))
    let growth = 1 + twiceOdd / (even - 0.5 * twiceOdd)
    // 2^n is applied as two factors, so that neither overflows.
    let biasedExponents = shifted.bitPattern &- rounder.bitPattern &+ 2 * 1_023
    let half = biasedExponents >> 1
    return growth * Double(bitPattern: half << 52)
      * Double(bitPattern: (biasedExponents &- half) << 52)
  }

  /// Replaces each value by its `exp`, several at a time.
  public static func exp(inPlace values: inout [Double]) {
    for index in values.indices { values[index] = exp(values[index]) }
  }

  /// The natural logarithm, within 3 ulp.
  ///
  /// - Source: x = m 2^n with m from √½ to √2, and the series of NIST DLMF 4.6.4 for ln m.
  public static func log(_ x: Double) -> Double {
    guard x > 0 else { return x == 0 ? -.infinity : .nan }
    guard x.isFinite else { return x }
    guard x.isNormal else { return log(x * 0x1p64) - 64 * (ln2High + ln2Low) }
    let exponent = Int(truncatingIfNeeded: x.bitPattern &- 0.5.squareRoot().bitPattern) >> 52
    let m = Double(bitPattern: x.bitPattern &- UInt64(truncatingIfNeeded: exponent << 52))
    let s = (m - 1) / (m + 1)
    let s2 = s * s
    let s4 = s2 * s2
    // Alternate terms are summed apart, which halves the latency.
    let first = 2.0 / 3 + s4 * (2.0 / 7 + s4 * (2.0 / 11 + s4 * (2.0 / 15 + s4 * (2.0 / 19))))
    let second = 2.0 / 5 + s4 * (2.0 / 9 + s4 * (2.0 / 13 + s4 * (2.0 / 17 + s4 * (2.0 / 21))))
    let n = Double(exponent)
    return n * ln2High + (2 * s + (s * (s2 * first + s4 * second) + n * ln2Low))
  }

  /// The decimal logarithm. For a power of ten, it may be just below or above the integer.
  public static func log10(_ x: Double) -> Double { log(x) / log(10) }

  /// x^y for x ≥ 0. The relative error is about |y ln x| + 1 times that of `log`.
  public static func pow(_ x: Double, _ y: Double) -> Double { y == 0 ? 1 : exp(y * log(x)) }

  /// x^n by repeated squaring, within |n| ulp. Powers of ten from 1 to 10^22 are exact.
  public static func pow(_ x: Double, integer n: Int) -> Double {
    var result = 1.0
    var factor = x
    var remaining = n.magnitude
    while remaining > 0 {
      if remaining % 2 == 1 { result *= factor }
      factor *= factor
      remaining /= 2
    }
    return n < 0 ? 1 / result : result
  }

  /// The sine of an angle in radians, within 3e-16 for angles up to a million. Beyond that, the
  /// error is that of rounding the angle. From 2^50 on, the result is NaN.
  public static func sin(_ x: Double) -> Double { sine(x, plusQuarterTurns: 0) }

  /// The cosine, with the accuracy of `sin`.
  public static func cos(_ x: Double) -> Double { sine(x, plusQuarterTurns: 1) }

  /// ln Γ(x) for x > 0, within 1e-13 times the larger of 1 and the result.
  ///
  /// - Source: Stirling's series, NIST DLMF 5.11.1, after the recurrence 5.5.1.
  public static func logGamma(_ x: Double) -> Double {
    guard x > 0 else { return x == 0 ? .infinity : .nan }
    var z = x
    var product = 1.0
    while z < 16 {
      product *= z
      z += 1
    }
    let w = 1 / (z * z)
    let series = 1.0 / 12 - w * (1.0 / 360 - w * (1.0 / 1_260 - w * (1.0 / 1_680 - w / 1_188)))
    return (z - 0.5) * log(z) - z + 0.5 * log(2 * .pi) + series / z - log(product)
  }

  /// The complementary error function for x from 0 to 26, with a relative error below 1e-12.
  ///
  /// - Source: the series of NIST DLMF 7.6.2, and the continued fraction 7.9.1.
  public static func erfc(_ x: Double) -> Double {
    let bell = exp(-x * x) / Double.pi.squareRoot()
    if x < 2 {
      var series = 0.0
      for n in (1...40).reversed() { series = (series + 1) * 2 * x * x / Double(2 * n + 1) }
      return 1 - 2 * bell * x * (1 + series)
    }
    var denominator = x
    for n in (1...60).reversed() { denominator = x + Double(n) / 2 / denominator }
    return bell / denominator
  }

  /// Reduces the angle to at most π / 4, and sums the Taylor series of its sine or its cosine.
  private static func sine(_ x: Double, plusQuarterTurns extra: UInt64) -> Double {
    guard abs(x) < 0x1p50 else { return .nan }
    let shifted = x * (2 / .pi) + rounder
    let n = shifted - rounder
    // π / 2 in three parts. The first two have 33 bits, so their products with n are exact.
    let r = ((x - n * 0x1.921f_b544p0) - n * 0x1.0b46_11a6p-34) - n * 0x1.3198_a2e0_37073p-69
    let quarterTurns = shifted.bitPattern &+ extra
    let isSine = quarterTurns % 2 == 0
    var series = 1.0
    for term in (1...8).reversed() {
      let inverse =
        isSine ? 1 / Double(2 * term * (2 * term + 1)) : 1 / Double(2 * term * (2 * term - 1))
      series = 1 - series * (r * r * inverse)
    }
    let value = isSine ? r * series : series
    return quarterTurns % 4 < 2 ? value : -value
  }
}

extension Double {
  /// The product of the number with itself.
  public var squared: Double { self * self }
}
