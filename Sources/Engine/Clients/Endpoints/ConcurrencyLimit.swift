import ComdMessages

/// An adaptive limit on concurrent requests to a server.
///
/// Many servers queue excess requests silently; `Throttle` deals with those that refuse them. The
/// limit rises at once when answers prove that the server works on many requests at a time. Apart
/// from that, it is doubled while throughput improves and halved while throughput does not suffer,
/// and these trials are repeated periodically.
struct ConcurrencyLimit: Sendable {
  private enum Trial { case none, more, fewer }

  private(set) var value: Int
  private let most: Int
  private var previousValue: Int
  private var trial = Trial.more
  private var lastTrial = Trial.more
  /// Outstanding requests that were sent under the previous limit.
  private var earlierRequests = 0
  private var answers = 0
  private var since: Moment?
  /// The sum of the latencies of those answers.
  private var busyTime = Duration.zero
  /// Answers per second under the previous limit.
  private var rate = 0.0
  private var parallelism = ParallelismBound()
  /// The highest such bound so far, and in the current trial.
  private var proven = 0
  private var provenInTrial = 0

  /// Doubling the limit must improve throughput by at least this factor.
  private static let gainMin = 1.1
  /// Halving the limit must keep at least this fraction of the throughput.
  private static let throughputKeptMin = 0.95
  /// Latencies vary, so throughput is measured over at least this many responses.
  private static let answersMin = 24
  /// A trial in which less than this fraction of the limit was in flight says nothing about it.
  private static let usedMin = 0.7
  /// The limit is this multiple of a new lower bound on the server's parallelism.
  private static let headroom = 4

  init(first: Int = 8, most: Int = 512) {
    value = first
    previousValue = first
    self.most = most
  }

  /// Records a response. Per-request errors count too: the server had capacity for the request.
  ///
  /// - Parameter inFlight: the number of requests that are still unanswered.
  mutating func answered(at now: Moment, after latency: Duration, inFlight: Int) {
    let bound = parallelism.answered(at: now, after: latency, inFlight: inFlight)
    provenInTrial = max(provenInTrial, bound)
    if bound > proven {
      proven = bound
      let raised = min(Self.headroom * bound, most)
      if raised > value { return set(raised) }
    }
    if earlierRequests > 0 {
      earlierRequests -= 1
      return
    }
    guard let since else {
      self.since = now
      return
    }
    answers += 1
    busyTime += latency
    let span = max(value, Self.answersMin)
    guard answers >= (trial == .none ? 4 * span : span) else { return }
    let seconds = max((now - since).inSeconds, 0.001)
    guard busyTime.inSeconds / seconds >= Self.usedMin * Double(value) else {
      return measureAgain()
    }
    endTrial(measured: Double(answers) / seconds)
  }

  private mutating func endTrial(measured: Double) {
    let isBetter =
      switch trial {
      case .none: true
      case .more: measured >= rate * Self.gainMin
      case .fewer: measured >= rate * Self.throughputKeptMin
      }
    guard isBetter else {
      trial = .none
      set(previousValue)
      return
    }
    rate = measured
    if trial == .none { trial = lastTrial == .more ? .fewer : .more }
    lastTrial = trial
    guard trial == .fewer else { return set(min(2 * value, most)) }
    let lowered = max(value / 2, min(value, 2 * provenInTrial), 1)
    if lowered == value { trial = .none }
    set(lowered)
  }

  private mutating func set(_ new: Int) {
    previousValue = value
    earlierRequests = value
    value = new
    measureAgain()
  }

  private mutating func measureAgain() {
    answers = 0
    busyTime = .zero
    provenInTrial = 0
    since = nil
  }
}

/// A lower bound on the number of requests that a server works on at a time.
///
/// If no request takes less than some time, then all that end within that time were in progress
/// together. That holds however long they have waited in a queue.
private struct ParallelismBound: Sendable {
  /// The shortest latency since the server was last idle. The requests of another phase may all be
  /// much slower.
  private var shortest: Duration?
  /// The times of the answers within `shortest`.
  private var recent: [Moment] = []

  /// - Returns: the bound that this answer and the recent ones give.
  mutating func answered(at now: Moment, after latency: Duration, inFlight: Int) -> Int {
    let window = min(shortest ?? latency, latency)
    shortest = inFlight == 0 ? nil : window
    recent = recent.drop { now - $0 >= window } + [now]
    return recent.count
  }
}
