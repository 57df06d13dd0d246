import Testing

@testable import ComdClients

@Suite("The number of requests in flight")
struct ConcurrencyLimitTests {
  @Test(
    "reaches 90 % of a queueing server's throughput, with a short queue",
    arguments: [1, 3, 8, 40], [SimulatedTraffic.Latency.varying, .constant, .skewed])
  func queue(room: Int, latency: SimulatedTraffic.Latency) {
    var traffic = SimulatedTraffic(room: room, latency: latency)
    traffic.send(1000)
    let seconds = traffic.send(4000)
    #expect(4000 / seconds > 0.9 * Double(room) / latency.mean)
    #expect(traffic.limit.value <= max(32, 4 * room))
    #expect(traffic.mostInFlight <= max(96, 12 * room))
  }

  @Test(
    "needs few round trips for the small phases of a default run", arguments: [1, 2, 3] as [UInt64])
  func phases(seed: UInt64) {
    var traffic = SimulatedTraffic(room: 256, seed: seed)
    let seconds = [12, 60, 20, 140, 24, 284, 240].map { traffic.send($0) }
    #expect(seconds.reduce(0, +) < 52, "\(seconds)")
  }

  @Test("does not fall while there is little to ask")
  func quiet() {
    var traffic = SimulatedTraffic(room: 256)
    traffic.send(1000)
    for _ in 0..<200 { traffic.send(10) }
    #expect(traffic.send(256) <= 5.1)
  }
}
