extension String {
  /// The most combining marks or regional indicators in a row. Unicode's stream-safe format, which
  /// covers all languages, allows 30.
  package static let marksMax = 64

  /// Whether there are more than `marksMax` in a row. Swift takes quadratic time to hash or compare
  /// such a text, or to split it into characters.
  ///
  /// - Source: Unicode Standard Annex 15, section 13.
  package var hasTooManyMarks: Bool {
    if utf8Span.isKnownASCII { return false }
    let scalars = unicodeScalars
    var start = scalars.startIndex
    // A window is searched from its end, so that most scalars need no look-up.
    while let end = scalars.index(start, offsetBy: Self.marksMax + 1, limitedBy: scalars.endIndex) {
      guard let last = scalars[start..<end].lastIndex(where: { !isMark($0) }) else { return true }
      start = scalars.index(after: last)
    }
    return false
  }
}

private func isMark(_ scalar: Unicode.Scalar) -> Bool {
  scalar.value >= 0x300
    && (scalar.properties.isGraphemeExtend || (0x1F1E6...0x1F1FF).contains(scalar.value)
      || scalar.value == 0x200D || scalar.properties.canonicalCombiningClass != .notReordered)
}
