public import ComdBasics

/// A generation request: the prompt and its sampling parameters.
public struct GenerationInput: Sendable {
  public var input: ModelInput
  public var sampling: SamplingParameters
  /// The maximum number of new tokens; at least 1.
  public var maxTokens: Int
  /// Stop tokens; they are not included in the output.
  public var stops: [Int32]
  /// The allowed replies; nil: unconstrained. The result is their probabilities, not a sample.
  public var allowed: TokenTree?
  /// Restricts the output to a JSON schema. It needs a stop token, and no `allowed`.
  public var schema: SchemaConstraint?
  /// The number of top logprobs to return at each generated position.
  public var topLogprobsCount = 0

  /// - Precondition: `maxTokens > 0`.
  public init(
    _ input: ModelInput, sampling: SamplingParameters = SamplingParameters(), maxTokens: Int,
    stops: [Int32] = []
  ) {
    precondition(maxTokens > 0, "an answer has at least one token, not \(maxTokens)")
    self.input = input
    self.sampling = sampling
    self.maxTokens = maxTokens
    self.stops = stops
  }

  /// Requests the probability of each allowed reply at this sampling temperature.
  public init(_ input: ModelInput, allowed: TokenTree, temperature: Double = 1) {
    self.init(
      input, sampling: SamplingParameters(temperature: temperature), maxTokens: 1)
    self.allowed = allowed
  }
}

/// The output of a generation request.
public struct GeneratedAnswer: Hashable, Sendable {
  /// Excludes the stop token.
  public var tokens: [Int32]
  public var stop: StopReason
  /// The prompt length, including image tokens.
  public var promptTokens: Int
  /// One for each allowed reply, in order, if the request had any; `tokens` is then empty.
  public var probabilities: [Double] = []
  /// The logarithms of `probabilities`. For a greedy request, whose `probabilities` are 0 or 1,
  /// those of temperature 1.
  public var choiceLogprobs: [Double] = []
  /// The log probability of each token, before temperature and top-p.
  public var logprobs: [Double] = []
  /// One per token, if the request asked for top logprobs.
  public var choices: [TokenChoice] = []
}

/// The logprobs of a generated token, before penalties, temperature, top-k and top-p.
public struct TokenChoice: Hashable, Sendable {
  public struct Candidate: Hashable, Sendable {
    public var token: Int32
    public var logProbability: Double
  }
  public var chosen: Candidate
  /// The most probable tokens, in descending order.
  public var topLogprobs: [Candidate]
}

/// The model's logits contain infinity or NaN.
public struct NotFinite: Error, Hashable, Sendable, CustomStringConvertible {
  public init() {}

  public var description: String {
    "the model's logits contain NaN or infinity: its weights are corrupt, or too large for the "
      + "configured precision"
  }
}

/// Limits of a generator.
public struct GenerationLimits: Hashable, Sendable {
  /// The maximum number of concurrent requests.
  public var batchMax: Int
  /// The token budget of one step, for decode and prefill together. A larger budget makes matmuls
  /// more efficient, but increases inter-token latency during prefill.
  public var stepRowsMax: Int
  /// Memory for the paged KV cache.
  public var keyValueBytesMax: Int
  /// How much of `keyValueBytesMax` the prefix cache may keep after requests end; at most the pages
  /// of `batchMax` sequences of the longest length. 0: prompts share nothing.
  public var prefixBytesMax: Int
  /// Memory for cached image features; 0: they are computed for each request.
  public var featureBytesMax: Int
  /// The maximum sequence length; nil: the model's context length.
  public var contextMax: Int?
  /// Tokens per page: a multiple of 16, or of 32 if keys are kept in bf16.
  public var pageRows: Int

  /// - Parameter prefixBytesMax: nil: half of `keyValueBytesMax`.
  public init(
    batchMax: Int = 32, stepRowsMax: Int = 512, keyValueBytesMax: Int = 1 << 30,
    prefixBytesMax: Int? = nil, featureBytesMax: Int = 1 << 28, contextMax: Int? = nil,
    pageRows: Int = 64
  ) {
    precondition(batchMax > 0, "a batch has at least one request, not \(batchMax)")
    precondition(stepRowsMax > 0, "a pass has at least one row, not \(stepRowsMax)")
    self.batchMax = batchMax
    self.stepRowsMax = stepRowsMax
    self.keyValueBytesMax = keyValueBytesMax
    self.prefixBytesMax = prefixBytesMax ?? keyValueBytesMax / 2
    self.featureBytesMax = featureBytesMax
    self.contextMax = contextMax
    self.pageRows = pageRows
  }
}
