/// The output format of a reply. All formats except free text use constrained decoding: disallowed
/// strings have probability 0, and the reply is computed from the probabilities of the allowed
/// ones. Such a reply always parses and involves no sampling.
public enum ReplyForm: Hashable, Sendable {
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
}

extension ReplyForm {
  /// The text directly before the reply.
  public var lead: String {
    switch self {
    case .text: ""
    case .scores(let lead), .preference(let lead), .choice(_, let lead): lead
    }
  }

  public var choices: [String] { if case .choice(let texts, _) = self { texts } else { [] } }

  /// The allowed strings; nil for free text.
  public var allowedTexts: [String]? {
    switch self {
    case .text: nil
    case .scores(let lead):
      scoreScale.flatMap { first in scoreScale.map { "\(lead)\(first) \($0)" } }
    case .preference(let lead): [lead + "1", lead + "2"]
    case .choice(let texts, let lead): texts.map { lead + $0 }
    }
  }

  /// The number of `allowedTexts`; 0 for free text.
  public var allowedCount: Int {
    switch self {
    case .text: 0
    case .scores: scoreScale.count * scoreScale.count
    case .preference: 2
    case .choice(let texts, _): texts.count
    }
  }

  /// Computes the reply from the probabilities of the allowed strings.
  ///
  /// - Parameter probabilities: in the order of `allowedTexts`; they sum to 1.
  /// - Returns: the reply's printed form, and its scores unless the format is `choice`.
  public func reply(_ probabilities: [Double]) -> (text: String, scores: JudgeScores?) {
    precondition(probabilities.count == allowedCount, "\(allowedCount) probabilities expected")
    let scores: JudgeScores
    switch self {
    case .text: preconditionFailure("free text has no candidate probabilities")
    case .scores:
      var (first, second) = (0.0, 0.0)
      for (index, probability) in probabilities.enumerated() {
        first += probability * Double(scoreScale.lowerBound + index / scoreScale.count)
        second += probability * Double(scoreScale.lowerBound + index % scoreScale.count)
      }
      scores = JudgeScores(first, second)
    case .preference:
      let (worst, best) = (scoreRange.lowerBound, scoreRange.upperBound)
      let first = worst + (best - worst) * probabilities[0]
      scores = JudgeScores(first, worst + best - first)
    case .choice(let texts, _):
      let best = probabilities.indices.reduce(0) { probabilities[$1] > probabilities[$0] ? $1 : $0 }
      return (texts[best], nil)
    }
    return (scores.description, scores)
  }
}
