import ComdMessages

// The metrics of published benchmarks. They reproduce VLMEvalKit's results, including its quirks,
// so that scores are comparable; `scripts/compare_scorers.py` checks this. Like Python, they work
// on code points.

typealias Scalars = [Unicode.Scalar]

/// The credit of a reply, 0…1.
func credit(_ reply: String, _ references: [String], by metric: AnswerMetric) -> Double {
  func any(_ matches: (String) -> Bool) -> Double { references.contains(where: matches) ? 1 : 0 }
  switch metric {
  case .vqaAccuracy: return vqaAccuracy(reply, references)
  case .anls: return references.map { levenshteinSimilarity(reply, $0) }.max() ?? 0
  case .relaxedAccuracy: return any { isRelaxedMatch(trimmed(reply), $0) }
  case .caselessMatch: return any { lower(trimmed($0)) == lower(trimmed(reply)) }
  case .meanCaselessMatch:
    let credits = references.map { credit(reply, [$0], by: .caselessMatch) }
    return credits.reduce(0, +) / Double(max(1, credits.count))
  case .substring:
    func plain(_ text: String) -> Scalars { lower(trimmed(text)).map { $0 == "\n" ? " " : $0 } }
    return any { !plain($0).isEmpty && plain(reply).contains(plain($0)) }
  case .formula:
    func plain(_ text: String) -> Scalars {
      Array(trimmed(text).unicodeScalars).filter { $0 != " " && $0 != "\n" }
    }
    return any { !plain($0).isEmpty && plain(reply).contains(plain($0)) }
  case .anyNear: return any { isNear(reply, $0) }
  }
}

/// Full credit if three other annotators gave the same answer, and a third for each if fewer did;
/// averaged over all leave-one-out subsets of annotators.
///
/// Unlike in VLMEvalKit, answers that normalization removes entirely, such as `A` or `+`, are
/// compared as written. Otherwise an empty reply would match them.
private func vqaAccuracy(_ reply: String, _ votes: [String]) -> Double {
  func form(_ text: String) -> [Scalars] {
    let words = vqaWords(text)
    return words.isEmpty ? [lower(trimmed(text)).filter { $0 != "." }] : words
  }
  let said = form(reply)
  let same = votes.count { form($0) == said }
  // Omitting one of the `same` annotators who agree reduces the count by one.
  func share(_ others: Int) -> Double { min(1, Double(others) / 3) }
  return (Double(same) * share(same - 1) + Double(votes.count - same) * share(same))
    / Double(max(1, votes.count))
}

/// One minus the edit distance per character; 0 if that is below one half.
private func levenshteinSimilarity(_ reply: String, _ reference: String) -> Double {
  let said = Scalars(words(lower(reply)).joined(separator: [" "]))
  let wanted = Scalars(words(lower(reference)).joined(separator: [" "]))
  let length = [reply, reference].map { $0.uppercased().unicodeScalars.count }.max() ?? 0
  guard length > 0, 2 * abs(said.count - wanted.count) <= length else { return 0 }
  let similarity = 1 - Double(levenshteinDistance(said, wanted)) / Double(length)
  return similarity < 0.5 ? 0 : similarity
}

private func isRelaxedMatch(_ reply: String, _ reference: String) -> Bool {
  func number(_ text: String) -> Double? {
    var digits = text[...]
    while digits.hasSuffix("%") { digits.removeLast() }
    // Swift also parses hexadecimal numbers.
    guard !digits.lowercased().contains("x") else { return nil }
    return Double(trimmed(String(digits))).map { text.hasSuffix("%") ? $0 / 100 : $0 }
  }
  guard let said = number(reply), let wanted = number(reference), wanted != 0 else {
    return lower(reply) == lower(reference)
  }
  return abs(said - wanted) / abs(wanted) <= 0.05
}

/// The answer that VLMEvalKit finds in a reply without asking a judge model.
enum MatchedAnswer {
  /// The letter of the only choice that is named near the end, stated after `answer is`, or quoted.
  static func letter(in reply: String, choices: [String]) -> String? {
    let allowed = letters.prefix(choices.count)
    let marks = Set(".()[],:;!*#{}".unicodeScalars)
    let said = words(reply.unicodeScalars.map { marks.contains($0) ? " " : $0 })
    let named = allowed.compactMap { letter in
      said.firstIndex(of: Scalars(letter.unicodeScalars)).map { (letter: letter, place: $0) }
    }
    if named.count == 1, named[0].place >= said.count - 4 { return named[0].letter }
    // `Z` stands for none of the choices.
    if named.isEmpty, said.contains(["Z"]) { return nil }
    let lowered = lower(reply)
    if let stated = statedLetter(words(lowered)), allowed.contains(stated) { return stated }
    guard lowered.count <= 2 * choices.reduce(0, { $0 + $1.unicodeScalars.count }) else {
      return nil
    }
    let quoted = zip(allowed, choices).filter { lowered.contains(lower($0.1)) }
    return quoted.count == 1 ? quoted[0].0 : nil
  }

