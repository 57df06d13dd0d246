import ComdBasics
import ComdFormats
public import ComdMessages
import ComdPlatform
import ComdTransformer
import Foundation

/// A model in the PyTorch engine. Its prompts are in the chat template `transformers`.
///
/// The requests that are waiting are answered in static batches. Decoding is not constrained, so a
/// reply that has to follow a JSON schema is validated afterward.
public final class TorchBackend: Backend {
  private struct Waiting: Sendable {
    let id = UUID()
    var request: GenerationRequest
    var images: [String: Data]
    var reply: AsyncThrowingStream<Reply, any Error>.Continuation

    var messages: [TorchMessage] {
      let parts = request.prompt.parts.map { SamplePart($0, trained: false) }
      return Message.list(from: parts).map { TorchMessage($0.message) }
    }

    /// Only requests of one kind share a call.
    var kind: Kind {
      if request.form == .selfTest { return .selfTest }
      return request.form.allowedCount > 0 ? .scoring : .generation
    }
  }

  private enum Kind { case generation, scoring, selfTest }

  /// The child's outcome for one request.
  private struct Outcome<Value: Decodable & Sendable>: Decodable, Sendable {
    struct TooLong: Decodable {
      var tokens: Int
      var limit: Int
    }
    var value: Value?
    var tooLong: TooLong?
    var refusal: String?

    func jobOutcome(_ result: (Value) throws -> GenerationResult) rethrows -> JobOutcome {
      if let value { return .success(try result(value)) }
      if let tooLong {
        return .failure(.promptTooLong(tokens: tooLong.tokens, limit: tooLong.limit))
      }
      return .failure(.requestRefused(refusal ?? "the PyTorch engine has not answered"))
    }
  }

  /// How long the first request of a batch waits for others.
  private static let gathering = DispatchTimeInterval.milliseconds(20)

  private let engine: TorchEngine
  private let model: TorchModel
  private let preparation = PreparationQueue()
  private let waiting = Mutex<[Waiting]>([])
  private let queue = DispatchQueue(label: "torch")

  /// Two batches: one is prepared while the other is computed.
  public var capacity: Int { 2 * engine.device.torchBatchSize }

  /// The model is loaded when it is first needed.
  public init(_ model: TorchModel, on engine: TorchEngine) {
    self.model = model
    self.engine = engine
  }

  /// Loads the model now, and blocks until then.
  ///
  /// - Throws: `TorchError`.
  public func load() throws { try engine.with(model) { _, _ in } }

