import Testing

@testable import WorkerRuntime

@Suite("A worker's CPU time")
struct ProcessorShareTests {
  private func times(_ running: Int, _ waiting: Int) -> [String: ProcessorShare.Times] {
    ["1": ProcessorShare.Times(running: .seconds(running), waiting: .seconds(waiting))]
  }

  @Test("is reported as starved while other programs take most of it, until it recovers")
  func taken() {
    var share = ProcessorShare()
    #expect(share.trouble(times(1, 0)) == nil)
    #expect(share.trouble(times(10, 3)) == nil)
    #expect(share.trouble(times(11, 12))?.hasPrefix("gets 10 %") == true)
    // Too little CPU time was requested since then for a new measurement.
    #expect(share.trouble(times(12, 12)) != nil)
    #expect(share.trouble(times(20, 13)) == nil)
  }

  @Test("is not underestimated when a thread exits")
  func ended() {
    var share = ProcessorShare()
    var both = times(1, 0)
    both["2"] = ProcessorShare.Times(running: .seconds(9))
    #expect(share.trouble(both) == nil)
    #expect(share.trouble(times(10, 3)) == nil)
  }

  @Test("can be read for this process")
  func own() {
    let before = ProcessorShare.times()
    var sum = 0.0
    for number in 0..<20_000_000 { sum += Double(number).squareRoot() }
    #expect(sum > 0)
    #expect(ProcessorShare.times().contains { $1.running > (before[$0] ?? $1).running })
  }
}
