public import ComdMessages
import ComdPlatform

extension ChatClient: Backend {
  /// How often a reply that is incomplete, or is not of its task's format, is requested again.
  private static let invalidRetriesMax = 2

  /// Sends one request, with retries.
  ///
  /// A reply that still does not have the format of its task is returned as it is, and a refusal
  /// as an empty text, so that they are stored and not paid for again.
  /// - Throws: `CancellationError`, `EndpointFailing`, or the error of the `requestMeter`.
  public func answer(_ request: GenerationRequest, images: [InputImage]) async throws -> Reply {
    let timer = try await takeTurn()
    defer { endTurn(timer) }
    var reply = try await anyAnswer(request, images)
    var again = request
    for _ in 0..<Self.invalidRetriesMax where options.retriesMax > 0 && !skipsRetries {
      if case .answer(let result, _) = reply {
        guard request.form.canonical(result.text) == nil, !isRefusal(result.text) else { break }
        // Greedy decoding would repeat itself.
        again.sampling.temperature = max(request.sampling.temperature, 0.7)
        again.sampling.seed &+= 1
      } else {
        // Without usage it has timed out, and would take as long again.
        guard case .incomplete(_, let usage) = reply, usage != .unreported else { break }
      }
      options.retriesMax -= 1
      // What has been paid for is kept, even if no further request may be sent.
      guard let retry = try? await anyAnswer(again, images) else { break }
      if case .refused = retry { break }
      reply = retry
    }
    return Reply(try await outcome(of: reply, to: request, images))
  }

  /// Says why a reply is not a valid answer, or returns nil if it is one. A choice is valid
  /// whatever it says.
  private func problem(with result: GenerationResult, in form: ReplyForm) -> String? {
    let text = result.text
    let isValid = form.canonical(result.text) != nil
    let isDocument = isValid && form.responseSchema != nil && form != .instructions
    let refuses = isRefusal(text) && !isDocument
    if isValid, !refuses, !trimmed(text).isEmpty { return nil }
    return "\(address): the reply \(String(text.prefix(100)).debugDescription) is "
      + (refuses ? "a refusal: " : "not a valid answer: ")
      + (result.stop.isTruncated
        ? "raise --max-new-tokens"
        : "check that the model takes images, or change the prompt or the model")
  }

  private func outcome(of reply: ChatReply, to request: GenerationRequest, _ images: [InputImage])
    async throws -> JobOutcome
  {
    // A reply that is paid for is returned even if it stops the client: the next request throws.
    switch reply {
    case .answer(let result, _):
      if let problem = problem(with: result, in: request.form) {
        try? await fail(problem)
      } else {
        streak.succeeded()
        lastAnswered = (request, images)
      }
      return .success(result)
    case .unusable(let reason, let usage):
      notify(reason)
      try? await fail(reason)
      return .success(
        GenerationResult(text: "", tokens: [], stop: .stopToken, promptTokens: usage.promptTokens))
    case .refused(let reason, let wasSent):
      let remedy =
        "; if a field of the request is the cause, --teacher-extra-body (`extra_body`) sets or "
        + "removes it"
      if wasSent { try await fail(reason + remedy, isRejection: true) }
      return .failure(.requestRefused(reason))
    case .incomplete(let reason, _), .busy(let reason, _), .trouble(let reason), .away(let reason),
      .denied(let reason), .unpaid(let reason):
      try await fail(reason)
      return .failure(.requestRefused(reason))
    }
  }

  private func fail(_ reason: String, isRejection: Bool = false) async throws {
    guard options.stopsEarly, streak.failed() else { return }
    let count = streak.failures
    // An endpoint that works may fail at many images in a row, such as those of one folder.
    if let (request, images) = lastAnswered {
      streak.succeeded()
      if case .answer(let result, _) = try await anyAnswer(request, images),
        problem(with: result, in: request.form) == nil
      {
        return
      }
    } else if isRejection, options.hasAnswered, await passesCheck() {
      return streak.succeeded()
    }
    throw stop("\(count) requests in a row got no valid answer: \(reason)")
  }

  /// Takes an answer from before this client existed as its `lastAnswered`, unless the answer is
  /// invalid or the client has one.
  package func recall(
    _ result: GenerationResult, to request: GenerationRequest, images: [InputImage]
  ) {
    guard lastAnswered == nil, problem(with: result, in: request.form) == nil else { return }
    lastAnswered = (request, images)
  }

  /// Sends a one-token request to verify the credentials and the model name.
  ///
  /// - Parameters:
  ///   - shown: an image, to check that the model supports images.
  ///   - limit: the timeout; some servers load the model on the first request.
  public func check(
    showing shown: InputImage? = nil, within limit: Duration = .seconds(900)
  ) async -> ChatReply {
    // If the check must not be sent, the next request fails for the same reason.
    (try? await sendCheck(shown, within: limit)) ?? .busy("the check was not sent", retryAfter: nil)
  }

  func sendCheck(_ shown: InputImage? = nil, within limit: Duration = .seconds(900))
    async throws -> ChatReply
  {
    let images = shown.map { [$0] } ?? []
    let question = GenerationRequest(
      model: Digest(words: (0, 0, 0, 0)),
      prompt: Prompt([.special("user")] + images.map { .image($0.digest) } + [.text("Hello")]),
      sampling: Sampling(temperature: 0, maxTokens: 1, seed: 0))
    let reply = try await send(question, images, .plain, within: limit, isCheck: true)
    // Some models need more than one token.
    if case .refused(let reason, _) = reply, reason.contains(/max_\w*tokens.*(16|minimum|least)/) {
      return .unusable(reason, TokenUsage())
    }
    return reply
  }

  func passesCheck() async -> Bool {
    switch await check() {
    case .answer, .unusable: return true
    case .refused, .incomplete, .busy, .trouble, .away, .denied, .unpaid: return false
    }
  }

  func stop(_ reason: String) -> EndpointFailing {
    let first = failure ?? EndpointFailing(description: reason)
    failure = first
    return first
  }

  /// Until the first valid answer, requests go one by one, so that a refused parameter is learned
  /// from one of them. Only a slow one lets another begin.
  private func takeTurn() async throws -> Task<Void, any Error>? {
    // Once requests need no turn any more, each one wakes the next one that is waiting.
    defer { if streak.hasSucceeded || failure != nil || Task.isCancelled { turnIsFree.raise() } }
    while options.stopsEarly, !streak.hasSucceeded, failure == nil {
      try Task.checkCancellation()
      guard turnsTaken >= turnsAllowed else {
        turnsTaken += 1
        return Task {
          try await Task.sleep(for: .seconds(2))
          turnsAllowed = min(4, turnsAllowed + 1)
          turnIsFree.raise()
        }
      }
      await turnIsFree.wait()
    }
    return nil
  }

  private func endTurn(_ timer: Task<Void, any Error>?) {
    guard let timer else { return }
    timer.cancel()
    turnsTaken -= 1
    turnIsFree.raise()
  }

  var skipsRetries: Bool { options.stopsEarly && streak.skipsRetries }

  /// Passes a notice to the user, unless it has been passed before or there have been 16 others.
  func notify(_ notice: String) {
    if notices.count < 16, notices.insert(notice).inserted { options.onNotice(notice) }
  }
}
