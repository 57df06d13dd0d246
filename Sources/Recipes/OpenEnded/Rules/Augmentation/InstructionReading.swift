import ComdBasics
import ComdData
import ComdMessages

// Finds new instructions in what a chat model writes: JSON, numbered lists, bullets and tables,
// between introductions, headings, repeated examples, answers and offers of more help.

/// The instruction for each source in a reply with several; empty where the reply has none.
///
/// - Parameter isTruncated: the reply has reached its token limit, so that its end is incomplete.
/// - Returns: the instructions, and how many of them are complete for certain.
func instructions(inList reply: String, like sources: [String], isTruncated: Bool)
  -> (texts: [String], complete: Int)
{
  let structured = structuredItems(in: reply)
  let items =
    structured.map { Dictionary(uniqueKeysWithValues: zip(1..., $0.map(lines(ofItem:)))) }
    ?? listItems(in: reply, like: sources)
  let texts = zip(1..., sources).map { number, source in
    bestInstruction(among: items[number] ?? [], like: source, examples: sources) ?? ""
  }
  let last = items.keys.max() ?? 0
  return (texts, !isTruncated ? sources.count : structured == nil ? last - 1 : last)
}

/// The instruction in a reply that should have one; nil if it has none.
func instruction(in reply: String, like source: String) -> String? {
  isRefusal(reply)
    ? nil : bestInstruction(among: lines(ofItem: reply), like: source, examples: [source])
}

// MARK: - JSON

/// The strings of a reply in JSON, such as `ReplyForm.instructions`; nil for any other reply. A
/// truncated document keeps its complete strings.
func structuredItems(in reply: String) -> [String]? {
  guard let start = documentStart(in: reply) else { return nil }
  let text = reply[start...]
  let end = text.lastIndex(where: "}]".contains).map(text.index(after:)) ?? text.endIndex
  let complete = text[..<(text.ranges(of: "\",").last?.lowerBound ?? text.startIndex)]
  let candidates = [
    text[..<end], withDoubleQuotes(text[..<end]), complete + #""]}"#, complete + #""]"#,
  ]
  let documents = candidates.lazy.compactMap { try? JSONParser.parse(Array($0.utf8), .lenient) }
  guard let document = documents.first else { return text.first == "{" ? [] : nil }
  return strings(in: document)
}

/// The first bracket that opens a line, a code block or the text after a colon, and is followed by
/// a string or an object. So "[1]" and "[Counting]" begin no document.
func documentStart(in reply: String) -> String.Index? {
  reply.indices.first { index in
    guard "{[".contains(reply[index]) else { return false }
    let lead = reply[..<index].reversed().drop { $0 == " " }
    let isSetOff = lead.first.map { $0.isNewline || $0.isOne(of: ":`") } ?? true
    let next = reply[index...].dropFirst().first { !$0.isWhitespace }
    return (isSetOff || lead.starts(with: "```json".reversed()))
      && next.map("\"'{".contains) == true
  }
}

/// Turns a list of strings in Python into JSON.
private func withDoubleQuotes(_ list: Substring) -> Substring {
  let delimiters = [("['", "[\""), ("']", "\"]"), ("', ", "\", "), (", '", ", \"")]
  return delimiters.reduce(list) { $0.replacing($1.0, with: $1.1) }
}

private func strings(in value: JSONValue) -> [String] {
  switch value {
  case .string(let text): return [text]
  case .array(let items): return items.map { strings(in: $0).first ?? "" }
  case .object(let members):
    let names = ["new", "question", "instruction", "text"]
    let named = names.lazy.map { name in members.filter { $0.name.contains(name) } }
    return (named.first { !$0.isEmpty } ?? Array(members)).flatMap { strings(in: $0.value) }
  default: return []
  }
}

// MARK: - Lists

