import ComdMessages

extension Duration {
  /// Parses a duration such as `250ms`, `10s`, `1.5s`, `2m` or `12h`; nil for anything else.
  public init?(written text: String) {
    let units: [String: Double] = ["ms": 1, "s": 1_000, "m": 60_000, "h": 3_600_000]
    guard let milliseconds = quantity(text, units: units), milliseconds <= 1e12 else { return nil }
    self = .milliseconds(Int64(milliseconds.rounded()))
  }

  /// The shortest string that round-trips through `init(written:)`, in whole milliseconds.
  public var written: String {
    if milliseconds == 0 { return "0s" }
    for (unit, name) in [(3_600_000, "h"), (60_000, "m"), (1_000, "s")] as [(Int64, String)]
    where milliseconds % unit == 0 {
      return "\(milliseconds / unit)\(name)"
    }
    return "\(milliseconds)ms"
  }
}

extension Int64 {
  /// Parses a size such as `512`, `64KiB`, `8GiB` or `20MB`; nil for anything else.
  ///
  /// `KiB`, `MiB`, `GiB`, `TiB` are powers of 1024; `kB`, `MB`, `GB`, `TB` powers of 1000. At most
  /// 256 TiB.
  public init?(writtenBytes text: String) {
    let units: [String: Double] = [
      "KiB": 0x1p10, "MiB": 0x1p20, "GiB": 0x1p30, "TiB": 0x1p40,
      "kB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12, "B": 1, "": 1,
    ]
    guard let bytes = quantity(text, units: units) else { return nil }
    guard bytes <= Double(ClosedRange<Int>.bytes.upperBound), bytes == bytes.rounded() else {
      return nil
    }
    self = Int64(bytes)
  }
}

/// Parses decimal digits with at most one point, followed by exactly one of the units.
///
/// - Returns: the number times the unit's factor.
private func quantity(_ text: String, units: [String: Double]) -> Double? {
  let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
  let unit = text.dropFirst(digits.count).drop { $0 == " " }
  guard digits.first?.isNumber == true, let number = Double(digits),
    let factor = units[String(unit)]
  else { return nil }
  return number * factor
}
