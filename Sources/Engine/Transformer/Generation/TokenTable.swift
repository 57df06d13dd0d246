import ComdBasics
public import ComdFormats

/// The bytes of a tokenizer's text tokens, sorted so that those with a common prefix are adjacent.
/// Building it takes up to a second: keep one per model.
public struct TokenTable: Sendable {
  /// The bytes of each token by its id. They are empty for special tokens, which are never part of
  /// a document.
  let bytes: [[UInt8]]
  /// `shared`: the length of the prefix in common with the entry before.
  private let sorted: [(token: Int32, shared: Int)]

  public init(_ tokenizer: Tokenizer) {
    self.init((0..<Int32(tokenizer.textTokenCount)).map(tokenizer.textBytes))
  }

  init(_ bytes: [[UInt8]]) {
    self.bytes = bytes
    let ids = bytes.indices.filter { !bytes[$0].isEmpty }
      .sorted { bytes[$0].lexicographicallyPrecedes(bytes[$1]) }
    sorted = ids.enumerated().map { place, id in
      let before = place > 0 ? bytes[ids[place - 1]] : []
      return (Int32(id), zip(before, bytes[id]).prefix { $0 == $1 }.reduce(0) { sum, _ in sum + 1 })
    }
  }

  /// The tokens that can follow. A common prefix is matched once, and if it fails, all tokens that
  /// begin with it are skipped.
  func allowed(after matcher: JSONMatcher) -> [Int32] {
    var allowed: [Int32] = []
    // After each byte of the previous token that was accepted.
    var states = [matcher]
    for (token, shared) in sorted where shared < states.count {
      let text = bytes[Int(token)]
      states.removeLast(states.count - 1 - shared)
      while states.count <= text.count,
        let next = states[states.count - 1].advanced(by: CollectionOfOne(text[states.count - 1]))
      {
        states.append(next)
      }
      if states.count > text.count { allowed.append(token) }
    }
    return allowed
  }

  /// Tokens with exactly these bytes, each as long as possible; nil if that leaves a rest.
  func spell(_ text: [UInt8]) -> [Int32]? {
    var tokens = [Int32]()
    var rest = text[...]
    while !rest.isEmpty {
      guard let token = longestPrefix(of: rest) else { return nil }
      tokens.append(token)
      rest = rest.dropFirst(bytes[Int(token)].count)
    }
    return tokens
  }

  private func longestPrefix(of text: ArraySlice<UInt8>) -> Int32? {
    var low = 0
    var found = Int32?.none
    for length in 1...text.count {
      // Binary search for the first entry that does not precede this prefix.
      let prefix = text.prefix(length)
      low = (low..<sorted.count).partitioningIndex {
        !bytes[Int(sorted[$0].token)].lexicographicallyPrecedes(prefix)
      }
      guard low < sorted.count, bytes[Int(sorted[low].token)].starts(with: prefix) else { break }
      if bytes[Int(sorted[low].token)].count == length { found = sorted[low].token }
    }
    return found
  }
}
