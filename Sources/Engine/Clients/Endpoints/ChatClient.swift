import ComdMessages
import ComdPlatform
import Foundation

/// A client for one model at an OpenAI-compatible endpoint. It adapts its concurrency to the
/// server's capacity, and retries each request until it succeeds or fails permanently.
///
/// When a request fails, a *check*, which is a request for one token, shows whether the server or
/// the request is at fault. During an outage, all requests wait.
public actor ChatClient {
  private let endpoint: ChatEndpoint
  var options: Options
  private var imageURLs: ImageURLs
  private var parameters: RequestParameters
  var streak = FailureStreak()
  /// Why no further request is sent.
  var failure: EndpointFailing?
  /// The latest request that got a valid answer. It is sent again before the client gives up.
  var lastAnswered: (GenerationRequest, [InputImage])?
  /// Until the first valid answer: how many requests are under way, and how many may be.
  var turnsTaken = 0
  var turnsAllowed = 1
  nonisolated let turnIsFree = Signal()
  var notices: Set<String> = []
  private let start = ContinuousClock.now
  private var limit: ConcurrencyLimit
  /// The limit on requests during the slow start after an outage, and otherwise nil. It begins at
  /// one request, and grows by one with each response.
  private var slowStartLimit: Int?
  private var inFlight = 0
  /// Raised when a request may be sent.
  private nonisolated let slotIsFree = Signal()
  private var throttle = Throttle()
  /// Raises `slotIsFree` when the throttle allows the next request.
  private var alarm: Task<Void, any Error>?
  /// The number of responses that have told a request to wait.
  private var refusalCount = 0
  /// The number of requests that the server has completed, and the time of the last one.
  public private(set) var answers = 0
  private var servedAt: Moment?
  private var patience = RequestPatience()
  /// The number of slow requests that are hedged (sent a second time) at present.
  private var hedgedCount = 0
  /// How each format of reply is requested, after any fallbacks that proved necessary for it. A
  /// format is absent until the server has answered it.
  private var accepted: [ReplyForm: ScoreRequest] = [:]
  /// A request has failed, and none has succeeded since.
  private var isDoubted = false
  private var isBeingChecked = false
  /// The number of outages, and the reason for the current one (nil if there is none).
  private var outages = 0
  private var outage: String?
  /// The next pause if the account still cannot pay.
  private var unpaidPause = Duration.seconds(1)
  /// The time of the server's last response of any kind, or of the first request.
  private var heardAt = Moment.zero
  /// Since when the server has rejected all requests as overloaded, and its message.
  private var busy: (since: Moment, reason: String)?

  public init(_ endpoint: ChatEndpoint, _ options: Options = Options()) {
    self.endpoint = endpoint
    self.options = options
    imageURLs = ImageURLs(side: endpoint.imageSide, mapping: endpoint.pixelMapping)
    limit = ConcurrencyLimit(first: min(8, options.requestsMax), most: options.requestsMax)
    parameters = RequestParameters(refused: options.refused)
    for name in RequestParameters.names where options.refused.contains(name) {
      let change = RequestParameters.change(without: name)
      options.onNotice("the endpoint is asked \(change), because it has refused `\(name)` before")
    }
  }

  /// Where requests are sent, without secrets.
  public nonisolated var address: String { RedactedURL(endpoint.url).description }

  /// Why the endpoint is not responding; nil while it is healthy.
  public var trouble: String? {
    troubleCause.map { outage == nil ? $0 : "\($0); retrying" }
  }

  /// The same as `trouble`, without the remark that the client is retrying.
  var troubleCause: String? {
    if let outage { return outage }
    if let busy, now - busy.since >= Self.silenceMax {
      return "no request was accepted for \(minutes(now - busy.since)): \(busy.reason)"
    }
    guard inFlight > 0 || isBeingChecked, now - heardAt >= Self.silenceMax else { return nil }
    return "\(address) accepts requests but has not responded for \(minutes(now - heardAt)): "
      + "it may be overloaded or stuck"
  }
  private func minutes(_ time: Duration) -> String { "\(time.components.seconds / 60) minutes" }
  private static let silenceMax = Duration.seconds(300)

  /// What requests are waiting for; nil if there is none.
  public var waiting: String? {
    busy?.reason ?? (inFlight > 0 ? "\(address) has not replied to \(inFlight) requests" : nil)
  }

  /// The current concurrency limit.
  public var capacity: Int { limit.value }

  /// The maximum backoff between checks during an outage.
  private static let pauseMax = Duration.seconds(60)

  /// Sends a request with retries like `answer`, but does not check the reply's format.
  func anyAnswer(_ request: GenerationRequest, _ images: [InputImage]) async throws -> ChatReply {
    var failures = RequestFailures()
    var refusals = RequestRefusals()
    let isText = request.form == .text
    let isTask = request.form.responseSchema != nil
    let first = ScoreRequest(first: request.form)
    var scores = first
    var lastError = String?.none
    var refused = [ScoreRequest]()
    while !options.refused.isEmpty, options.refused.contains(scores.name(for: request.form)),
      let simpler = scores.simpler(for: request.form)
    {
      scores = simpler
      lastError = "it has refused that before"
    }
    var goesFirst = false
    while true {
      let departure = try await acquireSlot(goesFirst: goesFirst)
      goesFirst = false
      if let reason = failures.reasonToGiveUp(outages: outages) {
        releaseSlot()
        return .refused(reason)
      }
      // Other requests may have discovered the server's capabilities in the meantime.
      if let known = accepted[request.form] {
        scores = max(scores, known)
      } else if isText && failures.isLastAttempt
        || request.form == .instructions && failures.count > 0
      {
        // Some servers fail on a schema or on logprobs instead of rejecting them.
        scores = .plain
      }
      let reply = try await sendUntilLate(request, images, scores, isFirst: failures.count == 0)
      switch reply {
      case .answer(let result, _):
        served(departure)
        patience.answered(after: now - departure.time)
        let known = accepted[request.form]
        // Once free text has been answered with logprobs, it keeps them.
        let isNewFallback = scores > (known ?? first) && !(isText && known != nil)
        if isNewFallback || known == nil { accepted[request.form] = scores }
        if isNewFallback, let lastError {
          let keepsLogprobs = scores.hasProbabilities || request.form == .instructions
          let dropped = keepsLogprobs ? "`response_format`" : "logprobs"
          notify("the endpoint is asked without \(dropped) from now on: \(lastError)")
          for format in refused { options.onRefusal(format.name(for: request.form)) }
        }
        if case .scores = request.form, scores == .probabilities, result.scores == nil {
          accepted[request.form] = max(known ?? first, .schemaAndProbabilities)
          let numbers = result.text.split { !$0.isNumber }
          if numbers.count < 2 { continue }
        }
        return reply
      case .refused(let reason, _):
        served(departure)
        // If the server has taken this form of request before, a simpler one would not help.
        let isAccepted = (isText || isTask) && accepted[request.form].map { scores >= $0 } == true
        guard let simpler = scores.simpler(for: request.form), !isAccepted, !skipsRetries else {
          return reply
        }
        refused.append(scores)
        scores = simpler
        lastError = reason
      case .unusable, .incomplete:
        served(departure)
        return reply
      case .busy(let reason, let time):
        busy = (busy?.since ?? now, reason)
        if answers == 0, notices.isEmpty {
          notify("waiting until the endpoint accepts a request: \(reason)")
        }
        let pauses = throttle.refused(departure, at: now, inFlight: inFlight, retryAfter: time)
        if await isAtFault(&refusals) { return .refused("only this request: \(reason)") }
        goesFirst = pauses && refusals.mayGoFirst
      case .unpaid(let reason):
        if options.stopsEarly, answers == 0 { throw stop(reason) }
        if await isAtFault(&refusals) { return .refused("only this request: \(reason)") }
        // The request itself is repeated, because the credit may still suffice for a check.
        noteOutage(reason)
        if throttle.pause(unpaidPause, after: departure, at: now) {
          unpaidPause = min(unpaidPause * 2, Self.pauseMax)
        }
      case .away:
        isDoubted = true
      case .trouble(let reason), .denied(let reason):
        if skipsRetries, outages == 0 { return reply }
        failures.add(reason, outages: outages)
        lastError = reason
        isDoubted = true
        try await Task.sleep(for: .seconds(failures.count))
      }
    }
  }

  /// Counts that a request was told to wait.
  ///
  /// - Returns: whether that has gone on for long, although the server answers other requests.
  private func isAtFault(_ refusals: inout RequestRefusals) async -> Bool {
    refusalCount += 1
    let totals = RequestRefusals.Totals(answers: answers, refusals: refusalCount)
    guard refusals.add(at: now, totals: totals) else { return false }
    refusals = RequestRefusals()
    if let servedAt, now - servedAt < .seconds(30) { return true }
    return await passesCheck()
  }

  private var now: Moment { Moment(sinceStart: ContinuousClock.now - start) }

  /// Sends a request, and hedges it with a second one if it is much slower than others. The first
  /// response wins.
  ///
  /// - Parameter isFirst: the request has not failed before.
  private func sendUntilLate(
    _ request: GenerationRequest, _ images: [InputImage], _ scores: ScoreRequest, isFirst: Bool
  ) async throws -> ChatReply {
    let maxTokens = request.sampling.maxTokens
    // This stays nil while the request waits for its images or the ledger, as a second one would,
    // too.
    let sent = Mutex<Moment?>(nil)
    let answersBefore = answers
    var unanswered = 1
    var isHedged = false
    defer {
      if isHedged { hedgedCount -= 1 }
      releaseSlot()
      heardAt = now
    }
    return try await withThrowingTaskGroup(of: ChatReply?.self) { group in
      let limit = RequestPatience.hardTimeout(maxTokens: maxTokens)
      func lookLater() {
        group.addTask {
          try? await Task.sleep(for: .seconds(1))
          return nil
        }
      }
      group.addTask { @Sendable in
        try await self.send(request, images, scores, within: limit) { moment in
          sent.withLock { $0 = moment }
        }
      }
      lookLater()
      defer { group.cancelAll() }
      while let reply = try await group.next() {
        guard let reply else {
          // Only the request may throw for a cancellation: its reply may be paid for already.
          if Task.isCancelled { continue }
          let time = sent.withLock { $0 }.map { now - $0 } ?? .zero
          let mayHedge = isFirst && !isHedged && hedgedCount < Self.hedgedMax
          let othersHaveAnswered = answers > answersBefore
          let timeoutAlone = options.patienceAlone ?? patience.timeoutAlone(maxTokens: maxTokens)
          if mayHedge, let delay = patience.hedgeDelay, time >= delay {
            hedgedCount += 1
            unanswered += 1
            isHedged = true
            group.addTask {
              (try? await self.send(request, images, scores, within: limit)) ?? .away("not sent")
            }
          } else if othersHaveAnswered, let timeout = patience.timeout(maxTokens: maxTokens),
            time >= timeout
          {
            let reason = "no reply within \(time.components.seconds) s, unlike other requests"
            // Only a few requests are hedged (sent twice) at a time.
            return isHedged ? .incomplete(reason, .unreported).from(address) : .trouble(reason)
          } else if time >= timeoutAlone, inFlight <= Self.hedgedMax {
            // With more requests in flight, it may be waiting in the server's queue.
            return .trouble("\(address): no reply within \(time.components.seconds) s")
          }
          lookLater()
          continue
        }
        unanswered -= 1
        switch reply {
        case .answer, .refused, .unusable, .incomplete: return reply
        case .busy, .trouble, .away, .denied, .unpaid: if unanswered == 0 { return reply }
        }
      }
      throw CancellationError()
    }
  }
  /// More hedged requests would only add load to a server that is slow for another reason.
  private static let hedgedMax = 4

  /// Sends a request, and again without each sampling parameter that the server refuses, or with
  /// as many top logprobs as it allows.
  func send(
    _ request: GenerationRequest, _ images: [InputImage], _ scores: ScoreRequest,
    within limit: Duration, isCheck: Bool = false, onSend: @Sendable (Moment) -> Void = { _ in }
  ) async throws -> ChatReply {
    while true {
      let body: ChatBody
      do { body = try await makeBody(request, images, scores) } catch {
        try Task.checkCancellation()
        return .refused("\(error)", wasSent: false)
      }
      try await requestMeter?.reserve()
      let sent = now
      onSend(sent)
      let reply: ChatReply
      var received: HTTPReply?
      var isGarbled = false
      var usage = TokenUsage.unreported
      defer { requestMeter?.settle(usage) }
      do {
        let response = try await post(endpoint.url, key: endpoint.key, body.json, within: limit)
        received = response
        isGarbled = response.status == 200 && !response.isWebPage
        reply = readReply(response, to: request, maxTokens: body.maxTokens).from(response.address)
      } catch let failure as HTTPFailure {
        isGarbled = failure.kind == .unreadable
        reply = await read(failure).from(address)
      }
      let wasSlow = patience.shortest.map { now - sent >= $0 } ?? false
      usage = reply.usage(wasSlow: wasSlow, isGarbled: isGarbled, isCheck: isCheck)
      if reply.isAttempt(isCheck: isCheck) { streak.requests += 1 }
      if let received { try requireSameModel(in: received) }
      if case .answer = reply {
        parameters.accept(body.parameters)
        if let count = body.topLogprobs, count > 1, count < RequestParameters.topLogprobsMax {
          notify("the endpoint is asked for \(count) top logprobs, because it has refused more")
        }
      }
      guard case .refused(let reason, _) = reply else { return reply }
      if let count = body.topLogprobs, parameters.lowerTopLogprobs(below: count, asIn: reason) {
        continue
      }
      guard let name = parameters.refuse(oneOf: body.parameters, namedIn: reason) else {
        return reply
      }
      options.onRefusal(name)
      notify(
        "the endpoint is asked \(RequestParameters.change(without: name)) from now on: \(reason)")
    }
  }

  /// Retries once if an image cannot be read: its folder may be briefly unavailable.
  private func makeBody(
    _ request: GenerationRequest, _ images: [InputImage], _ scores: ScoreRequest
  ) async throws -> ChatBody {
    func make() throws -> ChatBody {
      try chatBody(request, to: endpoint, scores, parameters) {
        try imageURLs.url(of: $0, in: request.prompt) { try images[$0].read() }
      }
    }
    if let body = try? make() { return body }
    try await Task.sleep(for: .seconds(15))
    return try make()
  }

  // MARK: Rate limiting

  /// Waits until one more request may be sent.
  private func acquireSlot(goesFirst: Bool) async throws -> Throttle.Departure {
    if goesFirst { try await Task.sleep(for: throttle.resumesAt - now) }
    while true {
      if Task.isCancelled || failure != nil {
        // Another request may be waiting for the signal that this one has got.
        slotIsFree.raise()
        throw failure as (any Error)? ?? CancellationError()
      }
      if isDoubted {
        if isBeingChecked { await slotIsFree.wait() } else { try await waitForAnswer() }
        continue
      }
      if inFlight < min(limit.value, slowStartLimit ?? limit.value) {
        let wait = throttle.nextTime(inFlight: inFlight, goesFirst: goesFirst) - now
        if wait <= .zero { return takeSlot() }
        alarm?.cancel()
        alarm = Task { [slotIsFree] in
          try await Task.sleep(for: wait)
          slotIsFree.raise()
        }
      }
      await slotIsFree.wait()
    }
  }

  private func takeSlot() -> Throttle.Departure {
    if inFlight == 0 { heardAt = now }
    let departure = throttle.send(at: now, inFlight: inFlight)
    inFlight += 1
    if inFlight < limit.value { slotIsFree.raise() }
    return departure
  }

  private func releaseSlot() {
    inFlight -= 1
    slotIsFree.raise()
  }

  /// Sends checks until one succeeds.
  private func waitForAnswer() async throws {
    isBeingChecked = true
    defer {
      isBeingChecked = false
      slotIsFree.raise()
    }
    var pause = Duration.seconds(1)
    var errors = 0
    while isDoubted {
      let reply = try await sendCheck()
      switch reply {
      case .answer, .refused, .unusable, .incomplete, .busy:
        isDoubted = false
        outage = nil
        return
      case .away(let reason):
        noteOutage(reason)
      case .trouble(let reason), .denied(let reason), .unpaid(let reason):
        noteOutage(reason)
        // An endpoint that has never answered is waited for only if it may still be starting.
        if case .trouble = reply { errors += 1 } else { errors += 10 }
        if options.stopsEarly, answers == 0, errors >= 10 { throw stop(reason) }
      }
      try await Task.sleep(for: pause)
      pause = min(pause * 2, Self.pauseMax)
    }
  }

  private func noteOutage(_ reason: String) {
    if outage == nil { outages += 1 }
    outage = reason
    slowStartLimit = 1
  }

  private func served(_ request: Throttle.Departure) {
    answers += 1
    servedAt = now
    // An endpoint whose answers are invalid must not get more requests before it is given up.
    if streak.failures < 2 {
      limit.answered(at: now, after: now - request.time, inFlight: inFlight)
    }
    isDoubted = false
    outage = nil
    busy = nil
    unpaidPause = .seconds(1)
    if let current = slowStartLimit { slowStartLimit = current < limit.value ? current + 1 : nil }
  }
}
