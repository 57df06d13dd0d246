import BlobStore
public import ChatTemplates
public import Domain
import Executors
import Formats
import Foundation
public import Kernels
import PromptEncoding
public import Transformer

/// A streamed chunk of a response.
struct ChatProgress: Sendable {
  struct End: Sendable {
    var reason: String
    var promptTokens: Int
    var replyTokens: Int
  }
  /// The text added since the previous chunk.
  var text: String
  var choices: [TokenChoice] = []
  /// nil while generation is in progress.
  var end: End?
}

/// Serves requests with continuous batching, on its own thread.
public actor ChatEngine {
  private let executor = ThreadExecutor(label: "generation")
  public nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private struct Running {
    let answer: AsyncThrowingStream<ChatProgress, any Error>.Continuation
    var text: ReplyText
    /// Whether its text is needed after every token: for a stream, or for stop strings.
    let isWatched: Bool
    var sentTokens = 0
  }

  /// Texts average about 4 bytes per token. Beyond this many for each position of the context, a
  /// text is rejected without being tokenized.
  private static let textBytesPerTokenMax = 32

  nonisolated let preparation = PreparationQueue()
  private let imageProcessor: ImageProcessor?
  private let endTokens: [Int32]
  private let contextMax: Int
  private let defaults: ChatRequest
  private let encoder: PromptEncoder
  private let template: ChatTemplate
  private let generator: Generator
  private var running: [Int: Running] = [:]
  /// The requests of `answer` that are being generated.
  private var awaited: [Int: AsyncThrowingStream<GeneratedAnswer, any Error>.Continuation] = [:]
  /// Limits the requests of `answer` that have started: each holds a decoded image.
  private var slots = Slots(32)
  private var nextID = 0
  /// Until then, steps only decode while any request is decoding.
  private var prefillResumes = ContinuousClock.now
  /// Raised when there is work to do.
  private nonisolated let work = Signal()

  public init(
    _ model: sending Model, template: ChatTemplate, compute: Compute,
    limits: GenerationLimits
  ) throws {
    encoder = try PromptEncoder(model)
    self.template = template
    defaults = try ChatRequest(defaults: model.generationConfig)
    (imageProcessor, endTokens) = (model.imageProcessor, model.endTokens)
    let generator = Generator(model: model, compute: compute, limits: limits)
    contextMax = generator.contextMax
    self.generator = generator
  }

  /// Runs until canceled.
  public nonisolated func run() async {
    while !Task.isCancelled {
      if await !step() { await work.wait() }
    }
  }

  /// - Throws: `ChatProblem` if the request cannot be answered.
  func ask(_ question: ChatRequest) async throws -> AsyncThrowingStream<ChatProgress, any Error> {
    let id = nextID
    nextID += 1
    do {
      let input = try await prepared(question)
      try Task.checkCancellation()
      try generator.admit(input, id: id)
    } catch let error as InputError {
      throw ChatProblem("\(error)")
    } catch let error as FormatError {
      throw ChatProblem("\(error)")
    }
    let (stream, answer) = AsyncThrowingStream.makeStream(of: ChatProgress.self)
    answer.onTermination = { [weak self] reason in
      // The client disconnected.
      if case .cancelled = reason { Task { await self?.cancel(id) } }
    }
    running[id] = Running(
      answer: answer, text: ReplyText(stops: question.stops),
      isWatched: question.stream == true || !question.stops.isEmpty)
    work.raise()
    return stream
  }

  /// Answers a request about one image as a worker would, in a batch with all other requests.
  ///
  /// - Parameters:
  ///   - name: of the image, for errors.
  ///   - request: the request about the image with this digest.
  ///   - load: reads the image's file, once there is room for it.
  /// - Throws: `FormatError` for an unreadable image, `InputError`, or what `load` throws.
  public func answer(
    about name: String, _ request: @escaping @Sendable (Digest) -> GenerationRequest,
    load: @escaping @Sendable () throws -> [UInt8]
  ) async throws -> GenerationResult {
    if let turn = slots.request() {
      await turn.wait()
      if slots.withdraw(turn) { throw CancellationError() }
    }
    let id = nextID
    nextID += 1
    defer {
      if awaited.removeValue(forKey: id) != nil { generator.cancel(id) }
      slots.release()
    }
    let (input, form) = try await preparation.run { [encoder, imageProcessor] in
      guard let imageProcessor else { throw PromptEncoder.Mismatch.noVision }
      let bytes = try load()
      let (pixels, asked) = (
        try imageProcessor.pixelValues(bytes, name: name), request(Digest(hashing: bytes))
      )
      let input = try encoder.input(asked.prompt, asked.sampling, form: asked.form) {
        ModelImage(pixels, key: $0.hex)
      }
      return (input, asked.form)
    }
    try generator.admit(input, id: id)
    let (stream, continuation) = AsyncThrowingStream.makeStream(of: GeneratedAnswer.self)
    awaited[id] = continuation
    work.raise()
    for try await answer in stream { return encoder.result(of: answer, form: form) }
    throw CancellationError()
  }

  /// Tokenizes a request and decodes its images, while generation continues for the others. Stops
  /// as soon as the prompt is known to exceed the context.
  private func prepared(_ question: ChatRequest) async throws -> GenerationInput {
    let parts = question.messages.flatMap(\.parts)
    let textBytes = parts.reduce(0) { $0 + ($1.text?.utf8.count ?? 0) }
    guard textBytes / Self.textBytesPerTokenMax <= contextMax else {
      throw ChatProblem(
        "messages: \(textBytes) bytes of text exceed the context of \(contextMax) tokens; "
          + "shorten them")
    }
    let bytes = parts.reduce(textBytes) { $0 + ($1.imageURL?.url.utf8.count ?? 0) }
    var input = try await preparation.run(bytes: bytes) { try self.input(question) }
    var uses = [Int](repeating: 0, count: input.input.images.count)
    for case .image(let index) in input.input.segments { uses[index] += 1 }
    var positions = input.input.segments.count
    for (index, image) in input.input.images.enumerated() where positions <= contextMax {
      let pixels = try await preparation.run(image.load)
      positions += try uses[index] * (generator.positions(of: pixels) - 1)
      input.input.images[index] = ModelImage(pixels, key: image.key)
    }
    guard positions <= contextMax else {
      throw ChatProblem(
        "messages: the input has at least \(positions) tokens, but the maximum is \(contextMax); "
          + "shorten it")
    }
    // The KV cache for the longest output is reserved in advance, so it must leave room for others.
    input.maxTokens = min(input.maxTokens, max(1, generator.cacheTokens / 3))
    return input
  }

  private func cancel(_ id: Int) {
    if running.removeValue(forKey: id) != nil { generator.cancel(id) }
  }

  /// Runs one decode step for all active requests.
  /// - Returns: whether any request is still generating.
  private func step() -> Bool {
    let start = ContinuousClock.now
    let prefills = start >= prefillResumes || !generator.isDecoding
    let ended = generator.step(prefills: prefills)
    // A step that encodes an image can take seconds. Decoding then gets as much time, so that a
    // prompt with many images does not slow the other requests to one token per image.
    let duration = ContinuousClock.now - start
    if prefills, duration > .seconds(1) { prefillResumes = .now + duration }
    for (id, result, _) in ended {
      awaited.removeValue(forKey: id)?.yield(with: result)
      guard var request = running.removeValue(forKey: id) else { continue }
      switch result {
      case .success(let answer):
        let progress = progress(of: answer, &request, isWhole: true)
        request.answer.yield(progress)
        request.answer.finish()
      case .failure(let error):
        request.answer.finish(throwing: ChatProblem("\(error)", status: 500))
      }
    }
    for (id, var request) in running where request.isWatched {
      guard let answer = generator.partialAnswer(id), answer.tokens.count > request.sentTokens
      else { continue }
      let progress = progress(of: answer, &request, isWhole: false)
      if progress.end != nil {
        request.answer.yield(progress)
        request.answer.finish()
        running[id] = nil
        generator.cancel(id)
      } else if !progress.text.isEmpty {
        request.answer.yield(progress)
        request.sentTokens = answer.tokens.count
        running[id] = request
      }
    }
    return generator.activeCount > 0
  }

  /// The new text of a response, up to the first stop string.
  private func progress(
    of answer: GeneratedAnswer, _ request: inout Running, isWhole: Bool
  ) -> ChatProgress {
    let (text, isStopped) = request.text.advance(
      to: encoder.tokenizer.decode(answer.tokens),
      settledBytes: isWhole ? nil : encoder.tokenizer.decodeSettled(answer.tokens).utf8.count)
    var progress = ChatProgress(
      text: text, choices: Array(answer.choices.dropFirst(request.sentTokens)))
    if isWhole || isStopped {
      progress.end = ChatProgress.End(
        reason: !isStopped && answer.stop != .stopToken ? "length" : "stop",
        promptTokens: answer.promptTokens, replyTokens: answer.tokens.count)
    }
    return progress
  }

  private nonisolated func input(_ question: ChatRequest) throws -> GenerationInput {
    let (prompt, files) = try question.prompt(in: template)
    let length = Sampling(
      temperature: 0, maxTokens: question.answerTokens(atMost: contextMax), seed: 0)
    let endTokens = endTokens + template.stops.compactMap(encoder.tokenizer.specialToken)
    var input: GenerationInput
    do {
      input = try encoder.input(prompt, length, endTokens: endTokens) { digest in
        guard let processor = imageProcessor, let bytes = files[digest] else {
          throw ChatProblem("this model does not support images")
        }
        return ModelImage(key: digest.hex) {
          try processor.pixelValues(bytes, name: "the image")
        }
      }
    } catch let error as PromptEncoder.Mismatch {
      throw ChatProblem("\(error)")
    }
    // A request has more sampling parameters than a job.
    input.sampling = question.sampling(defaults: defaults)
    input.schema = try question.schema.map { try encoder.constraint($0) }
    if question.logprobs == true { input.topLogprobsCount = max(1, question.topLogprobs ?? 0) }
    return input
  }

  /// The text and the bytes of a single token.
  nonisolated func decode(_ token: Int32) -> (text: String, bytes: [UInt8]) {
    let tokenizer = encoder.tokenizer
    return (tokenizer.decode([token], keepingSpecialTokens: true), tokenizer.bytes(of: token))
  }
}
