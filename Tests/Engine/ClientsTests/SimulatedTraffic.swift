import ComdMessages
import Foundation

@testable import ComdClients

/// A server in simulated time, and a client that sends what its limit and its throttle allow.
struct SimulatedTraffic {
  enum Latency: Sendable {
    case varying, constant, short
    /// Some answers are ten times as long as others.
    case skewed

    var mean: Double { self == .short ? 0.3 : 3.5 }

    func draw(_ uniform: Double) -> Double {
      switch self {
      case .varying, .short: mean * (4 + 6 * uniform) / 7
      case .constant: mean
      case .skewed: mean * (0.2 - 0.8 * log(1 - uniform))
      }
    }
  }

  enum Refusal {
    /// Excess requests wait in a queue.
    case never
    case whenFull
    case beyond(Int, inSeconds: Double)
    case until(Double)
  }

  private struct Response {
    var time: Double
    var request: Throttle.Departure
    /// Nil for an answer.
    var wait: Double?
  }

  let latency: Latency
  var refusal: Refusal
  private let saysHowLong: Bool
  private var random: SeededRandom
  /// When each of the server's slots becomes free.
  private var slots: [Double]
  private var acceptedAt: [Double] = []
  /// The latest comes first.
  private var responses: [Response] = []
  private var throttle = Throttle()
  private var toldToWaitUntil = 0.0

  private(set) var now = 0.0
  private(set) var limit = ConcurrencyLimit()
  private(set) var mostInFlight = 0
  private(set) var refusals = 0
  /// The requests that have not respected `Retry-After`.
  private(set) var sentTooEarly = 0

  private static let refusalSeconds = 0.005

  init(
    room: Int, latency: Latency = .varying, refusal: Refusal = .never, saysHowLong: Bool = false,
    seed: UInt64 = 1
  ) {
    self.latency = latency
    self.refusal = refusal
    self.saysHowLong = saysHowLong
    random = SeededRandom(seed: seed, "server")
    slots = Array(repeating: 0, count: room)
  }

  private var moment: Moment { Moment(sinceStart: .seconds(now)) }

  /// - Returns: the seconds until all of these requests are answered.
  @discardableResult
  mutating func send(_ count: Int) -> Double {
    let start = now
    var unanswered = count
    while unanswered > 0 {
      let allowed = throttle.nextTime(inFlight: responses.count).sinceStart.inSeconds + 1e-6
      let hasRoom = responses.count < min(unanswered, limit.value)
      if hasRoom, max(now, allowed) < responses.last?.time ?? .infinity {
        now = max(now, allowed)
        sendOne()
      } else if receive() {
        unanswered -= 1
      }
    }
    return now - start
  }

  private mutating func sendOne() {
    if now < toldToWaitUntil { sentTooEarly += 1 }
    let request = throttle.send(at: moment, inFlight: responses.count)
    let slot = slots.firstIndex { $0 <= now } ?? slots.firstIndex(of: slots.min() ?? 0) ?? 0
    var response = Response(time: now + Self.refusalSeconds, request: request)
    response.wait = wait(isFull: slots[slot] > now)
    if response.wait == nil {
      slots[slot] = max(now, slots[slot]) + latency.draw(random.unit())
      response.time = slots[slot]
      acceptedAt.append(now)
    }
    let place = responses.firstIndex { $0.time <= response.time } ?? responses.count
    responses.insert(response, at: place)
    mostInFlight = max(mostInFlight, responses.count)
  }

  /// The seconds until the server takes a request; nil if it does so now.
  private func wait(isFull: Bool) -> Double? {
    let opening =
      switch refusal {
      case .never: now
      case .whenFull: isFull ? now + 1 : now
      case .beyond(let count, let seconds):
        acceptedAt.count < count ? now : acceptedAt[acceptedAt.count - count] + seconds
      case .until(let time): time
      }
    return opening > now ? opening - now : nil
  }

  /// - Returns: whether the next response is an answer.
  private mutating func receive() -> Bool {
    let response = responses.removeLast()
    now = response.time
    guard let wait = response.wait else {
      limit.answered(at: moment, after: moment - response.request.time, inFlight: responses.count)
      return true
    }
    refusals += 1
    if saysHowLong { toldToWaitUntil = now + wait - Self.refusalSeconds }
    throttle.refused(
      response.request, at: moment, inFlight: responses.count,
      retryAfter: saysHowLong ? .seconds(wait.rounded(.up)) : nil)
    return false
  }
}
