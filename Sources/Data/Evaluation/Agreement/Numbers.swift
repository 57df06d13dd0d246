// Numbers, in digits or in words.

extension Language {
  /// The number with which the tokens begin, in a form that is the same for all of its spellings.
  func firstNumber(in tokens: ArraySlice<Token>) -> (digits: String, length: Int)? {
    guard let first = tokens.first else { return nil }
    if first.isNumeral {
      // A score or a range is one answer: "5 to 3".
      let next = Array(tokens.dropFirst().prefix(2))
      if next.count == 2, ["to", "zu", "bis", "à", "a", "比"].contains(next[0].text),
        next[1].isNumeral
      {
        return (first.text + "-" + next[1].text, 3)
      }
      return (canonicalNumeral(first.text), 1)
    }
    guard var value = value(of: first.text) else { return nil }

    var length = 1
    while true {
      let isLinked = tokens.dropFirst(length).first.map { links.contains($0.text) } == true
      let step = isLinked ? 2 : 1
      guard let word = tokens.dropFirst(length + step - 1).first?.text,
        let next = self.value(of: word),
        let combined = combine(value, next, isLinked: isLinked)
      else { break }
      value = combined
      length += step
    }
    // Chinese numerals are also syllables of other words, such as that for a triangle.
    let following = tokens.dropFirst(length).first
    let isSyllable =
      self == .chinese && following?.text.first?.isHan == true && !isMeasureWord(following)
    return isSyllable ? nil : ("\(value)", length)
  }

  /// A time of day that is not written with a colon, such as "half past four" or "7 h 15".
  func firstTime(in tokens: ArraySlice<Token>) -> (digits: String, length: Int)? {
    func hour(at offset: Int) -> (value: Int, length: Int)? {
      guard let number = firstNumber(in: tokens.dropFirst(offset)), let value = Int(number.digits),
        (1...24).contains(value)
      else { return nil }
      return (value, number.length)
    }
    func time(_ minutes: Int) -> String {
      "\(minutes < 60 ? 12 : minutes / 60):\(minutes % 60 / 10)\(minutes % 10)"
    }
    if let before = minutesBeforeHour.longestMatch(in: tokens), let hour = hour(at: before.length) {
      return (time(60 * hour.value + before.value), before.length + hour.length)
    }
    guard let hour = hour(at: 0) else { return nil }
    let rest = tokens.dropFirst(hour.length)
    if let after = minutesAfterHour.longestMatch(in: rest) {
      return (time(60 * hour.value + after.value), hour.length + after.length)
    }
    guard let mark = rest.first?.text, ["h", "heures", "uhr", "点"].contains(mark),
      let minutes = Int(rest.dropFirst().first?.text ?? ""), (1..<60).contains(minutes)
    else { return nil }
    return (time(60 * hour.value + minutes), hour.length + 2)
  }

  private var links: [String] { ["and", "et", "y"] }

  private func value(of word: String) -> Int? {
    // A student may answer in English, whatever the language of the question.
    if let value = vocabulary.numbers[word] ?? Language.english.vocabulary.numbers[word] {
      return value
    }
    guard self == .german else { return nil }
    // German puts the ones first: "dreiundzwanzig".
    let parts = word.split(separator: "und").compactMap { vocabulary.numbers[String($0)] }
    return parts.count == 2 ? parts[0] + parts[1] : nil
  }

  /// The value of two consecutive number words; nil if they are separate numbers.
  private func combine(_ value: Int, _ next: Int, isLinked: Bool) -> Int? {
    guard (1..<1_000_000).contains(value), next > 0 else { return nil }
    let ones = value % 10
    let isTens = self == .chinese && next == 10 || self == .french && next == 20 && ones == 4
    if !isLinked, isTens, ones > 0 { return value - ones + ones * next }
    if !isLinked, next >= 100, value % 1_000 > 0, value % 1_000 < next {
      return value - value % 1_000 + value % 1_000 * next
    }
    if value % 100 == 0, next < 100 || value % 1_000 == 0 && next < 1_000 { return value + next }
    if isLinked, self == .english { return nil }
    // French counts "soixante-douze".
    let limit = self == .french && value % 20 == 0 ? 20 : 10
    return ones == 0 && next < limit ? value + next : nil
  }

  /// Removes thousands separators, and zeros that do not change a number or a time.
  private func canonicalNumeral(_ numeral: String) -> String {
    if numeral.contains(":") {
      let time = numeral.hasSuffix(":00") ? numeral.dropLast(3) : numeral[...]
      return String(time.count > 1 && time.first == "0" ? time.dropFirst() : time)
    }
    let separator: Character = self == .english || self == .chinese ? "," : "."
    let groups = numeral.split(separator: separator)
    let isGrouped = groups.dropFirst().allSatisfy { $0.prefix(while: \.isNumber).count == 3 }
    var digits = (isGrouped ? groups.joined() : numeral).replacing(",", with: ".")
    guard digits.count(where: { $0 == "." }) == 1 else { return digits }
    while digits.last == "0" { digits.removeLast() }
    return digits.last == "." ? String(digits.dropLast()) : digits
  }
}

/// The expressions that precede an hour, and those that follow it, with the minutes that they add.
private let minutesBeforeHour = Expressions([
  30: "half_past", 15: "quarter_past viertel_nach", -15: "quarter_to viertel_vor", -30: "halb",
])
private let minutesAfterHour = Expressions([
  30: "thirty heures_et_demie y_media 点半", 15: "heures_et_quart y_cuarto 点一刻",
  -15: "heures_moins_le_quart menos_cuarto",
])
