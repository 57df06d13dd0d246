import ComdData
import ComdMessages

// Finds the answers in a list that a chat model has written. The student learns each one as it
// stands, so only the number and the label that the prompts ask for are removed. An answer whose
// beginning, end or question is in doubt is not guessed at: its question is asked singly.

/// A longer answer in a text is asked for again, with a reply to itself.
let answerWordsMax = 25
/// What the prompts ask for in place of a long answer.
let longAnswerMark = "LONG"

/// The new question and its answer for each source. A truncated reply keeps its complete pairs.
///
/// - Returns: an empty question where the reply has none, and a nil answer where it has no short
///   one that can be read for certain.
func pairs(inList reply: String, like sources: [String], isTruncated: Bool)
  -> [(question: String, answer: String?)]
{
  let written =
    structuredList(in: reply).map { $0.map(Pair.init) }
    ?? textList(in: reply, of: sources.count, isTruncated: isTruncated).map(Pair.init)
  return pairs(among: written, like: sources)
}

/// The question and the answer for each turn of a conversation, like `pairs(inList:)`. A verbatim
/// turn keeps its wording, and has an answer only if the reply repeats that wording.
func pairs(inConversation reply: String, like turns: [RequestedTurn], isTruncated: Bool)
  -> [(question: String, answer: String?)]
{
  var written: [Pair] = []
  if let items = structuredList(in: reply) {
    // Without numbers, a missing item would attach a follow-up to the wrong turn.
    let isAligned = isTruncated ? items.count <= turns.count : items.count == turns.count
    written = items.compactMap { item in
      var pair = Pair(item)
      guard let number = item.statedNumber ?? (isAligned ? item.number : nil) else { return nil }
      pair.number = number
      return pair
    }
  } else if documentStart(in: reply) == nil {
    written = textList(in: reply, of: turns.count, isTruncated: isTruncated).map(Pair.init)
  }
  for index in written.indices {
    written[index].question = written[index].question.map { line in
      let marks = [RequestedTurn.followUpMark, RequestedTurn.verbatimMark]
      return trimmed(marks.reduce(line) { $0.replacing($1, with: "") })
    }
  }
  return zip(turns, pairs(among: written, like: turns.map(\.text))).enumerated().map {
    index, entry in
    let (turn, pair) = entry
    guard turn.isVerbatim else { return pair }
    let repeated = written.last { pair in
      let question = pair.question.flatMap(parts(ofLine:)).joined(separator: " ")
      return pair.number == index + 1 && words(of: question) == words(of: turn.text)
    }
    return (turn.text, repeated?.answer)
  }
}

private func pairs(among written: [Pair], like sources: [String]) -> [(
  question: String, answer: String?
)] {
  zip(1..., sources).map { number, source in
    // A reply may have several lists, such as the repeated examples and then its own.
    let usable = written.filter { $0.number == number }.compactMap { pair in
      let lines = pair.question.flatMap(parts(ofLine:))
      return bestInstruction(among: lines, like: source, examples: sources).map { ($0, pair) }
    }
    guard let (question, pair) = usable.last(where: { $0.1.isAnswered }) ?? usable.last else {
      return ("", nil)
    }
    let ending = sharedEnding(of: source, among: sources)
    let isComplete = question.hasSuffix(trimmed(ending))
    return (isComplete ? question : question + ending, pair.answer)
  }
}

/// The answer to each of the given questions; nil where the reply has no short one that can be read
/// for certain.
func answers(inList reply: String, to questions: [String], isTruncated: Bool) -> [String?] {
  var answers: [Int: String] = [:]
  let last: Int
  if let items = structuredList(in: reply) {
    last = items.count
    for (item, question) in zip(items, questions)
    where words(of: question).starts(with: words(of: item.question ?? "")) {
      answers[item.number] = (item.answer ?? item.text).flatMap(usableAnswer)
    }
  } else {
    let items = textList(in: reply, of: questions.count, isTruncated: isTruncated)
    last = items.last?.number ?? 0
    for item in items where item.isComplete && item.lines.count == 1 {
      answers[item.number] = text(after: item.number, in: item.lines[0]).flatMap(usableLine)
    }
  }
  // A model that has split, merged or added an item has shifted the others.
  let isAligned = isTruncated ? last <= questions.count : last == questions.count
  return zip(1..., questions).map { number, question in
    guard isAligned, let answer = answers[number] else { return nil }
    // These may belong to the list, and not to the answer.
    let opening = words(of: sentences(of: question[...])[0])
    let repeatsQuestion = !opening.isEmpty && words(of: answer).starts(with: opening)
    let repeatsNumber = text(after: number, in: answer)?.isEmpty == false
    return repeatsQuestion || repeatsNumber || labelCount(in: answer) > 0 ? nil : answer
  }
}

// MARK: - Questions with their answers

private struct Pair {
  var number: Int
  /// The lines among which the question is.
  var question: [String]
  var answer: String?
  /// Whether it has an answer at all, even an unusable one.
  var isAnswered = true

