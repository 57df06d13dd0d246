import ComdMessages
import Testing

@testable import ComdClients

/// A server in simulated time with limited capacity: excess requests are queued or rejected.
private struct SimulatedServer {
  var room: Int
  var refuses: Bool
  var random = SeededRandom(seed: 1, "server")

  /// The throughput over `count` responses, with the limit that `limit` returns. Latency averages 1
  /// s, and is occasionally below 0.5 s or above 1.5 s.
  mutating func rate(
    _ count: Int, limit: () -> Int, answered: (Moment) -> Void, refused: (Int) -> Void
  ) -> Double {
    var now = Moment.zero
    /// When each server slot becomes free, and when each request completes.
    var places = [Moment](repeating: .zero, count: room)
    var answers: [Moment] = []
    var done = 0
    while done < count {
      while answers.count < limit() {
        let place = places.indices.min { places[$0] < places[$1] } ?? 0
        if refuses, places[place] > now {
          refused(answers.count)
          break
        }
        places[place] = max(now, places[place]) + .seconds(0.3 + 1.4 * random.unit())
        answers.append(places[place])
      }
      let next = answers.indices.min { answers[$0] < answers[$1] } ?? 0
      now = max(now, answers.remove(at: next))
      done += 1
      answered(now)
    }
    return Double(done) / now.sinceStart.inSeconds
  }
}

@Suite("The number of requests in flight")
struct ConcurrencyLimitTests {
  @Test(
    "reaches 90 % of the throughput of the best fixed limit",
    arguments: [1, 3, 8, 40, 200], [false, true])
  func adaptive(room: Int, refuses: Bool) {
    var fixed = SimulatedServer(room: room, refuses: refuses)
    let best = fixed.rate(8000, limit: { room }, answered: { _ in }, refused: { _ in })
    var server = SimulatedServer(room: room, refuses: refuses)
    var limit = ConcurrencyLimit()
    // The initial ramp-up is part of a phase, but is excluded from this figure.
    _ = server.rate(
      3000, limit: { limit.value }, answered: { limit.answered(at: $0) },
      refused: { limit.refused(accepted: $0) })
    let adapted = server.rate(
      8000, limit: { limit.value }, answered: { limit.answered(at: $0) },
      refused: { limit.refused(accepted: $0) })
    #expect(adapted > 0.9 * best, "\(adapted) of \(best) answers/s with a limit of \(limit.value)")
    // Queuing in the server does not improve throughput.
    #expect(limit.value <= max(8, 4 * room))
  }
}