/// The lines of each item of a list, by its number from 1. A reply may have several lists, such as
/// the examples and then the new instructions, whose items are joined.
private func listItems(in text: String, like sources: [String]) -> [Int: [String]] {
  var items: [Int: [String]] = [:]
  var current: Int?
  let lines = nonBlankLines(of: text)
  for line in lines {
    if let (number, _) = numbered(line) { current = number }
    if let current { items[current, default: []] += parts(ofLine: line) }
  }
  func hasInstruction(_ lines: [String]) -> Bool {
    bestInstruction(among: lines, like: sources[0], examples: sources) != nil
  }
  if items.values.contains(where: hasInstruction) { return items }
  if isRefusal(text) { return [:] }

  // Without numbers, each instruction is an item, and so is each mark for a skipped example.
  var unnumbered: [[String]] = []
  for line in lines.flatMap(parts(ofLine:)) {
    if !unnumbered.isEmpty, sources.contains(where: { isFormatInstruction(line, of: $0) }) {
      unnumbered[unnumbered.count - 1].append(line)
    } else if isSkipMark(line) || sources.contains(where: { Candidate(line, like: $0) != nil }) {
      unnumbered.append([line])
    }
  }
  if unnumbered.count > sources.count {
    unnumbered.removeAll { item in Candidate(item[0], like: sources[0])?.repeats(sources) == true }
  }
  return Dictionary(uniqueKeysWithValues: zip(1..., unnumbered))
}

/// Splits a line such as `2. text`, `(2) text`, `### Question 2` or `| 2 | text |`.
func numbered(_ line: String) -> (number: Int, rest: String)? {
  let start = withoutBold(line).drop { $0.isOne(of: "#-•| (") }
  let label = start.prefix { $0.isLetter || $0 == " " }
  let labelWords = words(of: String(label))
  guard label.count <= 20, labelWords.allSatisfy(InstructionWords.itemLabels.contains) else {
    return nil
  }
  let digits = start.dropFirst(label.count).prefix(while: \.isNumber)
  let rest = start.dropFirst(label.count + digits.count)
  if digits.isEmpty { return nil }
  let number = Int(folded(String(digits))) ?? .max
  let hasMark = rest.first.map(".):．）：、".contains) ?? true
  guard
    hasMark && rest.dropFirst().first?.isNumber != true || rest.hasPrefix(" |")
      || rest.hasPrefix(" -")
  else { return nil }
  // The label stays, because "Example 1: …" marks a repeated example.
  let text = trimmed(rest.dropFirst(hasMark ? 1 : 2))
  return (number, labelWords.contains("example") && !text.isEmpty ? "Example: " + text : text)
}

private func lines(ofItem text: String) -> [String] {
  nonBlankLines(of: text).flatMap(parts(ofLine:))
}

/// A line without its number or bullet. The cells of a table, and both sides of an arrow, are
/// separate parts.
func parts(ofLine line: String) -> [String] {
  let bullet = line.prefix { $0.isOne(of: "-•*+>#") }
  let hasBullet = line.dropFirst(bullet.count).first == " "
  let text = numbered(line)?.rest ?? String(line.dropFirst(hasBullet ? bullet.count : 0))
  let cells = line.hasPrefix("|") ? text.split(separator: "|") : [text[...]]
  guard text.unicodeScalars.contains(where: { $0 == ">" || $0 == "→" }) else {
    return cells.filter { !$0.isEmpty }.map(trimmed)
  }
  return cells.flatMap { $0.replacing(" -> ", with: " → ").split(separator: " → ") }.map(trimmed)
}

/// Most lines have no asterisk, and are not searched character by character.
func withoutBold(_ line: String) -> String {
  line.utf8.contains(UInt8(ascii: "*")) ? line.replacing("**", with: "") : line
}

// MARK: - Instructions

/// The line that is most likely the new instruction, with the format instructions after it.
func bestInstruction(among lines: [String], like source: String, examples: [String])
  -> String?
{
  let candidates = lines.indices.compactMap { index in
    Candidate(lines[index], like: source).map { (index: index, candidate: $0) }
  }.filter { !isFormatInstruction(lines[$0.index], of: source) }
  func rank(_ candidate: Candidate) -> Int {
    if candidate.repeats(examples) { return 3 }
    if hasQuestionMark(source), !hasQuestionMark(candidate.text) { return 2 }
    return candidate.isLabeled ? 0 : 1
  }
  guard let (index, best) = candidates.min(by: { rank($0.candidate) < rank($1.candidate) })
  else { return nil }
  // An example is a good question about another image, unless the model has only quoted it.
  if lines.contains(where: isSkipMark), best.repeats(examples) { return nil }
  let formats = lines[(index + 1)...].prefix { isFormatInstruction($0, of: source) }
  return ([best.text] + formats).joined(separator: "\n")
}

