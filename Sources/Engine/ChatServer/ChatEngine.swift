import Distillation
import Domain
import Executors
import Formats
import Foundation
import Kernels
import PromptEncoding
import Transformer

/// A part of an answer.
struct ChatProgress: Sendable {
  struct End: Sendable {
    var reason: String
    var promptTokens: Int
    var replyTokens: Int
  }
  /// What was added since the last part.
  var text: String
  var choices: [TokenChoice] = []
  /// nil while the answer goes on.
  var end: End?
}

/// Answers many requests in one running batch, on its own thread.
actor ChatEngine {
  private let executor = ThreadExecutor(label: "generation")
  nonisolated var unownedExecutor: UnownedSerialExecutor {
    executor.asUnownedSerialExecutor()
  }

  private struct Running {
    let answer: AsyncThrowingStream<ChatProgress, any Error>.Continuation
    /// Texts that end the answer.
    let stops: [String]
    let isStreamed: Bool
    /// What was sent of the answer so far.
    var sentText = ""
    var sentTokens = 0
  }

  private let model: Model
  private let reader: PromptEncoder
  private let template: ChatTemplate
  private let generator: Generator
  private var running: [Int: Running] = [:]
  private var nextID = 0
  /// Raised when there is something to compute.
  private nonisolated let work = Signal()

  init(
    _ model: sending Model, template: ChatTemplate, compute: Compute,
    limits: GenerationLimits
  ) throws {
    reader = try PromptEncoder(model)
    self.template = template
    self.model = model
    generator = Generator(model: model, compute: compute, limits: limits)
  }

  /// Computes until cancelled.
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
      // The client is gone.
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

  /// Generates the next token of each answer.
  /// - Returns: whether any answer goes on.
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

  /// What has been added to an answer, up to the first of the texts that end it.
  private func progress(
    of answer: GeneratedAnswer, _ request: Running, isWhole: Bool
  ) -> ChatProgress {
    var text = reader.tokenizer.decode(answer.tokens)
    let stop = request.stops.compactMap { text.range(of: $0) }.min { $0.lowerBound < $1.lowerBound }
    if let stop {
      text = String(text[..<stop.lowerBound])
    } else if !isWhole {
      // The end may be half a character, or the beginning of a text that ends the answer.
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
    let read: (segments: [Segment], images: [Digest])
    do {
      read = try reader.read(prompt)
    } catch {
      throw ChatProblem("\(error)")
    }
    let images = try read.images.map { digest in
      guard let processor = model.imageProcessor, let bytes = files[digest] else {
        throw ChatProblem("the model cannot see")
      }
      return ModelImage(key: digest.hex) {
        try processor.pixelValues(bytes, name: "the picture")
      }
    }
    var input = GenerationInput(
      ModelInput(segments: read.segments, images: images),
      sampling: SamplingParameters(
        temperature: question.temperature ?? 1, topP: question.topP ?? 1,
        seed: question.seed.map { UInt64(bitPattern: $0) } ?? .random(in: 0...UInt64.max)),
      maxTokens: question.answerTokens(atMost: generator.contextMax),
      stops: model.endTokens + template.stops.compactMap(reader.tokenizer.specialToken))
    if question.logprobs == true { input.topLogprobsCount = max(1, question.topLogprobs ?? 0) }
    return input
  }

  /// The text of a token by itself.
  func text(of token: Int32) -> String { reader.tokenizer.decode([token], keepingSpecialTokens: true) }
}
