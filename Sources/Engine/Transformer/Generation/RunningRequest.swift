import Formats
import Kernels
import ModelTypes

/// A request in a generator, waiting or running.
struct RunningRequest {
  var id: Int
  let request: GenerationInput
  let deadline: ContinuousClock.Instant?
  /// Its maximum KV cache length; the last output token is not fed back and takes no position.
  let rowsMax: Int
  var prompt: PreparedPrompt
  var sampler: Sampler
  /// Whether it is running, with its pages reserved.
  var hasBegun = false
  /// In order of positions; `memory` has the content of each page.
  private(set) var pages: [PagePool.Page] = []
  private(set) var memory: [FloatBuffer] = []
  /// Positions whose keys and values are in the pages.
  var length = 0
  var tokens: [Int32] = []
  /// One for each of `tokens`.
  var logprobs: [Double] = []
  var choices: [TokenChoice] = []
  /// Tokens whose probabilities are requested instead of an answer.
  var candidates: [Int32] = []
  /// Whether its prompt is added to the prefix cache.
  var sharesPrompt = true
  var cost = WorkCost()

  init(
    id: Int, _ request: GenerationInput, _ prompt: PreparedPrompt, contextMax: Int,
    deadline: ContinuousClock.Instant?
  ) {
    self.id = id
    self.request = request
    self.prompt = prompt
    self.deadline = deadline
    rowsMax = max(prompt.rows, min(contextMax, prompt.rows + request.maxTokens - 1))
    sampler = Sampler(request.sampling, prompt: request.input.segments)
  }

  /// Whether prefill is still in progress.
  var isReading: Bool { length < prompt.rows }

  mutating func append(_ page: PagePool.Page, _ memory: FloatBuffer) {
    pages.append(page)
    self.memory.append(memory)
  }

  /// Adds the layers' work for the last `rows` tokens to its cost.
  mutating func charge(rows: Int, secondsPerRow: Double, _ config: DecoderConfig) {
    if tokens.isEmpty {
      cost.prefillSeconds += Double(rows) * secondsPerRow
    } else {
      cost.decodeSeconds += Double(rows) * secondsPerRow
    }
    cost.operations += config.layerOperations(length - rows..<length)
  }

  /// Adds the next token to the answer.
  /// - Returns: the finish reason; nil if generation continues.
  mutating func accept(_ token: Int32, logprob: Double, contextMax: Int) -> StopReason? {
    cost.tokensWritten += 1
    if request.stops.contains(token) { return .stopToken }
    tokens.append(token)
    logprobs.append(logprob)
    if tokens.count == request.maxTokens { return .maxTokens }
    return length == contextMax ? .contextFull : nil
  }
}
