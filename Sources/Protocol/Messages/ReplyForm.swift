/// The output format of a reply. All formats except free text use constrained decoding: disallowed
/// strings have probability 0. Those with a list of `allowedTexts` involve no sampling: the reply
/// is computed from the probabilities of these strings.
public enum ReplyForm: Hashable, Codable, Sendable {
  /// Free text, sampled token by token.
  case text
  /// Two integer scores within `scoreScale`, separated by a space, as a judge writes them. The
  /// reply is the expected value of each at the request's temperature: `JudgeScores`.
  ///
  /// `lead` is the text directly before the scores: the chat template's answer prefix.
  case scores(lead: String)
  /// `1` or `2`, for the better of two answers. The reply is `JudgeScores` too, so that it
  /// can be used in the same places: an answer's score is 1 + 9p, where p is the probability that
  /// it is the better one.
  case preference(lead: String)
  /// One of these strings; the list must not be empty. The reply is the most likely one; the first
  /// wins a tie.
  case choice([String], lead: String)
  /// Like `choice`, but a string's probability is that of all its tokens, and not only of those
  /// that tell it from the others. An endpoint is sent the strings as a JSON schema.
  case classification([String], lead: String)
  /// A document of this JSON Schema, sampled token by token.
  case json(schema: String)
  /// No text, but this many pooled features of the prompt's image, from a vision encoder.
  case features(count: Int)
  /// No reply of the model, but the report of the PyTorch engine's test that it can train it.
  case selfTest
}

extension ReplyForm {
  /// A list of new instructions, for an endpoint. Unlike with any other schema, a reply in free
  /// text is accepted too, because its reader understands both.
  public static let instructions = ReplyForm.json(
    schema: #"{"type":"object","properties":{"new_questions":{"type":"array","items":"#
      + #"{"type":"string"}}},"required":["new_questions"],"additionalProperties":false}"#)

  /// The text directly before the reply.
  public var lead: String {
    switch self {
    case .text, .json, .features, .selfTest: ""
    case .scores(let lead), .preference(let lead), .choice(_, let lead),
      .classification(_, let lead):
      lead
    }
  }

  public var choices: [String] {
    switch self {
    case .choice(let texts, _), .classification(let texts, _): texts
    case .text, .scores, .preference, .json, .features, .selfTest: []
    }
  }

  /// Whether every token of an allowed string counts: see `classification`.
  public var scoresAllTokens: Bool { if case .classification = self { true } else { false } }

  /// The JSON Schema of a `json` reply.
  public var schema: String? { if case .json(let schema) = self { schema } else { nil } }

  public var featureCount: Int { if case .features(let count) = self { count } else { 0 } }

  /// The allowed strings; nil for a reply that is sampled.
  public var allowedTexts: [String]? {
    switch self {
    case .text, .json, .features, .selfTest: nil
    case .scores(let lead):
      scoreScale.flatMap { first in scoreScale.map { "\(lead)\(first) \($0)" } }
    case .preference(let lead): [lead + "1", lead + "2"]
    case .choice(let texts, let lead), .classification(let texts, let lead):
      texts.map { lead + $0 }
    }
  }

  /// The number of `allowedTexts`; 0 for a reply that is sampled.
  public var allowedCount: Int {
    switch self {
    case .text, .json, .features, .selfTest: 0
    case .scores: scoreScale.count * scoreScale.count
    case .preference: 2
    case .choice, .classification: choices.count
    }
  }

  /// Computes the reply from the probabilities of the allowed strings.
  ///
  /// - Parameter probabilities: in the order of `allowedTexts`; they sum to 1.
  /// - Returns: the reply's printed form, and its scores unless the format has `choices`.
  public func reply(_ probabilities: [Double]) -> (text: String, scores: JudgeScores?) {
    precondition(probabilities.count == allowedCount, "\(allowedCount) probabilities expected")
    let scores: JudgeScores
    switch self {
    case .text, .json, .features, .selfTest:
      preconditionFailure("this format has no allowed texts")
    case .scores:
      var first = 0.0
      var second = 0.0
      for (index, probability) in probabilities.enumerated() {
        first += probability * Double(scoreScale.lowerBound + index / scoreScale.count)
        second += probability * Double(scoreScale.lowerBound + index % scoreScale.count)
      }
      scores = JudgeScores(first, second)
    case .preference:
      let worst = scoreRange.lowerBound
      let best = scoreRange.upperBound
      let first = worst + (best - worst) * probabilities[0]
      scores = JudgeScores(first, worst + best - first)
    case .choice(let texts, _), .classification(let texts, _):
      let best = probabilities.indices.reduce(0) { probabilities[$1] > probabilities[$0] ? $1 : $0 }
      return (texts[best], nil)
    }
    return (scores.description, scores)
  }
}

/// What is added to a prompt if decoding may not enforce its schema.
public func instructionToFollow(schema: String) -> String {
  "Answer with a JSON document of this schema: " + schema
}

/// The index of the choice that a model or a person means by a text: the one that equals it, or
/// else the only one that does apart from case and surrounding punctuation.
public func matchingChoice(_ text: String, among choices: [String]) -> Int? {
  if let exact = choices.firstIndex(of: trimmed(text)) { return exact }
  let wanted = comparable(text)
  let found = choices.indices.filter { comparable(choices[$0]) == wanted }
  return found.count == 1 ? found[0] : nil
}

/// A short answer without what does not change its meaning: case, the amount of white space, and
/// punctuation around it. A sign or a decimal point is kept.
public func comparable(_ answer: String) -> String {
  var text = answer.lowercased().split(whereSeparator: \.isWhitespace).joined(separator: " ")[...]
  while let first = text.first, "\"'`* ".contains(first) { text.removeFirst() }
  while let last = text.last, "\"'`* .,;:!?".contains(last) { text.removeLast() }
  return String(text)
}
