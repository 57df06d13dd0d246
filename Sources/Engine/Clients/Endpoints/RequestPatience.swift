import ComdMessages

/// Adaptive timeouts. Large models are slow, and servers and gateways drop some requests; the
/// latency of other requests distinguishes the two cases.
struct RequestPatience: Sendable {
  /// The maximum and minimum latency so far; nil before the first response.
  private(set) var longest: Duration?

  private(set) var shortest: Duration?

  mutating func answered(after time: Duration) {
    longest = max(longest ?? .zero, time)
    shortest = min(shortest ?? time, time)
  }

  /// The hard timeout of one request: on small machines large models take a second per token, and
  /// the request may be queued behind others.
  static func hardTimeout(maxTokens: Int) -> Duration { .seconds(3600 + maxTokens) }

  /// The delay before a request is hedged; nil until a latency has been measured.
  var hedgeDelay: Duration? { longest.map { max(.seconds(5), $0 * 4) } }

  /// The time after which both copies count as lost, if other requests have completed meanwhile.
  func timeout(maxTokens: Int) -> Duration? {
    longest.map { max(.seconds(30) + .milliseconds(200) * maxTokens, $0 * 20) }
  }

  /// The time after which a request counts as lost although no other has completed meanwhile, as
  /// happens to the first request of a command, and to the last.
  func timeoutAlone(maxTokens: Int) -> Duration {
    timeout(maxTokens: maxTokens).map { max(.seconds(120), $0 * 2) } ?? .seconds(600 + maxTokens)
  }
}

/// How often and for how long the server has told one request to wait.
struct RequestRefusals: Sendable {
  private static let timeMax = Duration.seconds(600)
  /// A single `Retry-After` may be as long as `timeMax`.
  private static let countMin = 10

  /// The responses to all requests of a client.
  struct Totals: Sendable {
    var answers: Int
    var refusals: Int
  }

  private var first: (time: Moment, totals: Totals)?
  private var count = 0

  /// Whether the request may be the first after a pause. Otherwise it could be refused each time
  /// that it is next in line. A request that is too large must not always be first.
  var mayGoFirst: Bool { !count.isMultiple(of: 2) }

  /// - Parameter totals: including this refusal.
  /// - Returns: whether to stop retrying the request, provided that other requests succeed.
  mutating func add(at now: Moment, totals: Totals) -> Bool {
    let first = first ?? (now, totals)
    self.first = first
    count += 1
    // Where others are refused often too, this keeps the chance of a wrong blame below 1e-8.
    let others = totals.refusals - first.totals.refusals - (count - 1)
    let answers = totals.answers - first.totals.answers
    let excused = answers > 0 ? 20 * others / answers : 0
    return now - first.time >= Self.timeMax && count >= Self.countMin + excused
  }
}

/// Counts the failures of one request, attributed to the request or to an outage.
struct RequestFailures: Sendable {
  /// Retries stop after this many failures of a request while other requests succeed.
  private static let ownMax = 3
  /// Retries also stop after this many outages with the request in flight.
  private static let outagesMax = 6

  private var own = 0
  private var outages = 0
  private var last: (reason: String, outages: Int)?

  var count: Int { own + outages + (last == nil ? 0 : 1) }

  /// Whether the request is not retried if it fails once more.
  var isLastAttempt: Bool { own == Self.ownMax - 1 || outages == Self.outagesMax - 1 }

  /// - Parameter outages: the number of outages so far.
  mutating func add(_ reason: String, outages: Int) { last = (reason, outages) }

  /// Called when the server answers again.
  ///
  /// - Returns: the reason to stop retrying the request; nil to retry it.
  mutating func reasonToGiveUp(outages now: Int) -> String? {
    guard let failure = last else { return nil }
    last = nil
    let reason = failure.reason
    if now > failure.outages { outages += 1 } else { own += 1 }
    if own >= Self.ownMax {
      return "other requests succeed, but this one failed \(own) times: \(reason)"
    }
    if outages >= Self.outagesMax {
      return "the server went down \(outages) times while processing this request: \(reason)"
    }
    return nil
  }
}
