/// Delimiters that models put around their reasoning. `begin` is nil if it is a common word.
private let marks: [(begin: String?, end: String)] = [
  ("<think>", "</think>"), ("<thinking>", "</thinking>"), ("<thought>", "</thought>"),
  ("<reasoning>", "</reasoning>"), ("<seed:think>", "</seed:think>"), ("[THINK]", "[/THINK]"),
  ("◁think▷", "◁/think▷"), ("<|START_THINKING|>", "<|END_THINKING|>"),
  ("<|begin_of_thought|>", "<|end_of_thought|>"), ("<|inner_prefix|>", "<|inner_suffix|>"),
  ("<|channel>thought", "<channel|>"), ("<unused94>thought", "<unused95>"),
  ("<|channel|>analysis", "<|channel|>final<|message|>"),
  // The same delimiters, as returned by servers that strip special tokens.
  (nil, "assistantfinal"),
  ("Here is my thought process:", "Here is my response:"),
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
  marks.flatMap { [$0.begin, $0.end] }.compactMap(\.self) + frames.flatMap { [$0, $1] } + leftovers
  + ["<|channel|>", "<|message|>", "<|channel>", "<unused94>"]

/// Strips the reasoning from a model's reply.
///
/// The answer is the text after the last closing delimiter, as in the models' chat templates. The
/// opening delimiter may be missing, because some templates put it in the prompt.
///
/// - Returns: nil if the reasoning is unterminated, so that there is no answer. A reply without
///   reasoning is returned unchanged.
public func withoutReasoning(_ reply: String) -> String? {
  var answer = reply[...]
  func begins(with text: String?) -> Bool {
    text.map { answer.drop(while: \.isWhitespace).hasPrefix($0) } ?? false
  }
  // Fast path for most answers. These are the first bytes of `<`, `[` and `◁`:
  guard
    reply.utf8.contains(where: { $0 == 0x3c || $0 == 0x5b || $0 == 0xe2 })
      || begins(with: "analysis") || begins(with: "Here is my")
  else { return reply }
  for mark in marks {
    while let end = answer.utf8.firstRange(of: mark.end.utf8) { answer = answer[end.upperBound...] }
  }
  if marks.contains(where: { begins(with: $0.begin) }) { return nil }
  if answer.startIndex > reply.startIndex {
    for (begin, end) in frames where begins(with: begin) {
      answer = answer.drop(while: \.isWhitespace).dropFirst(begin.count)
      if let end = answer.utf8.firstRange(of: end.utf8) { answer = answer[..<end.lowerBound] }
    }
    answer = answer.drop(while: \.isWhitespace)
  }
  for leftover in leftovers {
    while let place = answer.utf8.firstRange(of: leftover.utf8) {
      answer = (answer[..<place.lowerBound] + answer[place.upperBound...])[...]
    }
  }
  return answer.count == reply.count ? reply : String(answer)
}
