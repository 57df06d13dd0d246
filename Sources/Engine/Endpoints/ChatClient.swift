import HTTPClient
public import Domain
import Executors
import Foundation
import Locations

/// A client for one model at an OpenAI-compatible endpoint. It adapts its concurrency to the
/// server's capacity, and retries each request until it succeeds or fails permanently.
///
/// When a request fails, a cheap probe request shows whether the server or the request is at fault.
/// During an outage, all requests wait.
public actor ChatClient {
  private let endpoint: ChatEndpoint
  private var imageURLs = ImageURLs()
  private let start = ContinuousClock.now
  private var limit: ConcurrencyLimit
  /// Slow start after an outage: one request at first, then two for each response.
  private var returningLimit = Int.max
  private var inFlight = 0
  /// Raised when a request may be sent.
  private nonisolated let room = Signal()
  /// No request is sent before this time.
  private var pausedUntil = Moment.zero
  /// The number of requests that the server has completed, and the time of the last one.
  public private(set) var answers = 0
  private var servedAt: Moment?
  private var patience = RequestPatience()
  /// Slow requests that have been hedged (sent a second time).
  private var sentAgain = 0
  /// How scores are requested from this server, after any fallbacks that proved necessary.
  private var scores = ScoreRequest.probabilities
  /// Whether the server has answered a task in the form of `scores`, so that a refusal is about
  /// the image, and a simpler request would be wasted.
  private var acceptsTask = false
  /// Whether the server has answered a free-text request that asked for logprobs.
  private var acceptsLogprobs = false
  /// Why free text is requested without logprobs: the error of a request that then succeeded
  /// without them. Nil while they are requested.
  public private(set) var logprobsRefusal: String?
  /// A request has failed, and none has succeeded since.
  private var isDoubted = false
  private var isBeingChecked = false
  /// The number of outages, and the reason for the current one (nil if there is none).
  private var outages = 0
  private var outage: String?
  /// The time of the server's last response of any kind, or of the first request.
  private var heardAt = Moment.zero
  /// Since when the server has rejected all requests as overloaded, and its message.
  private var busy: (since: Moment, reason: String)?
  var retriesLeft: Int

  /// - Parameters:
  ///   - requestsMax: the maximum number of concurrent requests.
  ///   - retriesMax: the maximum number of requests, in total, that repeat an invalid answer.
  public init(_ endpoint: ChatEndpoint, requestsMax: Int = 512, retriesMax: Int = .max) {
    (self.endpoint, retriesLeft) = (endpoint, retriesMax)
    limit = ConcurrencyLimit(first: min(8, requestsMax), most: requestsMax)
  }

  /// Where requests are sent, without secrets.
  public nonisolated var address: String { RedactedURL(endpoint.url).description }

  /// Why the endpoint is not responding; nil while it is healthy.
  public var trouble: String? {
    if let outage { return "\(outage); retrying" }
    if let busy, now - busy.since >= Self.silenceMax {
      return "no request was accepted for \(minutes(now - busy.since)): \(busy.reason)"
    }
    guard inFlight > 0, now - heardAt >= Self.silenceMax else { return nil }
    return "\(address) accepts requests but has not responded for \(minutes(now - heardAt)): "
      + "it may be overloaded or stuck"
  }
  private func minutes(_ time: Duration) -> String { "\(time.components.seconds / 60) minutes" }
  private static let silenceMax = Duration.seconds(300)

  /// The current concurrency limit.
  public var capacity: Int { limit.value }

  /// The maximum backoff between probes during an outage.
  private static let pauseMax = Duration.seconds(60)

  /// Like `answer`, but does not check the reply's format.
  func anyAnswer(_ request: GenerationRequest, _ images: [InputImage]) async throws -> Reply {
    var usage = TokenUsage()
    var failures = RequestFailures()
    var refusals = RequestRefusals()
    let (isText, isTask) = (request.form == .text, request.form.responseSchema != nil)
    var scores = ScoreRequest(first: request.form)
    var lastError = ""
    while true {
      try await takeRoom()
      if let reason = failures.verdict(outages: outages) {
        leave()
        return Reply(.failure(.requestRefused(reason)), usage: usage)
      }
      // Other requests may have discovered the server's capabilities in the meantime.
      if !isText {
        scores = max(scores, self.scores)
      } else if logprobsRefusal != nil || failures.isLastAttempt && !acceptsLogprobs {
        // Some servers fail on logprobs instead of rejecting them.
        scores = .plain
      }
      let sent = now
      let (reply, second) = await sendUntilLate(
        request, images, scores, isFirst: failures.count == 0)
      usage += second
      leave()
      heardAt = now
      try Task.checkCancellation()
      switch reply {
      case .answer(let result, let counted):
        served()
        patience.answered(after: now - sent)
        usage += counted
        if !isText {
          self.scores = max(self.scores, scores)
          acceptsTask = acceptsTask || isTask
        } else if scores.hasProbabilities {
          acceptsLogprobs = true
        } else if !acceptsLogprobs {
          logprobsRefusal = logprobsRefusal ?? lastError
        }
        if case .scores = request.form, scores == .probabilities, result.scores == nil {
          self.scores = max(self.scores, .schemaAndProbabilities)
          let numbers = result.text.split { !$0.isNumber }
          if numbers.count < 2 { continue }
        }
        return Reply(.success(result), usage: usage)
      case .refused(let reason, let counted):
        served()
        usage += counted
        let isAccepted = isText ? acceptsLogprobs : isTask && acceptsTask && scores >= self.scores
        if let simpler = scores.simpler(for: request.form), !isAccepted {
          (scores, lastError) = (simpler, reason)
          continue
        }
        return Reply(.failure(.requestRefused(reason)), usage: usage)
      case .unusable(let reason, let counted):
        served()
        usage += counted
        return Reply(.failure(.requestRefused(reason)), usage: usage)
      case .busy(let reason, let time):
        busy = (busy?.since ?? now, reason)
        limit.refused(accepted: inFlight)
        if refusals.add(at: now) {
          if await isAnsweringOthers() {
            return Reply(.failure(.requestRefused("only this request: \(reason)")), usage: usage)
          }
          refusals = RequestRefusals()
        }
        pause(max(time ?? .zero, .seconds(1)), since: sent)
      case .away:
        isDoubted = true
      case .trouble(let reason), .denied(let reason):
        // A request that failed on the server may still have been computed, if enough time passed.
        let time = now - sent
        let mayCost =
          if case .trouble = reply { patience.shortest.map { time >= $0 } ?? false } else { false }
        usage += TokenUsage(requests: 1, uncounted: mayCost ? 1 : 0)
        failures.add(reason, outages: outages)
        lastError = reason
        isDoubted = true
        try await Task.sleep(for: .seconds(failures.count))
      }
    }
  }

  /// Sends a one-token request to verify the credentials and the model name.
  ///
  /// - Parameters:
  ///   - shown: an image, to check that the model supports images.
  ///   - limit: the timeout; some servers load the model on the first request.
  public func check(
    showing shown: InputImage? = nil, within limit: Duration = .seconds(900)
  ) async -> ChatReply {
    let images = shown.map { [$0] } ?? []
    let question = GenerationRequest(
      model: Digest(words: (0, 0, 0, 0)),
      prompt: Prompt([.special("user")] + images.map { .image($0.digest) } + [.text("Hello")]),
      sampling: Sampling(temperature: 0, maxTokens: 1, seed: 0))
    return await send(question, images, .plain, within: limit)
  }

  private func isAnsweringOthers() async -> Bool {
    if let servedAt, now - servedAt < .seconds(30) { return true }
    if case .answer = await check() { return true }
    return false
  }

  private var now: Moment { Moment(sinceStart: ContinuousClock.now - start) }

  /// Sends a request, and hedges it with a second one if it is much slower than others. The first
  /// response wins.
  ///
  /// - Parameter isFirst: the request has not failed before.
  /// - Returns: the reply, and the possible usage of the abandoned request.
  private func sendUntilLate(
    _ request: GenerationRequest, _ images: [InputImage], _ scores: ScoreRequest, isFirst: Bool
  ) async -> (ChatReply, second: TokenUsage) {
    let maxTokens = request.sampling.maxTokens
    let (sent, answersBefore) = (now, answers)
    var waiting = 1
    var second = TokenUsage()
    defer { if second.requests > 0 { sentAgain -= 1 } }
    return await withTaskGroup(of: ChatReply?.self) { group in
      func send() {
        let limit = RequestPatience.most(maxTokens: maxTokens)
        group.addTask { await self.send(request, images, scores, within: limit) }
      }
      func lookLater() {
        group.addTask {
          try? await Task.sleep(for: .seconds(1))
          return nil
        }
      }
      send()
      lookLater()
      defer { group.cancelAll() }
      while let reply = await group.next() {
        guard let reply else {
          if Task.isCancelled { continue }
          let time = now - sent
          if isFirst, second.requests == 0, let late = patience.second, time >= late,
            sentAgain < Self.sentAgainMax
          {
            sentAgain += 1
            waiting += 1
            second = TokenUsage(requests: 1, uncounted: 1)
            send()
          } else if let last = patience.last(maxTokens: maxTokens), time >= last,
            answers > answersBefore
          {
            let reason = "no reply within \(time.components.seconds) s, unlike other requests"
            // Only a few requests are hedged (sent twice) at a time.
            if second.requests == 0 { return (.trouble(reason), second) }
            let unknown = TokenUsage(requests: 1, uncounted: 1)
            return (.unusable(reason, unknown).from(address), second)
          }
          lookLater()
          continue
        }
        waiting -= 1
        switch reply {
        case .answer, .refused, .unusable: return (reply, second)
        case .busy, .trouble, .away, .denied: if waiting == 0 { return (reply, second) }
        }
      }
      return (.away("cancelled"), second)
    }
  }
  /// More hedged requests would only add load to a server that is slow for another reason.
  private static let sentAgainMax = 4

  private func send(
    _ request: GenerationRequest, _ images: [InputImage], _ scores: ScoreRequest,
    within limit: Duration
  ) async -> ChatReply {
    let body: (json: Data, maxTokens: Int?)
    do {
      body = try await makeBody(request, images, scores)
    } catch {
      return .refused("\(error)", TokenUsage())
    }
    do {
      let reply = try await post(endpoint.url, key: endpoint.key, body.json, within: limit)
      return readReply(reply, to: request, maxTokens: body.maxTokens).from(reply.address)
    } catch let failure as HTTPFailure {
      return await read(failure).from(address)
    } catch {
      return .away("\(error)")
    }
  }

  /// Retries once if an image cannot be read: its folder may be briefly unavailable.
  private func makeBody(
    _ request: GenerationRequest, _ images: [InputImage], _ scores: ScoreRequest
  ) async throws -> (json: Data, maxTokens: Int?) {
    func make() throws -> (json: Data, maxTokens: Int?) {
      try chatBody(request, to: endpoint, scores) {
        try imageURLs.url(of: $0, in: request.prompt) { try images[$0].read() }
      }
    }
    if let body = try? make() { return body }
    try await Task.sleep(for: .seconds(15))
    return try make()
  }

  private func read(_ failure: HTTPFailure) async -> ChatReply {
    switch failure.kind {
    case .away: return .away("no connection: \(failure)")
    case .cut where answers == 0 && address.hasPrefix("http:"):
      guard await isEncrypted() else { fallthrough }
      return .denied("the server requires HTTPS: use https:// in `endpoint`")
    case .cut, .late: return .trouble("incomplete response: \(failure)")
    case .unreadable where answers > 0: return .trouble("invalid response: \(failure)")
    // The endpoint worked before, so this is transient: a DNS failure or a dropped connection.
    case .wrong where answers > 0 && !failure.isDistrust: return .away("no connection: \(failure)")
    case .wrong, .unreadable:
      let remedy = "; set SSL_CERT_FILE to the certificate of a CA that you trust"
      return .denied("\(failure)" + (failure.isDistrust ? remedy : ""))
    }
  }

  /// Whether the server uses TLS although the URL is plain HTTP.
  private func isEncrypted() async -> Bool {
    do {
      _ = try await post("https" + address.dropFirst(4), key: nil, Data(), within: .seconds(2))
      return true
    } catch {
      return (error as? HTTPFailure)?.isDistrust == true
    }
  }

  // MARK: Rate limiting

  /// Waits until one more request may be sent.
  private func takeRoom() async throws {
    while true {
      try Task.checkCancellation()
      if isDoubted {
        if isBeingChecked { await room.wait() } else { await waitForAnswer() }
        continue
      }
      let pause = pausedUntil - now
      if pause > .zero {
        try await Task.sleep(for: pause)
        continue
      }
      if inFlight < min(limit.value, returningLimit) {
        if inFlight == 0 { heardAt = now }
        inFlight += 1
        if inFlight < limit.value { room.raise() }
        return
      }
      await room.wait()
    }
  }

  private func leave() {
    inFlight -= 1
    room.raise()
  }

  /// Sends cheap probe requests until one succeeds.
  private func waitForAnswer() async {
    isBeingChecked = true
    defer {
      isBeingChecked = false
      room.raise()
    }
    var pause = Duration.seconds(1)
    while isDoubted, !Task.isCancelled {
      switch await check() {
      case .answer, .refused, .unusable, .busy:
        (isDoubted, outage) = (false, nil)
        return
      case .trouble(let reason), .away(let reason), .denied(let reason):
        if Task.isCancelled { return }
        if outage == nil { outages += 1 }
        (outage, returningLimit) = (reason, 1)
      }
      try? await Task.sleep(for: pause)
      pause = min(pause * 2, Self.pauseMax)
    }
  }

  private func served() {
    answers += 1
    servedAt = now
    limit.answered(at: now)
    (isDoubted, outage, busy) = (false, nil, nil)
    if returningLimit < limit.value { returningLimit += 1 } else { returningLimit = .max }
  }

  /// Requests that were sent before a pause began do not make it longer.
  private func pause(_ time: Duration, since sent: Moment) {
    guard sent >= pausedUntil else { return }
    pausedUntil = now + time
  }
}
