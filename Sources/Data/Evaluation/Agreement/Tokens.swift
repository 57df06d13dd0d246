/// A word, a number or a punctuation mark, in lower case.
struct Token {
  /// Punctuation is reduced to these, which end a sentence or a clause.
  static let sentenceEnd = "."
  static let comma = ","
  static let colon = ":"

  var text: String
  var isEmphasized = false

  var isPunctuation: Bool { [Self.sentenceEnd, Self.comma, Self.colon].contains(text) }
  var isNumeral: Bool { text.last?.isASCIIDigit == true && text.first?.isLetter == false }
}

/// Splits a text into tokens. Each Chinese character is a token, and the items of a Markdown list
/// are separated by commas.
func tokens(of text: String) -> [Token] {
  let plain = folded(withSharps(text)).replacing("’", with: "'").replacing("n't", with: " not")
  let lines = plain.split(whereSeparator: \.isNewline)
  var tokens: [Token] = []
  for line in lines {
    let item = lines.count > 1 ? withoutListMarker(line) : nil
    if let last = tokens.last, !last.isPunctuation {
      tokens.append(Token(text: item == nil ? Token.sentenceEnd : Token.comma))
    }
    var scanner = LineScanner(item ?? line)
    while let token = scanner.next() { tokens.append(token) }
  }
  return tokens
}

/// The text of a list's item; nil if the line is none.
private func withoutListMarker(_ line: Substring) -> Substring? {
  let parts = line.split(separator: " ", maxSplits: 1)
  guard parts.count == 2, let last = parts[0].last else { return nil }
  let isBullet = parts[0].count == 1 && "-*•".contains(last)
  let isNumber = ".)".contains(last) && Int(parts[0].dropLast()) != nil
  return isBullet || isNumber ? parts[1] : nil
}

private struct LineScanner {
  private let characters: [Character]
  private var position = 0
  private var isEmphasized = false
  private var lastWord = ""

  init(_ line: Substring) { characters = Array(line) }

  mutating func next() -> Token? {
    while position < characters.count {
      if let text = scan() { return Token(text: text, isEmphasized: isEmphasized) }
    }
    return nil
  }

  /// Advances by at least one character, and returns nil for one that means nothing.
  private mutating func scan() -> String? {
    let first = character(at: 0)
    let previous = character(at: -1)
    let following = character(at: 1)
    let isSign = "-−".contains(first) && following.isASCIIDigit && !previous.isWordPart
    if first.isASCIIDigit || isSign { return scanNumeral() }
    if first.isHan { return take(1) }
    if first.isLetter || first == "'" && previous.isLetter && following.isLetter {
      return scanWord()
    }
    position += 1
    switch first {
    case "*" where following == "*":
      position += 1
      isEmphasized.toggle()
      return nil
    case "." where Self.titles.contains(lastWord): return nil
    case ".", "!", "?", ";", "。": return Token.sentenceEnd
    case ",", "、", "(", ")", "—", "–": return Token.comma
    case "-" where previous == " " && following == " ": return Token.comma
    // As in the grade "B-".
    case "-" where previous.isLetter && !following.isWordPart: return "-"
    case ":": return Token.colon
    case "/": return "/"
    case "`", "|", "~", "\u{FE0F}": return nil
    default:
      let isEmoji = first.unicodeScalars.contains(where: \.properties.isEmojiPresentation)
      return first.isSymbol && !isEmoji || "%&".contains(first) ? String(first) : nil
    }
  }

  /// Digits with their sign, and with the marks of a decimal, a time, a fraction or a range.
  private mutating func scanNumeral() -> String {
    var length = 1
    while character(at: length).isASCIIDigit
      || ".,:/-–".contains(character(at: length)) && character(at: length + 1).isASCIIDigit
    {
      length += 1
    }
    // A seat such as "23a" is a name. Some letters are units, as in "5g".
    let letter = character(at: length)
    let isName = letter.isASCII && letter.isLetter && !"ghkmsx".contains(letter)
    if isName, !character(at: length + 1).isLetter { length += 1 }
    return take(length).replacing("−", with: "-").replacing("–", with: "-")
  }

  /// An apostrophe ends a French elision such as "l'", and begins an English clitic such as "'s".
  private mutating func scanWord() -> String {
    var length = 1
    while character(at: length).isLetter, !character(at: length).isHan { length += 1 }
    // A few letters and digits are one name, such as "q3".
    while length <= 3, character(at: length).isASCIIDigit, character(at: 0).isASCII { length += 1 }
    let word = take(length)
    lastWord = word
    let rest = characters[position...].dropFirst().prefix(3).prefix(while: \.isLetter)
    let isElision = character(at: 0) == "'" && !rest.isEmpty && Self.elisions.contains(word)
    return isElision && rest != ["s"] ? word + take(1) : word
  }

  private static let titles: Set = ["mr", "mrs", "ms", "dr", "sr", "sra"]
  private static let elisions: Set = ["c", "d", "j", "l", "m", "n", "s", "t", "qu"]

  private func character(at offset: Int) -> Character {
    characters.indices.contains(position + offset) ? characters[position + offset] : " "
  }

  private mutating func take(_ count: Int) -> String {
    defer { position += count }
    return String(characters[position..<position + count])
  }
}

extension Character {
  var isHan: Bool { !isASCII && unicodeScalars.first?.properties.isIdeographic == true }
  fileprivate var isASCIIDigit: Bool { isASCII && isNumber }
  fileprivate var isWordPart: Bool { isASCIIDigit || isLetter && !isHan }
}
