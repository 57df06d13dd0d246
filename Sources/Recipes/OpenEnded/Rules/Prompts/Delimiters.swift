import ComdData

/// The lines with which a judge's prompt delimits the question and the answers, such as
/// `[End of answer 1]`. An answer that contains one could pose as the other answer, or as an
/// instruction to the judge.
struct Delimiters {
  static let replacement = "(delimiter removed)"

  private struct Delimiter {
    /// As `comparable` returns them.
    var scalars: [Unicode.Scalar]
    /// A single word, such as `Question:`, is ordinary text unless it begins a line.
    var isWord: Bool
  }

  private var delimiters: [Delimiter] = []

  /// Takes the nearest line that is not blank on each side of the question and the answers.
  init(of template: PromptTemplate) {
    let segments = template.segments
    func isText(_ place: Int) -> Bool {
      guard segments.indices.contains(place), case .placeholder(let name) = segments[place] else {
        return false
      }
      return name != .image
    }
    for (place, segment) in segments.enumerated() {
      guard case .literal(let text) = segment, isText(place - 1) || isText(place + 1) else {
        continue
      }
      let lines = text.utf8.split(separator: 10).filter { $0.contains { $0 > 32 } }
      if isText(place - 1), let line = lines.first { add(Substring(line)) }
      if isText(place + 1), let line = lines.last { add(Substring(line)) }
    }
  }

  private mutating func add(_ line: Substring) {
    let scalars = line.unicodeScalars.compactMap(comparable)
    // Shorter ones are punctuation.
    guard scalars.count >= 3 else { return }
    let isWord =
      scalars.dropLast().allSatisfy(\.properties.isAlphabetic)
      && line.unicodeScalars.split(separator: " ").count == 1
    delimiters.append(Delimiter(scalars: scalars, isWord: isWord))
  }

  /// Replaces each delimiter in an answer by `replacement`, ignoring case, white space and
  /// invisible characters. An answer without delimiters is returned unchanged.
  func removed(from answer: String) -> String {
    let text = answer.unicodeScalars
    var result = ""
    var copied = text.startIndex
    var place = text.startIndex
    var beginsLine = true
    while place < text.endIndex {
      let start = place
      let scalar = text[place]
      place = text.index(after: place)
      guard let first = comparable(scalar) else {
        if scalar == "\n" || scalar == "\r" { beginsLine = true }
        continue
      }
      for delimiter in delimiters
      where delimiter.scalars[0] == first && (beginsLine || !delimiter.isWord) {
        guard let end = end(of: delimiter, in: text[start...]) else { continue }
        result += String(text[copied..<start]) + Self.replacement
        copied = end
        place = end
        break
      }
      beginsLine = false
    }
    return copied == text.startIndex ? answer : result + String(text[copied...])
  }

  /// The index after the delimiter, if the text begins with it.
  private func end(of delimiter: Delimiter, in text: Substring.UnicodeScalarView) -> String.Index? {
    var rest = text
    var missing = delimiter.scalars[...]
    while !missing.isEmpty {
      guard let scalar = rest.popFirst() else { return nil }
      if let found = comparable(scalar), found != missing.popFirst() { return nil }
    }
    // A word without punctuation, such as `END`, must fill its line.
    if delimiter.isWord, delimiter.scalars.last?.properties.isAlphabetic == true,
      rest.prefix(while: { $0 != "\n" }).contains(where: { comparable($0) != nil })
    {
      return nil
    }
    return rest.startIndex
  }
}

/// The scalar in its plain, lowercase form; nil if it is white space or invisible.
private func comparable(_ scalar: Unicode.Scalar) -> Unicode.Scalar? {
  guard let plain = plainForm(scalar) else { return nil }
  switch plain.value {
  case ...0x20: return nil
  case 0x41...0x5a: return Unicode.Scalar(plain.value + 0x20)
  case ..<0x80: return plain
  default:
    let properties = plain.properties
    if properties.isWhitespace || properties.isDefaultIgnorableCodePoint { return nil }
    return properties.isUppercase ? properties.lowercaseMapping.unicodeScalars.first : plain
  }
}
