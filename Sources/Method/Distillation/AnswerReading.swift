import ComdDomain
import ComdJSON

// Finds the answers in a list that a chat model has written. The prompt asks for lines such as
// `2. How many cups are there? Answer: 3`, but models also write JSON, tables, `Q:` and `A:` on
// separate lines, introductions and offers of more help.

/// An item of a list, before its question is checked.
private struct Item {
  /// From 1. A reply may have several lists, such as the repeated examples and then its own.
  var number: Int
  /// What precedes the answer; all of the item's lines if it has none.
  var question: [String] = []
  var answer: String?
}

/// A longer answer is asked for again, with a reply to itself.
private let answerWordsMax = 25
/// What the prompts ask for in place of a long answer.
let longAnswerMark = "LONG"

/// The new question and its answer for each source. A truncated reply keeps its complete
/// pairs.
///
/// - Returns: an empty question where the reply has none, and a nil answer where it has no short
///   one.
func pairs(inList reply: String, like sources: [String], isTruncated: Bool)
  -> [(question: String, answer: String?)]
{
  let items = items(in: reply, isTruncated: isTruncated) { splitAtAnswer($0) }
  return zip(1..., sources).map { number, source in
    let written = items.filter { $0.number == number }.compactMap { item in
      let lines = item.question.flatMap(parts(ofLine:))
      return bestInstruction(among: lines, like: source, examples: sources).map {
        ($0, item.answer)
      }
    }
    guard let (question, answer) = written.last(where: { $0.1 != nil }) ?? written.last else {
      return ("", nil)
    }
    let ending = sharedEnding(of: source, among: sources)
    let isComplete = question.hasSuffix(trimmed(ending))
    return (isComplete ? question : question + ending, answer.flatMap(usableAnswer))
  }
}

/// The answer to each of the given questions; nil where the reply has no short one.
func answers(inList reply: String, to questions: [String], isTruncated: Bool) -> [String?] {
  let items = items(in: reply, isTruncated: isTruncated) { line in
    // Most replies do not repeat the questions.
    splitAtAnswer(line) ?? (hasQuestionMark(line) ? nil : ("", line))
  }
  // A model that has split, merged or added an item has shifted the others.
  let answered = items.filter { $0.answer != nil }
  let last = items.map(\.number).max() ?? 0
  guard Set(answered.map(\.number)).count == answered.count,
    isTruncated ? last <= questions.count : last == questions.count
  else { return questions.map { _ in nil } }
  return zip(1..., questions).map { number, question in
    guard let item = answered.first(where: { $0.number == number }) else { return nil }
    let repeated = words(of: item.question.joined(separator: " "))
      .drop(while: InstructionWords.itemLabels.contains)
    guard words(of: question).starts(with: repeated) else { return nil }
    return item.answer.flatMap(usableAnswer)
  }
}

// MARK: - Items

private typealias Split = (question: String, answer: String)

/// The complete items of a reply, in their order.
///
/// - Parameter split: divides a line that has an answer.
private func items(in reply: String, isTruncated: Bool, split: (String) -> Split?) -> [Item] {
  if let structured = structuredItems(withAnswersIn: reply, split: split) { return structured }
  var lines = nonBlankLines(of: reply).filter { !$0.hasPrefix("```") }
  if isTruncated, reply.last?.isNewline != true { lines = lines.dropLast() }
  let isNumbered = lines.contains { itemStart($0) != nil }
  if !isNumbered, isRefusal(reply) { return [] }

  var items: [Item] = []
  for line in lines {
    var text = withoutBullet(line)
    if let (number, rest) = itemStart(line) {
      items.append(Item(number: number))
      text = rest
    } else if !isNumbered {
      // Without numbers, only these begin an item, so that no introduction shifts the others.
      let isSkipped = isSkipMark(text) && items.last.map { $0.answer != nil } != false
      if isSkipped || hasQuestionMark(text) && !isChatter(text) {
        items.append(Item(number: items.count + 1))
      }
    }
    guard !text.isEmpty, var item = items.popLast() else { continue }
    if item.answer != nil {
      if let (before, answer) = splitAtLabel(text), before.isEmpty {
        // What followed the question was a hint, such as "(yes or no)".
        item.answer = answer
      } else if isNumbered, withoutBullet(line) != line {
        // The answer continues in a list of its own, so its first line is not all of it.
        item.answer = longAnswerMark
      }
    } else if let (question, answer) = split(text) {
      if !question.isEmpty { item.question.append(question) }
      item.answer = answer.isEmpty ? nil : answer
    } else {
      item.question.append(text)
    }
    items.append(item)
  }
  return items
}

/// Like `numbered`, but a line with nothing but a number is an answer.
private func itemStart(_ line: String) -> (number: Int, rest: String)? {
  line.allSatisfy { $0.isNumber || $0 == "." } ? nil : numbered(line)
}

private func withoutBullet(_ line: String) -> String {
  let bullet = line.prefix { "-•*+>#".contains($0) }
  return line.dropFirst(bullet.count).first == " " ? trimmed(line.dropFirst(bullet.count)) : line
}

