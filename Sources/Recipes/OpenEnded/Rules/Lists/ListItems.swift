import ComdBasics
import ComdData
import ComdMessages

// Divides a reply with answers into the items of its list, without changing their text.

/// An item of a list in plain text or Markdown.
struct TextItem {
  /// From 1.
  var number: Int
  /// Its lines that are not blank, including its number and anything up to the next item.
  var lines: [String]
  /// Whether it certainly is the item of that number, and certainly ends with those lines. An
  /// answer may itself have a line that looks like the start of an item.
  var isComplete = false
}

/// The items of a reply that should have `count`, in their order, without an introduction.
func textList(in reply: String, of count: Int, isTruncated: Bool) -> [TextItem] {
  var lines = nonBlankLines(of: reply)
  let isCut = isTruncated && reply.last?.isNewline != true
  let cutLine = isCut ? lines.popLast() : nil
  let isNumbered = lines.contains { itemNumber(of: $0) != nil }
  var items = numberedItems(in: lines)
  if !isNumbered, !isRefusal(reply) { items = unnumberedItems(in: lines) }

  let numbers = items.map(\.number)
  let isInOrder =
    zip([0] + numbers, numbers).allSatisfy { $0 < $1 && $1 <= count }
    && (isNumbered || items.count == count)
  guard isInOrder else { return items }
  // Before a missing number, an item may have absorbed the next one.
  let end = isTruncated ? cutLine.flatMap(itemNumber) : count + 1
  for (index, next) in (numbers.dropFirst().map(Optional.some) + [end]).enumerated()
  where index < items.count {
    items[index].isComplete = next == numbers[index] + 1
  }
  return items
}

/// Like `numbered`, but a line with nothing but digits is an answer.
private func itemNumber(of line: String) -> Int? {
  line.allSatisfy(\.isNumber) ? nil : numbered(line)?.number
}

private func numberedItems(in lines: [String]) -> [TextItem] {
  var items: [TextItem] = []
  for line in lines {
    if let number = itemNumber(of: line) { items.append(TextItem(number: number, lines: [])) }
    if !items.isEmpty { items[items.count - 1].lines.append(line) }
  }
  return items
}

/// Only a question or a skipped example begins an item, so that no introduction shifts the others.
private func unnumberedItems(in lines: [String]) -> [TextItem] {
  var items: [TextItem] = []
  for line in lines {
    let text = withoutBullet(line)
    let opening = text.prefix { !$0.isOne(of: "?？؟") }
    let isSkipped = isSkipMark(text) && !text.contains(":")
    if isSkipped || hasQuestionMark(text) && !isChatter(String(opening)) {
      items.append(TextItem(number: items.count + 1, lines: []))
    }
    if !items.isEmpty { items[items.count - 1].lines.append(line) }
  }
  return items
}

func withoutBullet(_ line: String) -> String {
  let bullet = line.prefix { $0.isOne(of: "-•*+>#") }
  let rest = line.dropFirst(bullet.count)
  return !bullet.isEmpty && rest.first == " " ? String(rest.dropFirst()) : line
}

// MARK: - JSON

/// An element of a list in JSON: an object with a question or an answer, or else just a text.
struct StructuredItem {
  /// From 1.
  var number: Int
  var question: String?
  var answer: String?
  var text: String?
  /// The number that the object itself has as a member.
  var statedNumber: Int?
}

/// The items of a reply in JSON; nil for any other reply. A truncated document keeps its complete
/// objects.
func structuredList(in reply: String) -> [StructuredItem]? {
  // A document after a number or a label is one item's answer.
  guard let start = documentStart(in: reply),
    !InstructionWords.answerLabels.contains(where: { reply[..<start].contains($0) }),
    nonBlankLines(of: String(reply[..<start])).allSatisfy({ numbered($0) == nil })
  else { return nil }
  let text = reply[start...]
  let whole = text[...(text.lastIndex(where: "}]".contains) ?? text.startIndex)]
  let candidates = [String(whole), whole + "]", whole + "]}"]
  let documents = candidates.lazy.compactMap { try? JSONParser.parse(Array($0.utf8), .lenient) }
  guard let document = documents.first else { return text.first == "{" ? [] : nil }

  // Beside other members, an array of texts may be anything, such as one of the answers.
  var isAlone = true
  if case .object(let members) = document { isAlone = members.count == 1 }
  return zip(1..., elements(of: document)).map { number, element in
    guard case .object(let members) = element else {
      return StructuredItem(number: number, text: isAlone ? scalarText(element) : nil)
    }
    func member(_ names: String...) -> String? {
      let found = names.compactMap { name in members.first { $0.name.lowercased() == name } }
      return found.first.flatMap { scalarText($0.value) }
    }
    return StructuredItem(
      number: number, question: member("question", "new_question", "instruction", "q"),
      answer: member("answer", "a"), statedNumber: member("number").flatMap { Int($0) })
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

/// A string, or a number, `true` or `false` as it is written.
private func scalarText(_ value: JSONValue) -> String? {
  switch value {
  case .string(let text), .literal(let text): text
  default: nil
  }
}
