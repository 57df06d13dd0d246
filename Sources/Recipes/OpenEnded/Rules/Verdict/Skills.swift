import ComdData
import ComdMessages
public import ComdSharedRules

extension EvaluationQuestion {
  /// The skill under which a verdict reports this question, such as `counting` or `color`.
  ///
  /// A task type of the user's own is the skill. Otherwise it follows from English keywords, as the
  /// question types of VQA do (Antol et al. 2015), and is `other` without any. In a follow-up such
  /// as "Tell me more", they would mislead.
  public var skill: String {
    if let type, ![.conversation, .detail, .complexReasoning].contains(type) { return type.name }
    return messages.isFollowUp && !text.contains("?") ? "follow-up" : keywordSkill(of: text)
  }
}

func keywordSkill(of text: String) -> String {
  // A format instruction, such as "Answer with a number", usually follows the question.
  let asked = words(of: String(Substring(text[...].utf8.prefix { $0 != UInt8(ascii: "?") })))
  let pairs = zip(asked, asked.dropFirst()).compactMap {
    pairOpenings.contains($0) ? $0 + " " + $1 : nil
  }
  let first = (asked + pairs).compactMap { skillOfKeyword[$0] }.min()
  return first.map { skillKeywords[$0].skill } ?? "other"
}

/// The index in `skillKeywords`. A keyword has one or two words.
private let skillOfKeyword = Dictionary(
  uniqueKeysWithValues: skillKeywords.enumerated().flatMap { index, row in
    row.keywords.split(separator: ",").map { (trimmed($0), index) }
  })

/// The first words of the keywords that have two.
private let pairOpenings = Set(skillOfKeyword.keys.flatMap { words(of: $0).dropLast() })

/// The first skill with a matching keyword wins: "How many cups are on the left?" is counting.
private let skillKeywords: [(skill: String, keywords: String)] = [
  ("description", "describe, description, caption, summarize, alt text"),
  ("reasoning", "why, explain, infer, inferred, suggest, suggests, likely, might, purpose"),
  ("counting", "how many, number of, count, more, fewer"),
  ("color", "color, colors, colour, colours"),
  ("reading", "written, printed, read, say, says, text, transcribe"),
  (
    "position",
    """
    where, left, right, top, bottom, above, below, under, behind, in front, next to, beside,
    between, closest, nearest, leftmost, rightmost, topmost, bottommost
    """
  ),
  (
    "size and shape",
    "size, shape, how big, larger, largest, bigger, biggest, smaller, smallest, taller, tallest"
  ),
  ("activity", "doing, happening, action, activity"),
  ("recognition", "what, which, who, identify, name"),
  ("presence", "is there, are there, any, see, show, contain, visible"),
]
