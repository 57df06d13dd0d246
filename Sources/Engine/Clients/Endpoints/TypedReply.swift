import ComdBasics
import ComdMessages
import Foundation

// The formats of a task at an endpoint, which may enforce them, or ignore or reject them.

extension ReplyForm {
  /// The JSON Schema for `response_format`; nil unless this is the format of a task.
  var responseSchema: String? {
    guard case .classification(let names, _) = self else { return schema }
    // OpenAI accepts only an object at the top level.
    let answer = JSONValue.members([
      ("type", .string("string")), ("enum", .array(names.map(JSONValue.string))),
    ])
    let schema = strictSchema(.members([("properties", .members([("answer", answer)]))]))
    return String(decoding: schema.encoded(indented: false), as: UTF8.self)
  }

  /// The sentence that follows the prompt and names the format, because most servers do not show
  /// `response_format` to the model.
  var instruction: String? {
    switch self {
    // The prompt asks for a list, which is also what a server gives that ignores the schema.
    case .instructions: nil
    case .classification(let names, _): "Answer with one of: " + listing(names)
    case .json(let schema): instructionToFollow(schema: schema)
    case .text, .scores, .preference, .choice, .features, .selfTest: nil
    }
  }

  /// The reply as the native engine would write it; nil if it does not have this format.
  func canonical(_ reply: String) -> String? {
    switch self {
    case .instructions: return reply
    case .classification(let names, _):
      let document = JSONSchema.jsonObject.canonical(reply)
        .flatMap { try? JSONParser.parse(Array($0.utf8), .strict) }
      let text = if case .string(let text) = document?["answer"] { text } else { reply }
      return (matchingChoice(text, among: names) ?? explainedChoice(text, among: names))
        .map { names[$0] }
    case .json(let schema): return (try? JSONSchema(text: schema))?.canonical(reply)
    case .text, .scores, .preference, .choice, .features, .selfTest: return reply
    }
  }
}

/// Names that are separated by commas. They are quoted if one has a comma of its own.
private func listing(_ names: [String]) -> String {
  let needsQuotes = names.contains { $0.contains(",") }
  return names.map { needsQuotes ? "\"\($0)\"" : $0 }.joined(separator: ", ")
}

/// Finds the choice in a reply that also has an explanation. It is the only choice that is a line
/// of its own. If no line is a choice, it is the one with which the reply begins, provided that
/// punctuation follows and the reply names no other.
private func explainedChoice(_ reply: String, among names: [String]) -> Int? {
  if isRefusal(reply) { return nil }
  // In `C#` or `A*`, such a character is not Markdown.
  let markup = "*`#".filter { mark in !names.contains { $0.contains(mark) } }
  let lines = reply.prefix(10_000).split(whereSeparator: \.isNewline).map { line in
    String(line).filter { !markup.contains($0) }
      .replacing(/(?i)^\s*((the|final) )?answer( is:?|:)/, with: "")
  }
  let alone = Set(lines.compactMap { matchingChoice(String($0), among: names) })
  guard alone.isEmpty, let first = lines.first?.prefix(300) else {
    return alone.count == 1 ? alone.first : nil
  }
  // The longest beginning is tried first, because a name may have punctuation of its own.
  for mark in first.ranges(of: /[.,:;!]\s|\s[-–(]|—/).reversed() {
    guard let choice = matchingChoice(String(first[..<mark.lowerBound]), among: names) else {
      continue
    }
    func spaced(_ text: some StringProtocol) -> String {
      " " + text.lowercased().split { !$0.isLetter && !$0.isNumber }.joined(separator: " ") + " "
    }
    let own = spaced(names[choice])
    let others = names.filter { $0 != names[choice] }.map { spaced($0) }
    // Names such as `C` and `C++` have the same words, so a second mention may be the other one.
    let whole = lines.joined(separator: " ")
    let afterChoice = whole.dropFirst(first[..<mark.lowerBound].count)
    let rest = others.contains(own) ? spaced(afterChoice) : spaced(whole).replacing(own, with: " ")
    return others.contains { rest.contains($0) } ? nil : choice
  }
  return nil
}

/// The probability of each class, from the top logprobs at the first token of the answer.
///
/// - Parameter chosen: the class that the tokens spell, alone or in `{"answer": "…"}`.
/// - Returns: nil unless that token decides the answer, and every class has a token of its own
///   among the alternatives.
func classProbabilities(_ tokens: [ChatToken], of names: [String], chosen: String) -> [Double]? {
  let frame = CharacterSet(charactersIn: "\":}.").union(.whitespacesAndNewlines)
  let lowercased = names.map { $0.lowercased() }
  func owner(_ token: String) -> Int? {
    let start = token.trimmingCharacters(in: frame).lowercased()
    let owners = names.indices.filter { !start.isEmpty && lowercased[$0].hasPrefix(start) }
    return owners.count == 1 ? owners[0] : nil
  }
  let isDocument = tokens.contains { $0.token.contains("{") }
  let value = isDocument ? tokens.drop { !$0.token.contains(":") } : tokens[...]
  guard let first = value.first(where: { !$0.token.trimmingCharacters(in: frame).isEmpty }),
    owner(first.token).map({ names[$0] }) == chosen
  else { return nil }
  var weights = [Double](repeating: 0, count: names.count)
  for alternative in first.alternatives ?? [] {
    if let name = owner(alternative.token) {
      weights[name] += PortableMath.exp(alternative.logprob)
    }
  }
  let sum = weights.reduce(0, +)
  return weights.contains(0) ? nil : weights.map { $0 / sum }
}
