import Testing

@testable import ComdClients

@Suite("Requests to a server that refuses some")
struct ThrottleTests {
  @Test(
    "fill a limit on concurrency, and are seldom refused",
    arguments: [1, 3, 8, 40], [false, true])
  func concurrency(room: Int, saysHowLong: Bool) {
    var traffic = SimulatedTraffic(room: room, refusal: .whenFull, saysHowLong: saysHowLong)
    let count = 150 * room
    let seconds = traffic.send(count)
    #expect(Double(count) / seconds > 0.9 * Double(room) / traffic.latency.mean)
    #expect(Double(traffic.refusals) < Double(room) + seconds / 5)
  }

  @Test(
    "use 80 % of a limit on the rate",
    arguments: [(5, 1.0), (20, 1), (100, 10), (3, 60), (15, 60), (300, 60)],
    [false, true])
  func rate(quota: (count: Int, seconds: Double), saysHowLong: Bool) {
    for latency in [SimulatedTraffic.Latency.varying, .short, .skewed] {
      var traffic = SimulatedTraffic(
        room: 512, latency: latency, refusal: .beyond(quota.count, inSeconds: quota.seconds),
        saysHowLong: saysHowLong)
      let allowed = max(240, 8 * quota.seconds)
      let count = (Int(allowed / quota.seconds) + 1) * quota.count
      let seconds = traffic.send(count)
      #expect(allowed / seconds > 0.8, "\(latency)")
      #expect(Double(traffic.refusals) < 2 * seconds + 0.3 * Double(count), "\(latency)")
      #expect(traffic.sentTooEarly == 0, "\(latency)")
    }
  }

  @Test("return to their full number soon after a pause", arguments: [3.0, 60], [false, true])
  func pause(seconds: Double, saysHowLong: Bool) {
    var traffic = SimulatedTraffic(room: 256, saysHowLong: saysHowLong)
    traffic.send(1000)
    traffic.refusal = .until(traffic.now + seconds)
    #expect(traffic.send(256) < seconds + 10)
    #expect(traffic.refusals < 512 + Int(seconds))
  }
}
