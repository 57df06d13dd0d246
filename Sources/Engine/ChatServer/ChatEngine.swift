import ChatTemplates
import Domain
import Executors
import Formats
import Foundation
import Kernels
import PromptEncoding
import Transformer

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
actor ChatEngine {
  private let executor = ThreadExecutor(label: "generation")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private struct Running {
    let answer: AsyncThrowingStream<ChatProgress, any Error>.Continuation
    /// Stop strings.
    let stops: [String]
    let isStreamed: Bool
    /// The text streamed so far.
    var sentText = ""
    var sentTokens = 0
  }

  private let model: Model
  private let encoder: PromptEncoder
  private let template: ChatTemplate
  private let generator: Generator
  private var running: [Int: Running] = [:]
  private var nextID = 0
  /// Raised when there is work to do.
  private nonisolated let work = Signal()

  init(
    _ model: sending Model, template: ChatTemplate, compute: Compute,
    limits: GenerationLimits
  ) throws {
    encoder = try PromptEncoder(model)
    self.template = template
    self.model = model
    generator = Generator(model: model, compute: compute, limits: limits)
  }

  /// Runs until canceled.
  nonisolated func run() async {
    while !Task.isCancelled {
      if await !step() { await work.wait() }
    }
  }

  /// - Throws: `ChatProblem` if the request cannot be answered.
  func ask(_ question: ChatRequest) throws -> AsyncThrowingStream<ChatProgress, any Error> {
    let input = try input(question)
    let id = nextID
    nextID += 1
    do {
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
      answer: answer, stops: question.stop?.texts.filter { !$0.isEmpty } ?? [],
      isStreamed: question.stream ?? false)
    work.raise()
    return stream
  }

  private func cancel(_ id: Int) {
    if running.removeValue(forKey: id) != nil { generator.cancel(id) }
  }

  /// Runs one decode step for all active requests.
  /// - Returns: whether any request is still generating.
  private func step() -> Bool {
    for (id, result, _) in generator.step() {
      guard let request = running.removeValue(forKey: id) else { continue }
      switch result {
      case .success(let answer):
        request.answer.yield(progress(of: answer, request, isWhole: true))
        request.answer.finish()
      case .failure(let error):
        request.answer.finish(throwing: ChatProblem("\(error)", status: 500))
      }
    }
    for (id, request) in running where request.isStreamed || !request.stops.isEmpty {
      guard let answer = generator.partialAnswer(id), answer.tokens.count > request.sentTokens
      else { continue }
      let progress = progress(of: answer, request, isWhole: false)
      if progress.end != nil {
        request.answer.yield(progress)
        request.answer.finish()
        running[id] = nil
        generator.cancel(id)
      } else if request.isStreamed, !progress.text.isEmpty {
        request.answer.yield(progress)
        running[id]?.sentText += progress.text
        running[id]?.sentTokens = answer.tokens.count
      }
    }
    return generator.activeCount > 0
  }

  /// The new text of a response, up to the first stop string.
  private func progress(
    of answer: GeneratedAnswer, _ request: Running, isWhole: Bool
  ) -> ChatProgress {
    var text = encoder.tokenizer.decode(answer.tokens)
    let stop = request.stops.compactMap { text.range(of: $0) }.min { $0.lowerBound < $1.lowerBound }
    if let stop {
      text = String(text[..<stop.lowerBound])
    } else if !isWhole {
      // The text may end in an incomplete character, or in the prefix of a stop string.
      let held = request.stops.map(\.count).max().map { $0 - 1 } ?? 0
      text = String(text.dropLast(held))
      while text.last == "\u{FFFD}" { text.removeLast() }
    }
    var progress = ChatProgress(
      text: String(text.dropFirst(request.sentText.count)),
      choices: Array(answer.choices.dropFirst(request.sentTokens)))
    if isWhole || stop != nil {
      progress.end = ChatProgress.End(
        reason: stop == nil && answer.stop != .stopToken ? "length" : "stop",
        promptTokens: answer.promptTokens, replyTokens: answer.tokens.count)
    }
    return progress
  }

  private func input(_ question: ChatRequest) throws -> GenerationInput {
    let (prompt, files) = try question.prompt(in: template)
    let sampling = Sampling(
      temperature: question.temperature ?? 1, topP: question.topP ?? 1,
      maxTokens: question.answerTokens(atMost: generator.contextMax),
      seed: question.seed.map { UInt64(bitPattern: $0) } ?? .random(in: 0...UInt64.max))
    let endTokens = model.endTokens + template.stops.compactMap(encoder.tokenizer.specialToken)
    var input: GenerationInput
    do {
      input = try encoder.input(prompt, sampling, endTokens: endTokens) { digest in
        guard let processor = model.imageProcessor, let bytes = files[digest] else {
          throw ChatProblem("this model does not support images")
        }
        return ModelImage(key: digest.hex) {
          try processor.pixelValues(bytes, name: "the image")
        }
      }
    } catch let error as PromptEncoder.Mismatch {
      throw ChatProblem("\(error)")
    }
    if question.logprobs == true { input.topLogprobsCount = max(1, question.topLogprobs ?? 0) }
    return input
  }

  /// Decodes a single token.
  func text(of token: Int32) -> String {
    encoder.tokenizer.decode([token], keepingSpecialTokens: true)
  }
}