/// A line that is a question or an instruction.
struct Candidate {
  /// Without its label, Markdown, quotation marks, and an appended answer.
  let text: String
  /// Whether the model has introduced it as the new question.
  let isLabeled: Bool

  /// Nil if the line is something else.
  init?(_ line: String, like source: String) {
    var text = withoutMarks(trimmed(withoutBold(line)))
    var isLabeled = false
    while let (label, rest) = splitLabel(text, like: source) {
      if label.contains(where: InstructionWords.otherLabels.contains) { return nil }
      isLabeled = isLabeled || label.contains(where: InstructionWords.questionLabels.contains)
      text = withoutMarks(rest)
    }
    text = withoutMarks(withoutAnswer(text, like: source))
    guard isInstruction(text, like: source) else { return nil }
    self.text = text
    self.isLabeled = isLabeled
  }

  func repeats(_ examples: [String]) -> Bool {
    let own = words(of: text)
    return examples.contains {
      words(of: $0) == own || words(of: nonBlankLines(of: $0).first ?? "") == own
    }
  }
}

/// Splits off what precedes a colon, if that is a label such as "New question" or "Counting", or an
/// introduction such as "Sure! Here is one".
private func splitLabel(_ text: String, like source: String) -> (label: [String], rest: String)? {
  guard let colon = text.firstIndex(where: { $0.isOne(of: ":：") }) else { return nil }
  let before = String(text[..<colon])
  let rest = trimmed(text[text.index(after: colon)...].drop(while: "*_".contains))
  let label = words(of: before)
  guard !hasQuestionMark(before), before.last?.isNumber != true || rest.first?.isNumber != true,
    label.first.map(InstructionWords.imperatives.contains) != true || label.count == 1,
    !words(of: source).starts(with: label)
  else { return nil }
  let isKnown = label.contains(where: InstructionWords.questionLabels.contains) && label.count <= 12
  let isShort =
    label.count <= 3 && label.first.map(InstructionWords.interrogatives.contains) != true
  if isChatter(before) { return (label.filter(InstructionWords.questionLabels.contains), rest) }
  return isKnown || isShort ? (label, rest) : nil
}

/// Drops what follows a question, unless it is a further question or says how to answer.
private func withoutAnswer(_ text: String, like source: String) -> String {
  var kept = text[...]
  let hasColon = text.contains { $0.isOne(of: ":：") }
  for label in InstructionWords.answerLabels where hasColon {
    guard let range = kept.firstRange(of: label), !source.contains(label) else { continue }
    kept = kept[..<range.lowerBound]
    while let last = kept.last, last.isOne(of: " (（[-–—*_") { kept.removeLast() }
  }
  func mayFollowQuestion(_ sentence: String) -> Bool {
    hasQuestionMark(sentence) && !isChatter(sentence)
      || isFormatInstruction(sentence, of: source) || isImperative(sentence)
  }
  var result = ""
  for sentence in sentences(of: kept) {
    if hasQuestionMark(result), !mayFollowQuestion(sentence) { break }
    // As in "Sure! What color is the car?".
    if result.isEmpty, isChatter(sentence), !isRefusal(String(kept)) { continue }
    result += sentence
  }
  return trimmed(result)
}

/// The sentences, each with the space before it. A closing quotation mark ends the text's first
/// sentence if that has begun with one.
func sentences(of text: Substring) -> [String] {
  var sentences = [""]
  var isAtEnd = false
  for character in text {
    let isFullWidthEnd = sentences[sentences.count - 1].last?.isOne(of: "。？！") == true
    if isAtEnd, character == " " || isFullWidthEnd && !character.isOne(of: "」”") {
      sentences.append("")
    }
    let closesSentence = character.isOne(of: "\"”*»") && text.first?.isOne(of: "\"“*«") == true
    isAtEnd = character.isOne(of: ".?!。？！") || isAtEnd && closesSentence
    sentences[sentences.count - 1].append(character)
  }
  return sentences
}