  init(_ item: StructuredItem) {
    if let text = item.text {
      self.init(TextItem(number: item.number, lines: nonBlankLines(of: text), isComplete: true))
    } else {
      self.init(
        number: item.number, question: nonBlankLines(of: item.question ?? ""),
        answer: item.answer.flatMap(usableAnswer))
    }
  }

  /// The answer is all that follows the item's only label, which has to be in its last line.
  init(_ item: TextItem) {
    guard let place = item.lines.firstIndex(where: { labelCount(in: $0) > 0 }),
      let (before, after) = splitAtLabel(item.lines[place])
    else {
      self.init(number: item.number, question: item.lines, answer: nil)
      isAnswered = false
      return
    }
    let isCertain =
      item.isComplete && place == item.lines.count - 1 && labelCount(in: item.lines[place]) == 1
      && !leavesOpen(before)
    var question = withoutBold(before)[...]
    while let last = question.last, last.isOne(of: " (（[|-–—→>*_") { question.removeLast() }
    self.init(
      number: item.number, question: item.lines[..<place] + [String(question)],
      answer: isCertain ? usableLine(after) : nil)
  }

  private init(number: Int, question: [String], answer: String?) {
    self.number = number
    self.question = question
    self.answer = answer
  }
}

// MARK: - Numbers and labels

// Both are compared bytewise: a combining mark after one would form one `Character` with it.

/// The label of an answer, also in bold or italics. Of two that overlap, the longer comes first.
private let labels = ["***", "**", "__", "*", "_", ""].flatMap { emphasis in
  InstructionWords.answerLabels.flatMap { label in
    [
      "\(emphasis)\(label)\(emphasis)",
      "\(emphasis)\(label.dropLast())\(emphasis)\(label.suffix(1))",
    ].map { Array($0.utf8) }
  }
}

private func labelCount(in line: String) -> Int {
  let plain = line.utf8.filter { $0 != UInt8(ascii: "*") && $0 != UInt8(ascii: "_") }
  return InstructionWords.answerLabels.reduce(0) { count, label in
    let bytes = Array(label.utf8)
    return count + plain.indices.count { plain[$0...].starts(with: bytes) }
  }
}

private func splitAtLabel(_ line: String) -> (before: String, after: String)? {
  let text = Array(line.utf8)
  let found = labels.compactMap { label in
    text.firstIndex(ofRun: label).map { $0..<$0 + label.count }
  }
  return found.min { $0.lowerBound < $1.lowerBound }.map { label in
    let before = String(decoding: text[..<label.lowerBound], as: UTF8.self)
    return (before, String(decoding: text[label.upperBound...], as: UTF8.self))
  }
}

/// Whether a text opens brackets, emphasis, a quotation, a tag or a table's cell, whose end would
/// then be taken for a part of the answer.
private func leavesOpen(_ text: String) -> Bool {
  let parts = withoutBullet(text).split(separator: "**", omittingEmptySubsequences: false)
  let plain = parts.joined()
  let isUnpaired = "*_`\"".contains { mark in !plain.count { $0 == mark }.isMultiple(of: 2) }
  let lastBracket = plain.last { $0.isOne(of: "()（）[]{}“”") }
  return parts.count.isMultiple(of: 2) || isUnpaired || plain.contains { $0.isOne(of: "|<") }
    || lastBracket.map { $0.isOne(of: "(（[{“") } == true
}

/// What follows the number with which a line begins, such as `2.`, `(2)` or `**2.**`.
private func text(after number: Int, in line: String) -> String? {
  guard numbered(line)?.number == number else { return nil }
  let digits = String(line.drop { !$0.isNumber }.prefix(while: \.isNumber))
  let numbers = ".):．）：、".flatMap { mark in
    ["\(digits)\(mark)", "(\(digits)\(mark)", "**\(digits)\(mark)**", "**\(digits)**\(mark)"]
  }
  return numbers.first { line.utf8.starts(with: $0.utf8) }.map {
    String(decoding: line.utf8.dropFirst($0.utf8.count), as: UTF8.self)
  }
}

// MARK: - What is no answer

/// The text without the white space around it; nil if it stands in place of an answer.
private func usableAnswer(_ written: String) -> String? {
  let text = trimmedAnswer(written)
  let isMark = text.split { !$0.isLetter }.contains { $0 == longAnswerMark }
  // "None" may be an answer, unlike the other marks for an unsuitable example.
  let isSkipped = isSkipMark(text) && words(of: text).first != "none"
  return text.isEmpty || isMark || isSkipped || isRefusal(text) ? nil : text
}

/// Likewise for a line of a text, which may also be a question or an introduction.
private func usableLine(_ written: String) -> String? {
  usableAnswer(written).flatMap { text in
    let isShort = (1...answerWordsMax).contains(words(of: text).count)
    return isShort && !hasQuestionMark(text) && text.last.map(":：".contains) != true ? text : nil
  }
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
