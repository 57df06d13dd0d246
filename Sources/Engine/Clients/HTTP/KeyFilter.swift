package import Foundation

/// Redacts an API key from a server's replies, so that it never reaches a log, the status or the
/// store. Matches the key verbatim, percent-encoded and in base64 at any offset, and fragments of
/// each.
package struct KeyFilter {
  /// Shorter fragments would also match unrelated text.
  private static let fragmentBytes = 12
  /// The fragments to search for, by length in bytes, each packed into one integer.
  private var fragments: [Int: Set<UInt128>] = [:]

  /// - Parameter others: more secrets, such as those in the request's URL.
  package init(_ key: String?, others: [String] = []) {
    var secrets = [key ?? ""]
    if let basic = key, basic.hasPrefix("Basic ") {
      let encoded = String(basic.dropFirst(6))
      let plain = Data(base64Encoded: encoded).map { String(decoding: $0, as: UTF8.self) } ?? ""
      secrets = [encoded, plain, String(plain.drop { $0 != ":" }.dropFirst())]
    }
    for secret in secrets + others where Self.isSecret(secret) {
      let percents = secret.addingPercentEncoding(withAllowedCharacters: .alphanumerics) ?? secret
      for form in [secret, percents, percents.lowercased()] + base64(secret) { add(form) }
    }
  }

  /// For servers that need no key, users pass a word such as `EMPTY`, which answers may contain.
  private static func isSecret(_ text: String) -> Bool {
    text.utf8.count >= fragmentBytes || (text.utf8.count >= 6 && text.contains(where: \.isNumber))
  }

  private mutating func add(_ form: String) {
    let bytes = Array(form.utf8)
    let length = min(bytes.count, Self.fragmentBytes)
    for start in 0...(bytes.count - length) {
      let fragment = bytes[start..<start + length].reduce(UInt128(0)) { $0 << 8 | UInt128($1) }
      fragments[length, default: []].insert(fragment)
    }
  }

  package func cleaned(_ text: String) -> String {
    var isHidden: [Bool] = []
    for (length, fragments) in fragments {
      let mask = UInt128.max >> (128 - 8 * length)
      var last: UInt128 = 0
      for (place, byte) in text.utf8.enumerated() {
        last = (last << 8 | UInt128(byte)) & mask
        guard place + 1 >= length, fragments.contains(last) else { continue }
        if isHidden.isEmpty { isHidden = Array(repeating: false, count: text.utf8.count) }
        for hidden in (place + 1 - length)...place { isHidden[hidden] = true }
      }
    }
    if isHidden.isEmpty { return text }
    var kept: [UInt8] = []
    for (place, byte) in text.utf8.enumerated() {
      if !isHidden[place] {
        kept.append(byte)
      } else if place == 0 || !isHidden[place - 1] {
        kept += Array("[key]".utf8)
      }
    }
    return String(decoding: kept, as: UTF8.self)
  }

  /// In JSON, each string is filtered separately, since the key may be written with escapes.
  package func cleaned(_ data: Data) -> Data {
    if fragments.isEmpty { return data }
    guard let object = try? JSONSerialization.jsonObject(with: data, options: .fragmentsAllowed)
    else {
      let text = String(decoding: data, as: UTF8.self)
      let clean = cleaned(text)
      return clean == text ? data : Data(clean.utf8)
    }
    var isClean = true
    let clean = cleaned(object, &isClean)
    if isClean { return data }
    return (try? JSONSerialization.data(withJSONObject: clean, options: .fragmentsAllowed))
      ?? Data()
  }

  private func cleaned(_ value: Any, _ isClean: inout Bool) -> Any {
    switch value {
    case let text as String:
      let clean = cleaned(text)
      if clean != text { isClean = false }
      return clean
    case let list as [Any]: return list.map { cleaned($0, &isClean) }
    case let object as [String: Any]:
      return Dictionary(
        object.map { (cleaned($0, &isClean) as? String ?? "", cleaned($1, &isClean)) },
        uniquingKeysWith: { first, _ in first })
    default: return value
    }
  }
}

/// The base64 encodings of a string embedded in a longer one, at each of the three alignments,
/// without the characters that depend on the surrounding text.
private func base64(_ text: String) -> [String] {
  (0..<3).map { offset in
    let encoded = Data([UInt8](repeating: 0, count: offset) + text.utf8).base64EncodedString()
    return String(
      encoded.prefix((offset + text.utf8.count) * 8 / 6).dropFirst((offset * 8 + 5) / 6))
  }
}