private func isInstruction(_ text: String, like source: String) -> Bool {
  let said = words(of: text)
  guard let first = said.first, !isSkipMark(text), !isRefusal(text), !isChatter(text),
    text.last.map(":：".contains) != true || source.last == text.last
  else { return false }
  if hasQuestionMark(text) || sentences(of: text[...]).contains(where: isImperative) { return true }
  if InstructionWords.interrogatives.contains(first) { return said.count > 2 }
  // Anything else counts only if the user's examples are no questions either, or if it may be an
  // imperative that these rules do not know.
  if hasQuestionMark(source) && isInKnownScript(first) || said.count < 2 { return false }
  if first == words(of: source).first { return true }
  let isHeading =
    text.last?.isPunctuation != true && said.count <= 4 && source.last?.isLetter != true
  return !isHeading && !InstructionWords.statementOpeners.contains(first)
}

/// Whether a word is in the Latin or the Chinese script, as those of `InstructionWords` are.
private func isInKnownScript(_ word: String) -> Bool {
  word.unicodeScalars.contains { $0.value < 0x250 || $0.properties.isIdeographic }
}

func hasQuestionMark(_ text: String) -> Bool {
  text.unicodeScalars.contains { $0 == "?" || $0 == "？" || $0 == "؟" }
}

/// Whether a sentence has an imperative at its start, or after its first comma.
func isImperative(_ sentence: String) -> Bool {
  let clauses = sentence.split(maxSplits: 1) { $0.isOne(of: ",，") }
  return clauses.contains { clause in
    words(of: String(clause)).first.map(InstructionWords.imperatives.contains) == true
  }
}

/// Whether a line or a sentence is one with which the source ends, such as "Answer briefly."
private func isFormatInstruction(_ text: String, of source: String) -> Bool {
  guard !hasQuestionMark(text), let range = source.firstRange(of: trimmed(text)),
    range.lowerBound > source.startIndex
  else { return false }
  let previous = source[..<range.lowerBound].last { $0 != " " }
  let beginsSentence = previous.map { $0.isNewline || $0.isOne(of: ".?!。？！") } == true
  return beginsSentence && text.count > 4
}

/// Whether a line marks an example as unsuitable: "N/A", "(Not applicable)", "Skipped".
func isSkipMark(_ line: String) -> Bool {
  let said = words(of: line)
  return InstructionWords.skipMarks.contains { said.starts(with: $0) || said.suffix(2) == $0[...] }
}

/// Whether the model speaks to the user or to itself.
func isChatter(_ text: String) -> Bool {
  let said = words(of: text)
  return InstructionWords.chatterOpenings.contains { said.starts(with: $0) }
    || InstructionWords.chatterPhrases.contains { said.firstIndex(ofRun: $0) != nil }
}

/// Removes quotation marks, emphasis, or a pair of tags such as `<question>`, around a text.
func withoutMarks(_ text: String) -> String {
  if text.first == "<" {
    let tag = text.dropFirst().prefix { $0 != ">" }
    if text.hasSuffix("</\(tag)>"), text.count >= 2 * tag.count + 5 {
      return withoutMarks(trimmed(text.dropFirst(tag.count + 2).dropLast(tag.count + 3)))
    }
  }
  let pairs: [(open: Character, close: Character)] = [
    ("*", "*"), ("_", "_"), ("\"", "\""), ("“", "”"), ("„", "“"), ("'", "'"), ("`", "`"),
    ("«", "»"),
    ("「", "」"), ("『", "』"),
  ]
  for (open, close) in pairs where text.count >= 2 && text.first == open && text.last == close {
    let inside = text.dropFirst().dropLast()
    if !inside.contains(open), !inside.contains(close) { return withoutMarks(trimmed(inside)) }
  }
  return text
}

extension Character {
  /// Like `marks.contains(self)` for marks of one scalar each, without the cost of splitting them
  /// into characters.
  func isOne(of marks: String) -> Bool {
    unicodeScalars.count == 1 && marks.unicodeScalars.contains(unicodeScalars.first!)
  }
}
