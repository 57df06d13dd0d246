import ComdMessages

/// An adaptive limit on concurrent requests to a server.
///
/// Some servers reject excess requests: the limit then drops to the number that was accepted.
/// Others queue them silently. The limit is therefore doubled while throughput improves and halved
/// while throughput does not suffer, and these trials are repeated periodically.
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
  /// Answers per second under the previous limit.
  private var rate = 0.0
  /// The server rejects excess requests, so the limit is raised in small steps.
  private var isRefusing = false

  /// Doubling the limit must improve throughput by at least this factor.
  private static let gainMin = 1.1
  /// Halving the limit must keep at least this fraction of the throughput.
  private static let throughputKeptMin = 0.95
  /// Latencies vary, so throughput is measured over at least this many responses.
  private static let answersMin = 24

  init(first: Int = 8, most: Int = 512) {
    value = first
    previousValue = first
    self.most = most
  }

  /// Records a response. Per-request errors count too: the server had capacity for the request.
  mutating func answered(at now: Moment) {
    if earlierRequests > 0 {
      earlierRequests -= 1
      return
    }
    guard let since else {
      self.since = now
      return
    }
    answers += 1
    let span = max(value, Self.answersMin)
    guard answers >= (trial == .none ? 4 * span : span) else { return }
    let measured = Double(answers) / max((now - since).inSeconds, 0.001)
    let isBetter =
      switch trial {
      case .none: true
      case .more: measured >= rate * (isRefusing ? 1 : Self.gainMin)
      case .fewer: measured >= rate * Self.throughputKeptMin
      }
    guard isBetter else {
      trial = .none
      set(previousValue)
      return
    }
    rate = measured
    if trial == .none { trial = lastTrial == .more && !isRefusing ? .fewer : .more }
    lastTrial = trial
    let raised = isRefusing ? value + max(1, value / 8) : 2 * value
    let next = trial == .fewer ? value / 2 : raised
    set(min(max(next, 1), most))
  }

  /// Records that the server rejected a request while it was processing `accepted` others.
  mutating func refused(accepted: Int) {
    trial = .none
    isRefusing = true
    set(max(1, min(value, accepted)))
  }

  private mutating func set(_ new: Int) {
    previousValue = value
    earlierRequests = value
    value = new
    answers = 0
    since = nil
  }
}
