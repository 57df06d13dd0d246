import ComdBasics
import ComdMessages

// The placeholders of other tools that do not stand for an image. None may reach a model unfilled.

/// Fills the placeholders of ms-swift's grounding format, `<ref-object>` and `<bbox>`, from the
/// lists `objects.ref` and `objects.bbox`, in the order of the messages. A box keeps its numbers.
///
/// - Throws: a problem if there is not one value for each placeholder.
func fillObjects(
  of record: JSONValue, in messages: inout [Message<String>], budget: inout TextBudget
) throws(DataProblem.Kind) {
  let objects = record["objects"]
  try fill("<ref-object>", from: objects?["ref"], "objects.ref", in: &messages, &budget)
  // Prompts also ask for a box between the tags `<bbox>` and `</bbox>`.
  if objects != nil, occurrences(of: "</bbox>", in: messages) == 0 {
    try fill("<bbox>", from: objects?["bbox"], "objects.bbox", in: &messages, &budget)
  }
}

private func fill(
  _ mark: String, from values: JSONValue?, _ field: String, in messages: inout [Message<String>],
  _ budget: inout TextBudget
) throws(DataProblem.Kind) {
  let count = occurrences(of: mark, in: messages)
  guard count > 0 else { return }
  let texts = values?.list?.compactMap(written) ?? []
  guard texts.count == count, texts.count == values?.list?.count else {
    throw .unexpected(
      "placeholder \(mark)", "a list `\(field)` with one value for each of its \(count) uses")
  }
  for text in texts { try budget.spend(text) }
  var rest = texts[...]
  for index in messages.indices {
    messages[index].parts = messages[index].parts.map { part in
      guard case .text(let text) = part else { return part }
      var filled = ""
      let pieces = text.utf8.split(separator: mark.utf8, omittingEmptySubsequences: false)
      for (place, piece) in pieces.enumerated() {
        if place > 0 { filled += rest.removeFirst() }
        filled += String(decoding: piece, as: UTF8.self)
      }
      return .text(filled)
    }
  }
}

/// A name as it is, and a box or a point as `[4, 4, 20, 20]`.
private func written(_ value: JSONValue) -> String? {
  guard let list = value.list else { return value.name }
  let numbers = list.compactMap(\.name)
  return numbers.count == list.count ? "[\(numbers.joined(separator: ", "))]" : nil
}

private func occurrences(of mark: String, in messages: [Message<String>]) -> Int {
  messages.flatMap(\.texts).reduce(0) { $0 + $1.occurrences(of: mark) }
}

/// Rejects a record whose question is about a video or a sound, which the models would not get.
///
/// `<video>` and `<audio>` are also tags of HTML. They count only where a placeholder stands, or if
/// the record has such files.
func refuseOtherMedia(
  in messages: [Message<String>], of record: JSONValue
) throws(DataProblem.Kind) {
  let texts = messages.filter { $0.role == .user }.flatMap(\.texts)
  for medium in ["video", "audio"] {
    let tag = "<\(medium)>"
    let hasFiles = record.has(medium) || record.has(medium + "s")
    let isUsed = texts.contains { text in
      text.hasPrefix(tag) && !text.hasPrefix(tag + " ") || text.hasSuffix("\n" + tag)
        || hasFiles && text.occurrences(of: tag) > 0 || text.occurrences(of: "<|\(medium)") > 0
    }
    if isUsed { throw .unexpected("placeholder for \(medium)", "only text and images") }
  }
}
