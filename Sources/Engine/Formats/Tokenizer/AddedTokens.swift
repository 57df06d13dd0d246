/// A token that is found in the text before any other processing.
struct AddedToken: Hashable, Sendable {
  var id: Int32
  var content: String
  /// A special token; plain text is never encoded as one.
  var isSpecial: Bool
  /// Found after normalisation instead of before.
  var isNormalized = false
  /// Found only if no word character is next to it.
  var isSingleWord = false
  /// Whether white space before and after becomes part of the token.
  var stripsLeft = false
  var stripsRight = false
}

/// Finds added tokens in text: the match that begins first and, among these, the longest.
struct AddedTokens: Sendable {
  enum Segment {
    case text([Unicode.Scalar])
    case token(Int32)
  }

  let tokens: [AddedToken]
  let ids: Set<Int32>
  let special: Set<Int32>
  /// The texts of normalised tokens, by id: they are decoded in their normalised form.
  let normalizedTexts: [Int32: String]
  /// The tokens by their first character. The longest comes first, so that the first match is the
  /// right one.
  private let matchers: [Unicode.Scalar: [(token: AddedToken, scalars: [Unicode.Scalar])]]

  init(_ tokens: [AddedToken], normalizers: [Normalizer] = []) {
    self.tokens = tokens
    ids = Set(tokens.map(\.id))
    special = Set(tokens.filter(\.isSpecial).map(\.id))
    var all: [(token: AddedToken, scalars: [Unicode.Scalar])] = []
    var normalizedTexts: [Int32: String] = [:]
    for token in tokens {
      var scalars = Array(token.content.unicodeScalars)
      if token.isNormalized {
        scalars = normalizers.reduce(scalars) { $1.apply($0) }
        normalizedTexts[token.id] = string(scalars)
      }
      if !scalars.isEmpty { all.append((token, scalars)) }
    }
    self.normalizedTexts = normalizedTexts
    all.sort { ($0.scalars.count, $1.token.id) > ($1.scalars.count, $0.token.id) }
    matchers = Dictionary(grouping: all) { $0.scalars[0] }
  }

  /// - Parameter parsesSpecialTokens: if false, special tokens are treated as plain text.
  func segments(
    _ text: [Unicode.Scalar], normalized: Bool, parsesSpecialTokens: Bool
  ) -> [Segment] {
    var segments: [Segment] = []
    var done = 0
    var index = 0
    while index < text.count {
      let found = matchers[text[index]]?.first {
        $0.token.isNormalized == normalized && text[index...].starts(with: $0.scalars)
      }
      guard let (token, scalars) = found else {
        index += 1
        continue
      }
      let match = index..<index + scalars.count
      index = match.upperBound
      if token.isSpecial, !parsesSpecialTokens { continue }
      if token.isSingleWord, !isWord(text, match) { continue }
      var start = match.lowerBound
      if token.stripsLeft {
        while start > done && text[start - 1].properties.isWhitespace { start -= 1 }
      }
      if token.stripsRight {
        while index < text.count && text[index].properties.isWhitespace { index += 1 }
      }
      if done < start { segments.append(.text(Array(text[done..<start]))) }
      segments.append(.token(token.id))
      done = index
    }
    if done < text.count { segments.append(.text(Array(text[done...]))) }
    return segments
  }
}

private func isWord(_ text: [Unicode.Scalar], _ range: Range<Int>) -> Bool {
  let touchesLeft = range.lowerBound > 0 && text[range.lowerBound - 1].isWordCharacter
  let touchesRight = range.upperBound < text.count && text[range.upperBound].isWordCharacter
  return !touchesLeft && !touchesRight
}
