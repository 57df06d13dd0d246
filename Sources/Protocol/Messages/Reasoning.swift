/// Delimiters that models put around their reasoning.
private struct Mark {
  enum Opening {
    /// The reply begins with it.
    case inReply
    /// Some chat templates put it in the prompt, so a reply may have only the closing delimiter.
    case inReplyOrPrompt
    /// It is a common word, which is a delimiter only if the closing one follows.
    case commonWord
  }
  let begin: String
  let end: String
  let opening: Opening

  init(_ begin: String, _ end: String, _ opening: Opening = .inReplyOrPrompt) {
    self.begin = begin
    self.end = end
    self.opening = opening
  }
}

private let marks = [
  Mark("<think>", "</think>"), Mark("<thinking>", "</thinking>", .inReply),
  Mark("<thought>", "</thought>"), Mark("<reasoning>", "</reasoning>", .inReply),
  Mark("<seed:think>", "</seed:think>"), Mark("[THINK]", "[/THINK]"),
  Mark("◁think▷", "◁/think▷"), Mark("<|START_THINKING|>", "<|END_THINKING|>"),
  Mark("<|begin_of_thought|>", "<|end_of_thought|>"), Mark("<|inner_prefix|>", "<|inner_suffix|>"),
  Mark("<|channel>thought", "<channel|>"), Mark("<unused94>thought", "<unused95>"),
  Mark("<|channel|>analysis", "<|channel|>final<|message|>"),
  // The same delimiters, as returned by servers that strip special tokens.
  Mark("analysis", "assistantfinal", .commonWord),
  Mark("Here is my thought process:", "Here is my response:", .inReply),
]

/// Delimiters that some models put around the final answer.
private let frames = [
  ("<answer>", "</answer>"), ("<response>", "</response>"),
  ("<|START_RESPONSE|>", "<|END_RESPONSE|>"),
  ("<|begin_of_solution|>", "<|end_of_solution|>"),
]

/// Special tokens that occur inside answers.
private let leftovers = ["<|begin_of_box|>", "<|end_of_box|>", "<|return|>"]

/// The special tokens that `withoutReasoning` looks for, by name.
public let reasoningTokens: [String] =
  marks.filter { $0.opening != .commonWord }.flatMap { [$0.begin, $0.end] }
  + frames.flatMap { [$0, $1] } + leftovers
  + ["<|channel|>", "<|message|>", "<|channel>", "<unused94>"]

/// Strips the reasoning from the beginning of a model's reply.
///
/// Reasoning ends at the first closing delimiter. It either begins the reply with its opening
/// delimiter, or has none because the chat template put that in the prompt. Delimiters that open
/// later are part of the answer, such as tags in a transcribed document.
///
/// - Returns: nil if the reasoning is unterminated, so that there is no answer. A reply without
///   reasoning is returned unchanged.
public func withoutReasoning(_ reply: String) -> String? {
  var answer = reply[...].utf8
  // Fast path for most answers. These are the first bytes of `<`, `[` and `◁`:
  guard
    answer.contains(where: { $0 == 0x3c || $0 == 0x5b || $0 == 0xe2 })
      || answer.begins(with: "analysis") || answer.begins(with: "Here is my")
  else { return reply }
  for mark in marks {
    while let end = mark.endOfReasoning(in: answer) { answer = answer[end...] }
  }
  if marks.contains(where: { $0.opening != .commonWord && answer.begins(with: $0.begin) }) {
    return nil
  }
  if answer.startIndex > reply.startIndex {
    for (begin, end) in frames where answer.begins(with: begin) {
      answer = answer.withoutIndent.dropFirst(begin.utf8.count).removing(end)
    }
    answer = answer.withoutIndent
  }
  for leftover in leftovers { answer = answer.removing(leftover) }
  return String(Substring(answer))
}

/// Delimiters are compared bytewise: a combining mark after `>` would form one `Character` with it.
private typealias Bytes = Substring.UTF8View

extension Mark {
  /// The index after the reasoning with which the text begins; nil if there is none.
  fileprivate func endOfReasoning(in text: Bytes) -> String.Index? {
    guard let found = text.firstRange(of: end.utf8) else { return nil }
    if text.begins(with: begin) { return found.upperBound }
    let before = text[..<found.lowerBound]
    guard opening == .inReplyOrPrompt, before.firstRange(of: begin.utf8) == nil else { return nil }
    // Between spaces or quotation marks, the delimiter is a word of a sentence.
    if let last = before.last, let next = text[found.upperBound...].first,
      " `\"'".utf8.contains(last), next == last || ".,".utf8.contains(next)
    {
      return nil
    }
    return found.upperBound
  }
}

extension Bytes {
  fileprivate var withoutIndent: Bytes {
    let start = Substring(self).unicodeScalars.firstIndex { !$0.properties.isWhitespace }
    return self[(start ?? endIndex)...]
  }

  fileprivate func begins(with text: String) -> Bool { withoutIndent.starts(with: text.utf8) }

  fileprivate func removing(_ text: String) -> Bytes {
    var kept = ""
    var rest = self
    while let found = rest.firstRange(of: text.utf8) {
      kept += Substring(rest[..<found.lowerBound])
      rest = rest[found.upperBound...]
    }
    return rest.startIndex == startIndex ? self : (kept + Substring(rest))[...].utf8
  }
}
