/// A step that turns tokens back into text; named as in `tokenizers`.
enum TokenDecoder: Hashable, Sendable {
  case byteLevel
  case replace(String, with: String)
  /// Tokens `<0x00>`…`<0xFF>` become bytes; in runs that are not UTF-8, each byte becomes a U+FFFD.
  case byteFallback
  case fuse
  /// Removes a character from the ends of every token, up to `start` and `stop` times.
  case strip(Unicode.Scalar, start: Int, stop: Int)
  case metaspace(Unicode.Scalar, PrependScheme)

  func apply(_ tokens: [String]) -> [String] {
    switch self {
    case .byteLevel:
      return [String(decoding: tokens.flatMap { ByteAlphabet.decode($0) }, as: UTF8.self)]
    case .replace(let pattern, let content):
      let pattern = Array(pattern.unicodeScalars)
      let content = Array(content.unicodeScalars)
      return tokens.map { string(replacing(pattern, content, in: Array($0.unicodeScalars))) }
    case .byteFallback: return decodeFallback(tokens)
    case .fuse: return [tokens.joined()]
    case .strip(let scalar, let start, let stop):
      return tokens.map { token in
        var scalars = Array(token.unicodeScalars)
        scalars.removeFirst(min(start, scalars.prefix { $0 == scalar }.count))
        scalars.removeLast(min(stop, scalars.reversed().prefix { $0 == scalar }.count))
        return string(scalars)
      }
    case .metaspace(let mark, let scheme):
      return tokens.enumerated().map { index, token in
        string(
          token.unicodeScalars.compactMap { scalar in
            guard scalar == mark else { return scalar }
            return index == 0 && scheme != .never ? nil : " "
          })
      }
    }
  }
}

extension Tokenizer {
  /// The beginning of `decode(tokens)` that no further token can change, for streaming.
  public func decodeSettled(_ tokens: [Int32]) -> String {
    var tokens = tokens[...]
    if decoders?.contains(.byteFallback) == true {
      // One more byte can make a whole run of byte tokens invalid. Skipped tokens do not end a run.
      while let last = tokens.last,
        added.special.contains(last) || name(of: last).map({ fallbackByte($0) != nil }) ?? true
      {
        tokens.removeLast()
      }
    }
    var text = decode(Array(tokens)).unicodeScalars
    // The remaining bytes of a UTF-8 sequence may follow.
    while text.last == "\u{FFFD}" { text.removeLast() }
    return String(text)
  }

  /// The bytes that a token adds within a text, with the space that a text's first token may lose.
  /// Empty for added tokens, which plain text never has.
  public func textBytes(of token: Int32) -> [UInt8] {
    guard let name = name(of: token), !added.ids.contains(token) else { return [] }
    if let decoders, decoders.contains(.byteLevel) || fallbackByte(name) != nil {
      return bytes(of: token)
    }
    return Array(decode([token, token]).utf8.dropFirst(decode([token]).utf8.count))
  }

  /// The bytes of one token, which may be only a part of a UTF-8 sequence.
  public func bytes(of token: Int32) -> [UInt8] {
    if let decoders, let name = name(of: token) {
      if decoders.contains(.byteLevel) { return ByteAlphabet.decode(name) }
      if decoders.contains(.byteFallback), let byte = fallbackByte(name) { return [byte] }
    }
    return Array(decode([token], keepingSpecialTokens: true).utf8)
  }
}

private func decodeFallback(_ tokens: [String]) -> [String] {
  var decoded: [String] = []
  var bytes: [UInt8] = []
  func flush() {
    if bytes.isEmpty { return }
    if let text = String(validating: bytes, as: UTF8.self) {
      decoded.append(text)
    } else {
      decoded += bytes.map { _ in "\u{FFFD}" }
    }
    bytes = []
  }
  for token in tokens {
    if let byte = fallbackByte(token) {
      bytes.append(byte)
    } else {
      flush()
      decoded.append(token)
    }
  }
  flush()
  return decoded
}

private func fallbackByte(_ token: String) -> UInt8? {
  guard token.utf8.count == 6, token.hasPrefix("<0x"), token.hasSuffix(">") else { return nil }
  return UInt8(token.dropFirst(3).dropLast(), radix: 16)
}
