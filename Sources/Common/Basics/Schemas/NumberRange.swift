/// The numbers that a schema allows: plain decimals of at most 15 digits, which an f64 holds
/// exactly enough to be compared with the bounds.
public struct NumberRange: Hashable, Sendable {
  /// Digits after the point: 0 for integers.
  let decimals: Int
  /// The allowed numbers, in units of the last decimal.
  let units: ClosedRange<Int>

  private static let digitsMax = 15

  struct Bound {
    var value: Double
    var isExclusive: Bool
  }

  /// - Returns: nil if no such number is within the bounds.
  init?(decimals: Int, lower: [Bound], upper: [Bound]) {
    let scale = Double(power(decimals))
    let limit = power(Self.digitsMax) - 1
    /// The fewest units that satisfy a lower bound.
    func least(_ value: Double, isExclusive: Bool) -> Int {
      let nearest = max(-2e15, min(2e15, (value * scale).rounded()))
      let fits = isExclusive ? nearest / scale > value : nearest / scale >= value
      return Int(nearest) + (fits ? 0 : 1)
    }
    let low = lower.reduce(-limit) { max($0, least($1.value, isExclusive: $1.isExclusive)) }
    let high = upper.reduce(limit) { min($0, -least(-$1.value, isExclusive: $1.isExclusive)) }
    guard low <= high else { return nil }
    self.decimals = decimals
    units = low...high
  }

  init(decimals: Int) {
    let limit = power(Self.digitsMax) - 1
    self.decimals = decimals
    units = -limit...limit
  }

  /// Bytes that make `text` an allowed number: none if it is one, nil if it begins none.
  func completion(of text: [UInt8]) -> [UInt8]? {
    let minus = UInt8(ascii: "-")
    let point = UInt8(ascii: ".")
    let isNegative = text.first == minus
    // These bounds are those of the number's magnitude. There is no negative zero.
    let low = isNegative ? max(1, -units.upperBound) : max(0, units.lowerBound)
    let high = isNegative ? -units.lowerBound : units.upperBound
    if text.isEmpty, low > high { return completion(of: [minus]).map { [minus] + $0 } }
    let unsigned = text.dropFirst(isNegative ? 1 : 0)
    let whole = unsigned.prefix { $0 != point }
    let fraction = unsigned.dropFirst(whole.count + 1)
    let hasPoint = whole.count < unsigned.count
    let zero = UInt8(ascii: "0")
    let givenDigits = whole + fraction
    let hasOnlyDigits = givenDigits.allSatisfy { (zero...zero + 9).contains($0) }
    let hasTooManyDigits = fraction.count > decimals || whole.count + decimals > Self.digitsMax
    let hasMisplacedPoint = hasPoint && (whole.isEmpty || decimals <= 0)
    let hasLeadingZero = whole.first == zero && whole.count > 1
    guard hasOnlyDigits, !hasTooManyDigits, !hasMisplacedPoint, !hasLeadingZero else { return nil }
    let given = givenDigits.reduce(0) { 10 * $0 + Int($1 - zero) }
    let isWholePartComplete = hasPoint || whole.first == zero
    let longest = isWholePartComplete ? whole.count : Self.digitsMax - decimals
    for length in max(1, whole.count)...longest {
      // The numbers with this many digits before the point that begin with the given digits.
      let open = power(length - whole.count + decimals - fraction.count)
      let first = max(low, given * open, length > 1 ? power(length - 1 + decimals) : 0)
      let last = min(high, (given + 1) * open - 1)
      for places in (hasPoint ? max(1, fraction.count) : 0)...decimals {
        let step = power(decimals - places)
        let value = (first + step - 1) / step
        guard value * step <= last else { continue }
        var digits = Array(String(value).utf8)
        digits = repeatElement(zero, count: length + places - digits.count) + digits
        if places > 0 { digits.insert(point, at: length) }
        return Array(digits.dropFirst(unsigned.count))
      }
    }
    return nil
  }
}

private func power(_ exponent: Int) -> Int { (0..<exponent).reduce(1) { value, _ in 10 * value } }