  /// The first character after `answer is`, if it is one of A to D, even as the start of a word.
  private static func statedLetter(_ said: [Scalars]) -> String? {
    for place in said.indices.dropLast(2)
    where said[place].suffix(6).elementsEqual("answer".unicodeScalars)
      && said[place + 1] == ["i", "s"]
    {
      if let first = said[place + 2].first(where: { $0 != "*" }), ("a"..."d").contains(first) {
        return String(first).uppercased()
      }
    }
    return nil
  }

  /// Nil unless the reply has exactly one of the words `yes` and `no`.
  static func isYes(_ reply: String) -> Bool? {
    let said = words(withoutPunctuation(lower(reply)))
    let yes = said.contains(["y", "e", "s"])
    let no = said.contains(["n", "o"])
    return yes == no ? nil : yes
  }
}

/// VQA's normalization: no punctuation or articles, digits for number words, and contractions with
/// their apostrophes.
private func vqaWords(_ text: String) -> [Scalars] {
  let line = trimmed(text).unicodeScalars.map { $0 == "\n" || $0 == "\t" ? " " : $0 }
  return words(lower(string(withoutPunctuation(line)))).compactMap { word in
    let text = string(word)
    if ["a", "an", "the"].contains(text) { return nil }
    return spellings[text].map { Scalars($0.unicodeScalars) } ?? word
  }
}

/// A mark is deleted if it touches a space anywhere in the text, or if the text has a number with a
/// comma; otherwise it becomes a space. The first 32 periods that touch no digit are deleted.
private func withoutPunctuation(_ text: Scalars) -> Scalars {
  func isDigit(_ text: Scalars, _ place: Int) -> Bool {
    text.indices.contains(place) && text[place].properties.generalCategory == .decimalNumber
  }
  let marks = Set(#";/[]"{}()=+\_-><@`,?!"#.unicodeScalars)
  var deleted: Set<Unicode.Scalar> = []
  for place in text.indices where marks.contains(text[place]) {
    if text[place] == ",", isDigit(text, place - 1), isDigit(text, place + 1) { deleted = marks }
    if text[max(0, place - 1)...min(text.count - 1, place + 1)].contains(" ") {
      deleted.insert(text[place])
    }
  }
  let spaced: Scalars = text.filter { !deleted.contains($0) }.map { marks.contains($0) ? " " : $0 }
  let periods = Set(
    spaced.indices.filter {
      spaced[$0] == "." && !isDigit(spaced, $0 - 1) && !isDigit(spaced, $0 + 1)
    }
    .prefix(32))
  return spaced.indices.filter { !periods.contains($0) }.map { spaced[$0] }
}

/// Number words, and each contraction with one of its apostrophes missing.
private let spellings: [String: String] = {
  let numbers = "zero one two three four five six seven eight nine ten".split(separator: " ")
  var spellings = ["none": "0"]
  for (value, word) in numbers.enumerated() { spellings[String(word)] = "\(value)" }
  let contractions = [
    "n't": "ai are ca could did does do had has have is might must need ought sha should was were "
      + "wo would",
    "n't've": "could had might should would",
    "'ve": "could might must not should they we what where who would you",
    "'d": "he how it somebody someone something there they where who you",
    "'d've": "he it she somebody someone something there they we who y'all you",
    "'ll": "how it somebody someone something they what who why y'all you",
    "'re": "there they what why you",
    "'s": "he how somebody someone that there what when where who why",
    "": "ma'am o'clock 'ow's'at 'twas y'all",
  ]
  for (ending, stems) in contractions {
    for word in stems.split(separator: " ").map({ String($0) + ending }) {
      for place in word.indices where word[place] == "'" {
        spellings[String(word[..<place]) + word[place...].dropFirst()] = word
      }
    }
  }
  return spellings
}()

private func string(_ scalars: some Sequence<Unicode.Scalar>) -> String {
  String(String.UnicodeScalarView(scalars))
}

private func words(_ text: Scalars) -> [Scalars] {
  text.split(whereSeparator: \.properties.isWhitespace).map(Array.init)
}

/// Lower case, with the final form of sigma at the end of a word.
private func lower(_ text: String) -> Scalars {
  let scalars = Scalars(text.unicodeScalars)
  func isCased(_ place: Int) -> Bool {
    scalars.indices.contains(place) && scalars[place].properties.isCased
  }
  return scalars.indices.flatMap { place -> Scalars in
    if scalars[place] == "Σ", isCased(place - 1), !isCased(place + 1) { return ["ς"] }
    return Scalars(scalars[place].properties.lowercaseMapping.unicodeScalars)
  }
}