private func splitAtLabel(_ line: String) -> Split? {
  let plain = line.replacing("**", with: "")
  for label in InstructionWords.answerLabels {
    guard let range = plain.firstRange(of: label) else { continue }
    // The label may be in italics.
    let rest = plain[range.upperBound...]
    let answer = rest.hasPrefix("* ") || rest.hasPrefix("_ ") ? rest.dropFirst() : rest
    return (withoutSeparators(plain[..<range.lowerBound]), trimmed(answer))
  }
  if let range = (" " + plain).firstRange(of: " A:") {
    let padded = " " + plain
    return (withoutSeparators(padded[..<range.lowerBound]), trimmed(padded[range.upperBound...]))
  }
  return nil
}

/// Divides a line at the label of its answer, at a table's last cell or an arrow, or else after its
/// question.
private func splitAtAnswer(_ line: String) -> Split? {
  if let labeled = splitAtLabel(line) { return labeled }
  let plain = line.replacing("**", with: "")
  let cells = plain.replacing(" -> ", with: "|").replacing(" → ", with: "|")
    .split(separator: "|").map(trimmed).filter { !$0.isEmpty }
  if cells.count > 1, let last = cells.last, !hasQuestionMark(last) {
    return (cells[cells.count - 2], last)
  }
  guard let end = plain.lastIndex(where: "?？؟".contains) else { return nil }
  // What follows a question may be a sentence about the format of the answer, and then the answer.
  let rest = sentences(of: plain[end...].dropFirst()).drop(while: isImperative).joined()
  let answer = trimmed(rest.drop { " -–—:=".contains($0) })
  return answer.isEmpty ? nil : (trimmed(plain.dropLast(rest.count)), answer)
}

private func withoutSeparators(_ text: Substring) -> String {
  var kept = text
  while let last = kept.last, " (（[|-–—→>*_".contains(last) { kept.removeLast() }
  return trimmed(kept)
}

// MARK: - JSON

/// The items of a reply in JSON; nil for any other reply. A truncated document keeps its complete
/// objects.
private func structuredItems(withAnswersIn reply: String, split: (String) -> Split?) -> [Item]? {
  // A document within a numbered list is one item's answer.
  guard let start = documentStart(in: reply),
    nonBlankLines(of: String(reply[..<start])).allSatisfy({ numbered($0) == nil })
  else { return nil }
  let text = reply[start...]
  let whole = text[...(text.lastIndex(where: "}]".contains) ?? text.startIndex)]
  let candidates = [String(whole), whole + "]", whole + "]}"]
  let documents = candidates.lazy.compactMap { try? JSONParser.parse(Array($0.utf8), .lenient) }
  guard let document = documents.first else { return text.first == "{" ? [] : nil }

  return zip(1..., elements(of: document)).map { number, element in
    guard case .object(let members) = element else {
      let line = scalarText(element) ?? ""
      return split(line).map { Item(number: number, question: [$0.question], answer: $0.answer) }
        ?? Item(number: number, question: [line])
    }
    func member(_ names: String...) -> String? {
      members.first { names.contains($0.name.lowercased()) }.flatMap { scalarText($0.value) }
    }
    let question = member("question", "new_question", "instruction", "q")
    return Item(
      number: number, question: nonBlankLines(of: question ?? ""), answer: member("answer", "a"))
  }
}

/// The elements of a document's first array.
private func elements(of document: JSONValue) -> [JSONValue] {
  switch document {
  case .array(let elements): elements
  case .object(let members): members.lazy.map { elements(of: $0.value) }.first { !$0.isEmpty } ?? []
  default: []
  }
}

private func scalarText(_ value: JSONValue) -> String? {
  switch value {
  case .string(let text), .literal(let text): text
  case .bool(let isTrue): isTrue ? "yes" : "no"
  case .integer, .number: String(decoding: value.encoded(indented: false), as: UTF8.self)
  default: nil
  }
}

// MARK: - Questions and answers

/// The answer without its Markdown and brackets; nil if it is none, or is too long for a list.
private func usableAnswer(_ written: String) -> String? {
  var text = withoutMarks(trimmed(written.replacing("**", with: "")))
  while text.last == "|" { text = trimmed(text.dropLast()) }
  if text.first == "(" { text.removeFirst() }
  if text.last == ")", !text.contains("(") { text.removeLast() }
  // The label of an answer may be in any language. A time such as "12:30" has no label.
  let labeled = text.split(whereSeparator: ":：".contains)
  if labeled.count == 2, labeled[0].allSatisfy(\.isLetter), !labeled[1].hasPrefix("//") {
    text = trimmed(labeled[1])
  }
  let said = words(of: text)
  let isMark = text.split { !$0.isLetter }.contains { $0 == longAnswerMark }
  // "None" may be an answer, unlike the other marks for an unsuitable example.
  let isSkipped = isSkipMark(text) && said.first != "none"
  guard !said.isEmpty, said.count <= answerWordsMax, !isMark, !isSkipped, !isRefusal(text),
    !hasQuestionMark(text), text.last.map(":：".contains) != true
  else { return nil }
  return text
}

/// What follows a source's question, such as " Answer briefly.", if another source ends with it
/// too, or if there is no other. It is then taken to be about the format and not about the image.
/// The teacher does not repeat it, because its tokens would cost about as much as the question's.
private func sharedEnding(of source: String, among sources: [String]) -> String {
  guard let mark = source.lastIndex(where: "?？؟".contains) else { return "" }
  let ending = String(source[mark...].dropFirst())
  let others = sources.filter { $0 != source }
  let isShared = others.isEmpty || others.contains { $0.hasSuffix(ending) }
  return isShared ? ending : ""
}
