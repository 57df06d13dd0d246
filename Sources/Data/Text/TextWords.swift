/// Splits text in any script into words, for all filters and for ROUGE.
///
/// A word is a run of letters, digits and their accents in the `folded` text. In scripts that are
/// written without spaces (Chinese, Japanese, Thai, Lao, Khmer, Burmese), each letter is a word.
/// For ASCII text this matches the `rouge-score` package, which drops other scripts.
///
/// Words are compared by canonical equivalence: `é` equals `e` with a combining accent.
///
/// - Source: Lin 2004, and the `rouge-score` package without its stemmer.
public func words(of text: String) -> [String] {
  var bytes = Array(text.utf8)
  guard bytes.contains(where: { $0 >= 0x80 }) else {
    for index in bytes.indices where (UInt8(ascii: "A")...UInt8(ascii: "Z")) ~= bytes[index] {
      bytes[index] |= 0x20
    }
    return bytes.split { !isWordPart(Unicode.Scalar($0)) }.map {
      String(decoding: $0, as: UTF8.self)
    }
  }
  var words: [String] = []
  var word = String.UnicodeScalarView()
  /// The word is a letter of a script without spaces: only accents can follow.
  var isWhole = false
  func finish() {
    if !word.isEmpty { words.append(String(word)) }
    word = String.UnicodeScalarView()
    isWhole = false
  }
  for scalar in folded(text).unicodeScalars {
    if scalar.isASCII {
      let isPart = isWordPart(scalar)
      if isWhole || !isPart { finish() }
      if isPart { word.append(scalar) }
      continue
    }
    switch scalar.properties.generalCategory {
    case .nonspacingMark, .spacingMark, .enclosingMark:
      if !word.isEmpty { word.append(scalar) }
    case .lowercaseLetter, .uppercaseLetter, .titlecaseLetter, .modifierLetter, .otherLetter,
      .decimalNumber, .letterNumber, .otherNumber:
      let isAlone = needsNoSpaces(scalar)
      if isAlone || isWhole { finish() }
      word.append(scalar)
      isWhole = isAlone
    default: finish()
    }
  }
  finish()
  return words
}

/// For a folded character of ASCII.
private func isWordPart(_ scalar: Unicode.Scalar) -> Bool {
  ("a"..."z").contains(scalar) || ("0"..."9").contains(scalar)
}

/// The `words` of a text, without articles, auxiliary verbs and phrases such as "in the image".
/// Only English ones are known: in another language, every word is a content word.
public func contentWords(of text: String) -> [String] {
  words(of: text).filter { !fillerWords.contains($0) }
}

private let fillerWords = Set(
  words(
    of: """
      a an the this that these those there here it its s is are be do does has have can could you
      please see seen visible in of image picture photo photograph show shows shown
      """))

/// Normalizes text for comparison: lowercases it, maps full-width characters and the digits of all
/// scripts to ASCII, and removes invisible characters such as soft hyphens.
///
/// Distinctions that uppercasing loses are removed too: ς becomes σ, ß becomes ss, Greek letters
/// lose their accents, and the Turkish İ, I and ı all become i.
public func folded(_ text: String) -> String {
  if text.utf8.allSatisfy({ $0 < 0x80 }) { return text.lowercased() }
  var folded = String.UnicodeScalarView()
  for scalar in text.unicodeScalars.lazy.compactMap(plainForm) {
    let isCased = scalar.properties.changesWhenCaseMapped
    let upper = isCased ? scalar.properties.uppercaseMapping : String(scalar)
    for letter in upper.unicodeScalars.flatMap(\.properties.lowercaseMapping.unicodeScalars)
    where letter != "\u{307}" || folded.last != "i" {
      folded.append(letter)
    }
  }
  return String(String(folded).map { withoutAccent[$0] ?? $0 })
}

/// Maps full-width characters and digits of other scripts to ASCII; nil for invisible characters.
/// The zero-width space is kept, because it separates words.
package func plainForm(_ scalar: Unicode.Scalar) -> Unicode.Scalar? {
  switch scalar.value {
  case ..<0x80, 0x200B: return scalar
  case 0x3000: return " "
  case 0xFF01...0xFF5E: return Unicode.Scalar(scalar.value - 0xFEE0)
  default: break
  }
  let properties = scalar.properties
  if properties.generalCategory == .format { return nil }
  if properties.numericType == .decimal, let digit = properties.numericValue.flatMap(Int.init) {
    return Unicode.Scalar(UInt8(ascii: "0") + UInt8(digit))
  }
  return scalar
}

/// Whether the text begins with ASCII or an accented Latin letter.
public func isLatin(_ text: some StringProtocol) -> Bool {
  guard let first = text.unicodeScalars.first else { return false }
  return first.value < 0x250 || (0x1E00...0x1EFF).contains(first.value)
}

private let withoutAccent: [Character: Character] = [
  "ά": "α", "έ": "ε", "ή": "η", "ί": "ι", "ό": "ο", "ύ": "υ", "ώ": "ω", "ΐ": "ϊ", "ΰ": "ϋ",
]

/// Whether a letter belongs to a script that is written without spaces between words.
private func needsNoSpaces(_ scalar: Unicode.Scalar) -> Bool {
  switch scalar.value {
  case 0x0E00...0x0EFF, 0x1000...0x109F, 0x1780...0x17FF, 0x3040...0x30FF, 0x31F0...0x31FF,
    0xFF66...0xFF9F:
    true
  default: scalar.properties.isIdeographic
  }
}
