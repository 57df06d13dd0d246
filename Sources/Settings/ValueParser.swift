import ComdDomain
import Foundation

/// Parses one kind of scalar; `allowed` describes the valid values in error messages.
struct ValueParser<Value>: Sendable {
  var allowed: String
  var read: @Sendable (String) -> Value?
  /// What an error message shows of an invalid value that may contain a secret.
  var redacted: (@Sendable (String) -> String)?
}

extension ValueParser<String> {
  static let text = ValueParser(allowed: "a non-empty string") { $0.isEmpty ? nil : $0 }

  /// A name that is safe in file names, tables and addresses.
  static let name = ValueParser(allowed: "1 to 64 letters, digits, '.', '_' or '-', no '.' first") {
    text in
    let fits = text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    return fits && (1...64).contains(text.utf8.count) && !text.hasPrefix(".") ? text : nil
  }
}

extension ValueParser<Int> {
  static func integer(_ range: ClosedRange<Int>) -> ValueParser {
    ValueParser(allowed: "an integer from \(range.lowerBound) to \(range.upperBound)") { text in
      Int(text).flatMap { range.contains($0) ? $0 : nil }
    }
  }
}

extension ValueParser<Bool> {
  static let flag = ValueParser(allowed: "true or false") { Bool($0) }
}

extension ValueParser<UInt64> {
  static let seed = ValueParser(allowed: "an integer from 0 to \(UInt64.max)") { UInt64($0) }
}

extension ValueParser<Double> {
  static func number(_ range: ClosedRange<Double>) -> ValueParser {
    ValueParser(allowed: "a number from \(range.lowerBound) to \(range.upperBound)") { text in
      decimal(text).flatMap { range.contains($0) ? $0 : nil }
    }
  }

  /// Parses a percentage into a fraction.
  static let percentage = ValueParser(allowed: "a percentage from 0 % to 100 %, like 1 %") { text in
    if text == "0" { return 0 }
    guard text.hasSuffix("%") else { return nil }
    return decimal(text.dropLast().trimmingCharacters(in: .whitespaces)).flatMap {
      (0...100).contains($0) ? $0 / 100 : nil
    }
  }

  static func number(above lower: Double, to upper: Double) -> ValueParser {
    ValueParser(allowed: "a number above \(lower), at most \(upper)") { text in
      decimal(text).flatMap { $0 > lower && $0 <= upper ? $0 : nil }
    }
  }

  static func number(from lower: Double, below upper: Double) -> ValueParser {
    ValueParser(allowed: "a number from \(lower), below \(upper)") { text in
      decimal(text).flatMap { $0 >= lower && $0 < upper ? $0 : nil }
    }
  }
}

/// Digits, point and exponent only: no `nan`, no `inf`, no hexadecimal.
private func decimal(_ text: String) -> Double? {
  text.allSatisfy { "0123456789+-.eE".contains($0) } ? Double(text) : nil
}

extension ValueParser<Duration> {
  static func time(_ range: ClosedRange<Duration>) -> ValueParser {
    ValueParser(
      allowed: "a duration from \(range.lowerBound.written) to \(range.upperBound.written),"
        + " like 250ms, 10s or 2m"
    ) { text in
      Duration(written: text).flatMap { range.contains($0) ? $0 : nil }
    }
  }
}

extension ValueParser where Value: CaseIterable & RawRepresentable<String> & Sendable {
  static var oneOf: ValueParser {
    ValueParser(allowed: "one of: " + Value.allCases.map(\.rawValue).joined(separator: ", ")) {
      Value(rawValue: $0)
    }
  }
}

extension ValueParser<Precision> {
  static func precision(isTrained: Bool) -> ValueParser {
    let usable = Precision.allCases.filter { $0.isTrainable || !isTrained }
    let names = [ModelSettings.defaultPrecisionName] + usable.map(\.rawValue)
    let why = isTrained ? "; 8-bit precisions cannot be fine-tuned" : ""
    return ValueParser(allowed: "one of: " + names.joined(separator: ", ") + why) { text in
      usable.first { $0.rawValue == text }
    }
  }
}

extension ValueParser<Endpoint> {
  static let zeroMQ = ValueParser(
    allowed: "tcp://HOST:PORT, with a port from 0 (any free port) to 65535"
  ) {
    $0.hasPrefix("tcp://") ? Endpoint(authority: $0.dropFirst("tcp://".count)) : nil
  }
}

extension ValueParser<Endpoint?> {
  static let dashboard = ValueParser(
    allowed: "HOST:PORT, with a port from 0 (any free port) to 65535, or none"
  ) { text in
    text == "none" ? .some(nil) : Endpoint(authority: text[...]).map(Optional.some)
  }
}

extension Endpoint {
  /// Parses `host:port`, with an IPv6 host in brackets.
  public init?(authority: Substring) {
    guard let colon = authority.lastIndex(of: ":") else { return nil }
    let digits = authority[authority.index(after: colon)...]
    guard digits.allSatisfy({ $0.isASCII && $0.isNumber }), let port = Int(digits),
      (0...65_535).contains(port)
    else { return nil }
    var host = authority[..<colon]
    if host.hasPrefix("["), host.hasSuffix("]") {
      host = host.dropFirst().dropLast()
    } else if host.contains(":") {
      return nil
    }
    guard !host.isEmpty, !host.contains(where: { $0.isWhitespace || "/[]".contains($0) }) else {
      return nil
    }
    self.init(host: String(host), port: port)
  }
}
