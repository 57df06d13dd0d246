import ComdBackends
import ComdChat
import ComdFormats
import ComdMessages
import ComdTransformer
import Foundation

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

  /// A response of this one chunk.
  var asStream: AsyncThrowingStream<ChatProgress, any Error> {
    AsyncThrowingStream {
      $0.yield(self)
      $0.finish()
    }
  }
}

/// Turns chat requests into a model's input, and its tokens into the text of a response.
struct ChatEngine: Sendable {
  private let backend: LocalBackend
  private let template: ChatTemplate
  private let defaults: ChatRequest
  private var preparation: PreparationQueue { backend.preparation }
  private var encoder: PromptEncoder { backend.encoder }
  private var contextMax: Int { backend.contextMax }

  init(_ backend: LocalBackend, template: ChatTemplate) throws {
    self.backend = backend
    self.template = template
    defaults = try ChatRequest(defaults: backend.model.generationConfig)
  }

  /// Generation stops when nobody reads the stream any more.
  ///
  /// - Throws: `ChatProblem` if the request cannot be answered.
  func ask(_ question: ChatRequest) async throws -> AsyncThrowingStream<ChatProgress, any Error> {
    let stops = question.stops
    let updates: AsyncThrowingStream<LocalBackend.Update, any Error>
    do {
      updates = try await backend.generate(
        prepared(question), streams: question.stream == true || !stops.isEmpty)
    } catch let error as InputError {
      throw ChatProblem("\(error)")
    } catch let error as FormatError {
      throw ChatProblem("\(error)")
    }
    let (stream, response) = AsyncThrowingStream.makeStream(of: ChatProgress.self)
    let decoding = Task {
      var text = ReplyText(stops: stops)
      var sentTokens = 0
      do {
        for try await update in updates {
          let progress = progress(of: update, &text, after: sentTokens)
          if progress.end == nil, progress.text.isEmpty { continue }
          response.yield(progress)
          sentTokens = update.answer.tokens.count
          if progress.end != nil { break }
        }
        response.finish()
      } catch {
        response.finish(throwing: ChatProblem("\(error)", status: 500))
      }
    }
    response.onTermination = { _ in decoding.cancel() }
    return stream
  }

  /// Tokenizes a request and decodes its images, while generation continues for the others. Stops
  /// as soon as the prompt is known to exceed the context.
  private func prepared(_ question: ChatRequest) async throws -> GenerationInput {
    let parts = question.messages.flatMap(\.parts)
    let textBytes = parts.reduce(0) { $0 + ($1.text?.utf8.count ?? 0) }
    guard textBytes / PromptEncoder.textBytesPerTokenMax <= contextMax else {
      throw ChatProblem(
        "messages: \(textBytes) bytes of text exceed the context of \(contextMax) tokens; "
          + "shorten them")
    }
    let bytes = parts.reduce(textBytes) { $0 + ($1.imageURL?.utf8.count ?? 0) }
    var input = try await preparation.run(bytes: bytes) { try self.input(question) }
    var uses = [Int](repeating: 0, count: input.input.images.count)
    for case .image(let index) in input.input.segments { uses[index] += 1 }
    var positions = input.input.segments.count
    for (index, image) in input.input.images.enumerated() where positions <= contextMax {
      let pixels = try await preparation.run(image.load)
      positions += try await uses[index] * (backend.positions(of: pixels) - 1)
      input.input.images[index] = ModelImage(pixels, key: image.key)
    }
    guard positions <= contextMax else {
      throw ChatProblem(
        "messages: the input has at least \(positions) tokens, but the maximum is \(contextMax); "
          + "shorten it")
    }
    // The KV cache for the longest output is reserved in advance, so it must leave room for others.
    input.maxTokens = min(input.maxTokens, max(1, backend.cacheTokens / 3))
    return input
  }

  /// The new text of a response, up to the first stop string.
  private func progress(
    of update: LocalBackend.Update, _ sent: inout ReplyText, after sentTokens: Int
  ) -> ChatProgress {
    let answer = update.answer
    let isWhole = update.cost != nil
    let (text, isStopped) = sent.advance(
      to: encoder.tokenizer.decode(answer.tokens),
      settledBytes: isWhole ? nil : encoder.tokenizer.decodeSettled(answer.tokens).utf8.count)
    var progress = ChatProgress(
      text: text, choices: Array(answer.choices.dropFirst(sentTokens)))
    if isWhole || isStopped {
      progress.end = ChatProgress.End(
        reason: !isStopped && answer.stop != .stopToken ? "length" : "stop",
        promptTokens: answer.promptTokens, replyTokens: answer.tokens.count)
    }
    return progress
  }

  private func input(_ question: ChatRequest) throws -> GenerationInput {
    let (prompt, files) = try question.prompt(in: template)
    let length = Sampling(
      temperature: 0, maxTokens: question.answerTokens(atMost: contextMax), seed: 0)
    let endTokens =
      backend.model.endTokens + template.stops.compactMap(encoder.tokenizer.specialToken)
    var input: GenerationInput
    do {
      input = try encoder.input(prompt, length, endTokens: endTokens) { digest in
        guard let processor = backend.model.imageProcessor, let bytes = files[digest] else {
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
  func decode(_ token: Int32) -> (text: String, bytes: [UInt8]) {
    let tokenizer = encoder.tokenizer
    return (tokenizer.decode([token], keepingSpecialTokens: true), tokenizer.bytes(of: token))
  }
}
