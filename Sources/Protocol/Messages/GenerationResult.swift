/// The output of a generation request.
///
/// Log probabilities are in nats and within `ClosedRange.logprobs`.
public struct GenerationResult: Hashable, Sendable {
  /// The answer without reasoning; of a constrained reply, its printed form.
  public var text: String
  /// The generated tokens, with reasoning and without the stop token. Empty for a constrained
  /// reply, and from an endpoint.
  public var tokens: [Int32]
  public var stop: StopReason
  public var promptTokens: Int
  /// The log probability of each generated token under the model, before temperature and top-p;
  /// from an endpoint, as it reports them. Empty if they are unknown.
  public var logprobs: [Float]
  /// The distribution of a constrained reply, in the order of `ReplyForm.allowedTexts`, at the
  /// request's temperature, or at 1 if the request is greedy. Empty if it is unknown.
  public var choiceLogprobs: [Float]
  /// The value of a reply in the format `scores` or `preference`. Nil if it has only `text`.
  public var scores: JudgeScores?
  /// The value of a reply in the format `features`, within `ClosedRange.features`; otherwise empty.
  public var features: [Float]

  public init(
    text: String, tokens: [Int32], stop: StopReason, promptTokens: Int, logprobs: [Float] = [],
    choiceLogprobs: [Float] = [], scores: JudgeScores? = nil, features: [Float] = []
  ) {
    self.text = text
    self.tokens = tokens
    self.stop = stop
    self.promptTokens = promptTokens
    self.logprobs = logprobs
    self.choiceLogprobs = choiceLogprobs
    self.scores = scores
    self.features = features
  }

  /// How sure the model is, in nats: the difference between the logprobs of its two most likely
  /// choices, or else the logprob of its least likely token. Nil without logprobs.
  ///
  /// - Source: Scheffer et al. 2001 (margin sampling); Gupta et al. 2024, arXiv 2404.10136.
  public var margin: Float? {
    let ranked = choiceLogprobs.sorted(by: >)
    return ranked.count > 1 ? ranked[0] - ranked[1] : logprobs.min()
  }

  /// Whether there is one log probability per token, where both are known.
  public var hasMatchingCounts: Bool {
    logprobs.isEmpty || tokens.isEmpty || logprobs.count == tokens.count
  }

  /// Whether two results of the same request confirm each other: they are bit-identical in all that
  /// both have. The token log probabilities of an endpoint, which come without `tokens`, vary
  /// between calls and are not compared.
  public func agrees(with other: GenerationResult) -> Bool {
    func agree(_ a: [Float], _ b: [Float]) -> Bool { a.isEmpty || b.isEmpty || a == b }
    return text == other.text && tokens == other.tokens && stop == other.stop
      && promptTokens == other.promptTokens && (tokens.isEmpty || agree(logprobs, other.logprobs))
      && agree(choiceLogprobs, other.choiceLogprobs) && features == other.features
      && (scores == nil || other.scores == nil || scores == other.scores)
  }
}

extension ClosedRange<Float> {
  /// Log probabilities. As in OpenAI's API, -9999 stands for probability 0: JSON has no infinity.
  public static var logprobs: Self { -9999...0 }
  /// Pooled features, which are of the order of 1 after a layer norm.
  public static var features: Self { -1e6...1e6 }
}

extension Float {
  /// Rounds a log probability and clamps it to `ClosedRange.logprobs`; NaN becomes the lowest.
  public init(logprob: Double) {
    self = Swift.min(Float.maximum(Float(logprob), ClosedRange.logprobs.lowerBound), 0)
  }
}
