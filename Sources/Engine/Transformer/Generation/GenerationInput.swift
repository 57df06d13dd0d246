public import ModelTypes

/// A request to a model: the text to continue, and how.
public struct GenerationInput: Sendable {
  public var input: ModelInput
  public var sampling: SamplingParameters
  /// The longest answer in tokens; at least 1.
  public var maxTokens: Int
  /// Any of these ends the answer and is not part of it.
  public var stops: [Int32]
  /// The replies that are allowed; nil: any. The result is their probabilities; nothing is sampled.
  public var allowed: TokenTree?
  /// How many of the likeliest tokens to report at each place of the answer; 0: no probabilities.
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

  /// Asks for the probability of each allowed reply when tokens are sampled at this temperature.
  public init(_ input: ModelInput, allowed: TokenTree, temperature: Double = 1) {
    self.init(
      input, sampling: SamplingParameters(temperature: temperature), maxTokens: 1)
    self.allowed = allowed
  }
}

/// What a model answered.
public struct GeneratedAnswer: Hashable, Sendable {
  /// Without the stop token.
  public var tokens: [Int32]
  public var stop: StopReason
  /// Positions of the prompt, including the features of its images.
  public var promptTokens: Int
  /// One for each allowed reply, in order, if the request had any; `tokens` is then empty.
  public var probabilities: [Double] = []
  /// One for each token, if the request asked for the likeliest tokens.
  public var choices: [TokenChoice] = []
}

/// How likely a token of an answer was, before temperature and nucleus.
public struct TokenChoice: Hashable, Sendable {
  public struct Candidate: Hashable, Sendable {
    public var token: Int32
    public var logProbability: Double
  }
  public var chosen: Candidate
  /// In descending order.
  public var topLogprobs: [Candidate]
}

/// A request was not answered by its deadline. The partial answer is discarded, because its length
/// depends on timing and not only on the request.
public struct DeadlinePassed: Error, Hashable, Sendable, CustomStringConvertible {
  /// Length of the answer at that time.
  public var tokens: Int

  public var description: String {
    "the deadline passed after \(tokens) tokens of the answer; give the request more time"
  }
}

/// The model computes infinities or NaN instead of an answer.
public struct NotFinite: Error, Hashable, Sendable, CustomStringConvertible {
  public var description: String {
    "its answers are not made of finite numbers: its weights are damaged, or too large for the "
      + "precision that is set"
  }
}

/// Limits of a generator.
public struct GenerationLimits: Hashable, Sendable {
  /// Requests that run together.
  public var batchMax: Int
  /// Rows of one pass, of answers and prompts together. More rows make matrix products more
  /// efficient, but answers wait longer for their next token while prompts are read.
  public var stepRowsMax: Int
  /// Memory for keys and values, allocated in pages.
  public var keyValueBytesMax: Int
  /// How much of `keyValueBytesMax` the prefix cache may keep after requests end; at most the pages
  /// of `batchMax` sequences of the longest length. 0: prompts share nothing.
  public var prefixBytesMax: Int
  /// Memory for cached image features; 0: they are computed for each request.
  public var featureBytesMax: Int
  /// The longest sequence in positions; nil: the model's context length.
  public var contextMax: Int?
  /// Positions of a page: a multiple of 16, or of 32 if keys are kept in bf16.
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

  /// The same limits, but nothing is cached from one request for another.
  public var withoutCaches: GenerationLimits {
    var limits = self
    (limits.prefixBytesMax, limits.featureBytesMax) = (0, 0)
    return limits
  }
}
