public import ComdMessages

/// The task of a served student. A request that is one image, alone or with the task's prompt, gets
/// the answer that `comd predict` would write; any other request is ordinary chat.
public struct ServedTask: Sendable {
  public struct Reply: Sendable {
    var result: GenerationResult
    var confidence: Double?
    var source: String
    var fallback: String?
    var prediction: [UInt8]

    /// - Parameters:
    ///   - result: its text is the answer.
    ///   - source: `student` or `teacher`.
    ///   - fallback: why the teacher did not answer, although it was needed.
    ///   - prediction: the JSON that answers an upload.
    public init(
      _ result: GenerationResult, confidence: Double?, source: String, fallback: String?,
      prediction: [UInt8]
    ) {
      self.result = result
      self.confidence = confidence
      self.source = source
      self.fallback = fallback
      self.prediction = prediction
    }
  }

  private let prompt: String
  private let isStrict: Bool
  let answer: @Sendable ([UInt8]) async throws -> Reply

  /// - Parameters:
  ///   - isStrict: if so, the task's prompt is never answered as ordinary chat, which would bypass
  ///     a fallback, and which a classifier cannot do.
  ///   - answer: gets the image's file; it may throw `ChatProblem`.
  public init(
    prompt: String, isStrict: Bool, answer: @escaping @Sendable ([UInt8]) async throws -> Reply
  ) {
    self.prompt = prompt
    self.isStrict = isStrict
    self.answer = answer
  }

  /// Nil for ordinary chat.
  ///
  /// - Throws: `ChatProblem`.
  func reply(to request: ChatRequest) async throws -> Reply? {
    let turns = request.messages.filter { $0.role != "system" && $0.role != "developer" }
    guard turns.count == 1, let message = turns.first, message.role == "user" else { return nil }
    let images = message.parts.compactMap(\.imageURL)
    let text = trimmed(message.parts.compactMap(\.text).joined())
    guard images.count == 1, text.isEmpty || text == trimmed(prompt) else { return nil }
    let hasSystemPrompt = turns.count < request.messages.count
    if hasSystemPrompt || request.schema != nil || request.logprobs == true
      || !request.stops.isEmpty
    {
      if !isStrict, hasSystemPrompt || !text.isEmpty { return nil }
      throw ChatProblem(
        "messages: this asks the model's task, which has its own prompt and format; send no "
          + "system prompt, response_format, logprobs or stop")
    }
    return try await answer(request.image(images[0]))
  }
}

extension ServedTask.Reply {
  var progress: AsyncThrowingStream<ChatProgress, any Error> {
    let end = ChatProgress.End(
      reason: result.stop.isTruncated ? "length" : "stop", promptTokens: result.promptTokens,
      replyTokens: max(1, result.tokens.count))
    return ChatProgress(text: result.text, end: end).asStream
  }

  /// The member `task` of a response.
  var members: [String: Any] {
    let all: [String: Any?] = ["confidence": confidence, "source": source, "fallback": fallback]
    return all.compactMapValues(\.self)
  }
}
