import Domain

extension Duration {
  /// Parses a duration such as `250ms`, `10s`, `1.5s`, `2m` or `12h`; nil for anything else.
  public init?(written text: String) {
    let units: [(String, Double)] = [("ms", 1), ("s", 1_000), ("m", 60_000), ("h", 3_600_000)]
    guard let (number, unit) = split(text, units: units), number * unit <= 1e12 else { return nil }
    self = .milliseconds(Int64((number * unit).rounded()))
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
    let units: [(String, Double)] = [
      ("KiB", 0x1p10), ("MiB", 0x1p20), ("GiB", 0x1p30), ("TiB", 0x1p40),
      ("kB", 1e3), ("MB", 1e6), ("GB", 1e9), ("TB", 1e12), ("B", 1), ("", 1),
    ]
    guard let (number, unit) = split(text, units: units) else { return nil }
    let bytes = number * unit
    guard bytes <= Double(ClosedRange<Int>.bytes.upperBound), bytes == bytes.rounded() else {
      return nil
    }
    self = Int64(bytes)
  }

  /// The shortest string in binary units that round-trips through `init(writtenBytes:)`.
  public var writtenBytes: String {
    let units: [(Int64, String)] = [
      (1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"),
    ]
    for (unit, name) in units where self > 0 && self % unit == 0 {
      return "\(self / unit)\(name)"
    }
    return "\(self)"
  }
}

/// Decimal digits with at most one point, then exactly one of the units.
private func split(_ text: String, units: [(String, Double)]) -> (Double, Double)? {
  let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
  let rest = text.dropFirst(digits.count).drop { $0 == " " }
  guard digits.first?.isNumber == true, let number = Double(digits) else { return nil }
  return units.first { $0.0 == rest }.map { (number, $0.1) }
}
