import ComdChat
import ComdFormats
import ComdMessages
import ComdTransformer

/// Answers chat requests with a model in the PyTorch engine, which has fewer features than the
/// native one. A request for any other is refused. A stream has the whole reply in one chunk.
struct TorchChatEngine: Sendable {
  private let backend: any Backend
  private let defaults: ChatRequest

  /// The limit of a request that has none. Its whole batch would wait for a longer reply.
  private static let defaultMaxTokens = 2_048

  init(_ backend: any Backend, defaults config: GenerationConfig) throws {
    self.backend = backend
    defaults = try ChatRequest(defaults: config)
  }

  /// - Throws: `ChatProblem` if the request cannot be answered.
  func ask(_ question: ChatRequest) async throws -> ChatProgress {
    try requireSupported(question)
    let (prompt, files) = try question.prompt(in: .transformers)
    let wanted = question.sampling(defaults: defaults)
    let request = GenerationRequest(
      model: Digest(words: (0, 0, 0, 0)), prompt: prompt,
      sampling: Sampling(
        temperature: wanted.temperature, topP: wanted.topP,
        maxTokens: question.maxTokens ?? Self.defaultMaxTokens, seed: wanted.seed))
    let images = files.map { digest, bytes in
      InputImage(name: "the image", digest: digest) { bytes }
    }
    switch try await backend.answer(request, images: images).outcome {
    case .success(let result):
      var reply = ReplyText(stops: question.stops)
      let (text, isStopped) = reply.advance(to: result.text, settledBytes: nil)
      let end = ChatProgress.End(
        reason: !isStopped && result.stop.isTruncated ? "length" : "stop",
        promptTokens: result.promptTokens, replyTokens: result.tokens.count)
      return ChatProgress(text: text, end: end)
    case .failure(.imageUnreadable(_, let reason)): throw ChatProblem(reason)
    case .failure(let failure): throw ChatProblem("messages: \(failure)")
    case .fineTuned: preconditionFailure("a generation request admits no student")
    }
  }

  private func requireSupported(_ question: ChatRequest) throws {
    let isUsed = [
      "frequency_penalty": question.frequencyPenalty ?? 0 != 0,
      "logprobs": question.logprobs == true,
      "presence_penalty": question.presencePenalty ?? 0 != 0,
      "repetition_penalty": question.repetitionPenalty ?? 1 != 1,
      "response_format": question.schema != nil,
      "top_k": question.topK ?? 0 != 0,
    ]
    if let name = isUsed.filter(\.value).keys.min() {
      throw ChatProblem("\(name): the PyTorch engine does not support it")
    }
  }
}