  /// The request's `model`, `precision` and stop tokens are not used.
  ///
  /// - Throws: `TorchError`.
  public func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    guard request.form.featureCount == 0 else {
      return Reply(.failure(.requestRefused("the PyTorch engine computes no pooled features")))
    }
    var files: [String: Data] = [:]
    for image in images {
      do {
        files[image.digest.hex] = try await preparation.run {
          try plainImageFile(image.read(), name: image.name)
        }
      } catch let error where !(error is CancellationError) {
        return Reply(.failure(.imageUnreadable(image.digest, "\(error)")))
      }
    }
    let (replies, continuation) = AsyncThrowingStream.makeStream(of: Reply.self)
    let new = Waiting(request: request, images: files, reply: continuation)
    waiting.withLock { $0.append(new) }
    defer { waiting.withLock { $0.removeAll { $0.id == new.id } } }
    queue.asyncAfter(deadline: .now() + Self.gathering) { self.answerBatch() }
    for try await reply in replies { return reply }
    throw CancellationError()
  }

  /// It is called once for each request, so none is left waiting.
  private func answerBatch() {
    let batch = waiting.withLock { waiting in
      let kind = waiting.first?.kind
      let batch = Array(waiting.filter { $0.kind == kind }.prefix(engine.device.torchBatchSize))
      waiting.removeAll { request in batch.contains { $0.id == request.id } }
      return batch
    }
    guard let kind = batch.first?.kind else { return }
    let start = ContinuousClock.now
    do {
      let outcomes =
        switch kind {
        case .generation: try generate(batch)
        case .scoring: try score(batch)
        case .selfTest: try selfTest(batch)
        }
      let seconds = (.now - start) / .seconds(batch.count)
      for (waiting, outcome) in zip(batch, outcomes) {
        waiting.reply.yield(Reply(outcome, cost: cost(of: outcome, waiting.request, seconds)))
      }
      for waiting in batch { waiting.reply.finish() }
    } catch {
      for waiting in batch { waiting.reply.finish(throwing: error) }
    }
  }

  private func cost(of outcome: JobOutcome, _ request: GenerationRequest, _ seconds: Double)
    -> WorkCost?
  {
    guard case .success(let result) = outcome else { return nil }
    var cost = WorkCost()
    cost.tokensRead = result.promptTokens
    cost.tokensWritten = result.tokens.count
    cost.images = request.prompt.images.count
    // The child does not time the parts of a batch.
    cost.prefillSeconds = seconds
    return cost
  }

  private func images(of batch: [Waiting]) -> [String: Data] {
    batch.reduce(into: [:]) { $0.merge($1.images) { first, _ in first } }
  }

  private func call<Value>(_ name: String, _ arguments: some Encodable) throws -> [Outcome<Value>] {
    try engine.with(model) { child, _ in try child.call(name, arguments, timeout: engine.timeout) }
  }

  private func selfTest(_ batch: [Waiting]) throws -> [JobOutcome] {
    let report = try engine.selfTest(model)
    let result = GenerationResult(text: report, tokens: [], stop: .stopToken, promptTokens: 0)
    return batch.map { _ in .success(result) }
  }

  private func generate(_ batch: [Waiting]) throws -> [JobOutcome] {
    struct Request: Encodable {
      var messages: [TorchMessage]
      var maxTokens: Int
      var temperature: Double
      var topP: Double
      var seed: UInt64
    }
    struct Arguments: Encodable {
      var requests: [Request]
      var images: [String: Data]
      var keptTokens = Array(reasoningTokens)
    }
    struct Generation: Decodable {
      var text: String
      var tokens: [Int32]
      var logprobs: [Double]
      var stop: String
      var promptTokens: Int
    }
    let requests = batch.map { waiting in
      let sampling = waiting.request.sampling
      return Request(
        messages: waiting.messages, maxTokens: max(1, sampling.maxTokens),
        temperature: sampling.temperature, topP: sampling.topP, seed: sampling.seed)
    }
    let outcomes: [Outcome<Generation>] = try call(
      "generate", Arguments(requests: requests, images: images(of: batch)))
    let stops: [String: StopReason] = ["max_tokens": .maxTokens, "context_full": .contextFull]
    return zip(batch, outcomes).map { waiting, outcome in
      outcome.jobOutcome { generation in
        let text = withoutReasoning(generation.text) ?? ""
        // An invalid document stays as it is, and whoever has asked rejects it.
        let document = waiting.request.form.schema.flatMap {
          try? JSONSchema(text: $0).canonical(text)
        }
        return GenerationResult(
          text: document ?? text, tokens: generation.tokens,
          stop: stops[generation.stop] ?? .stopToken, promptTokens: generation.promptTokens,
          logprobs: generation.logprobs.map(Float.init(logprob:)))
      }
    }
  }

  private func score(_ batch: [Waiting]) throws -> [JobOutcome] {
    struct Request: Encodable {
      var messages: [TorchMessage]
      var choices: [String]
      var scoresAllTokens: Bool
    }
    struct Arguments: Encodable {
      var requests: [Request]
      var images: [String: Data]
    }
    struct Scores: Decodable {
      var tokens: [[Int32]]
      var logprobs: [[Double]]
      var promptTokens: Int
    }
    let requests = batch.map { waiting in
      Request(
        messages: waiting.messages, choices: waiting.request.form.allowedTexts ?? [],
        scoresAllTokens: waiting.request.form.scoresAllTokens)
    }
    let outcomes: [Outcome<Scores>] = try call(
      "score", Arguments(requests: requests, images: images(of: batch)))
    return try zip(batch.map(\.request), outcomes).map { request, outcome in
      try outcome.jobOutcome { scores in
        let form = request.form
        guard scores.tokens.count == form.allowedCount,
          scores.tokens.map(\.count) == scores.logprobs.map(\.count),
          let tree = TokenTree(
            scores.tokens, scoring: form.scoresAllTokens ? .sequences : .branches)
        else { throw TorchError(.child, "the PyTorch engine has not scored every choice") }
        let temperature = request.sampling.temperature
        let distribution = tree.probabilities(
          fromTokenLogprobs: scores.logprobs, temperature: temperature > 0 ? temperature : 1)
        let isGreedy = temperature == 0 && !form.scoresAllTokens
        let reply = form.reply(
          isGreedy
            ? tree.probabilities(fromTokenLogprobs: scores.logprobs, temperature: 0) : distribution)
        return GenerationResult(
          text: reply.text, tokens: [], stop: .stopToken, promptTokens: scores.promptTokens,
          choiceLogprobs: distribution.map { Float(logprob: PortableMath.log($0)) },
          scores: reply.scores)
      }
    }
  }
}
