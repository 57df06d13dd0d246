import ComdBasics
import ComdFormats
import ComdKernels

/// A request in a generator, waiting or running.
struct RunningRequest {
  var id: Int
  let request: GenerationInput
  /// Its maximum KV cache length; the last output token is not fed back and takes no position.
  let rowsMax: Int
  var prompt: PreparedPrompt
  private var sampler: Sampler
  private var schema: SchemaConstraint?
  /// Whether it is running, with its pages reserved.
  var hasBegun = false
  /// The pages of the request's KV cache, in the order of their positions.
  var pages: [PagePool.Page] = []
  /// Positions whose keys and values are in the pages.
  var length = 0
  var tokens: [Int32] = []
  /// The logprob of each of `tokens`.
  var logprobs: [Double] = []
  var choices: [TokenChoice] = []
  /// Tokens whose probabilities are requested instead of an answer.
  var candidates: [Int32] = []
  /// Whether its prompt is added to the prefix cache.
  var sharesPrompt = true
  var cost = WorkCost()

  init(id: Int, _ request: GenerationInput, _ prompt: PreparedPrompt, contextMax: Int) {
    self.id = id
    self.request = request
    self.prompt = prompt
    rowsMax = max(prompt.rows, min(contextMax, prompt.rows + request.maxTokens - 1))
    sampler = Sampler(request.sampling, prompt: request.input.segments)
    schema = request.schema
  }

  /// Whether prefill is still in progress.
  var isReading: Bool { length < prompt.rows }

  /// Adds the layers' work for the last `rows` tokens to its cost.
  mutating func charge(rows: Int, secondsPerRow: Double, _ config: DecoderConfig) {
    if tokens.isEmpty {
      cost.prefillSeconds += Double(rows) * secondsPerRow
    } else {
      cost.decodeSeconds += Double(rows) * secondsPerRow
    }
    cost.operations += config.layerOperations(length - rows..<length)
  }

  /// How many tokens it may write in all.
  var tokenBudget: Int { rowsMax - prompt.rows + 1 }

  /// The next token; see `Sampler.sample`.
  mutating func sample(_ logits: FloatBuffer, best: Int32, _ weights: inout [Double]) -> Int32 {
    guard var constraint = schema else { return sampler.sample(logits, best: best, &weights) }
    let token = constraint.next(remaining: tokenBudget - tokens.count, stops: request.stops) {
      sampler.propose(logits, best: best, among: $0, &weights)
    }
    sampler.record(token)
    schema = constraint
    return token
  }

  /// Adds the next token to the answer.
  /// - Returns: the finish reason; nil if generation continues.
  mutating func accept(_ token: Int32, logprob: Double, contextMax: Int) -> StopReason? {
    cost.tokensWritten += 1
    if request.stops.contains(token) { return .stopToken }
    tokens.append(token)
    logprobs.append(logprob)
    if let schema, schema.isFinished { return schema.isEnding ? .maxTokens : .stopToken }
    if tokens.count == request.maxTokens { return .maxTokens }
    return length == contextMax ? .contextFull : nil
  }
}
