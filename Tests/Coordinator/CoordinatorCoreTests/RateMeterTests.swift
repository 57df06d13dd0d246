import ComdMessages
import Testing

@testable import ComdCoordinatorCore

@Suite("Job throughput")
struct RateMeterTests {
  static func rate(_ samples: [(second: Int, settled: Int)], stored: Int = 0) -> Double? {
    var (meter, computed) = (RateMeter(), 0)
    for (second, settled) in samples {
      if settled > stored { computed += 1 }
      meter.sample(settled: settled, computed: computed, at: .zero + .seconds(second))
    }
    return meter.perSecond
  }

  @Test("is unknown until some jobs have ended")
  func unknown() {
    #expect(Self.rate([]) == nil)
    #expect(Self.rate([(0, 0), (10, 0), (50, 0)]) == nil)
  }

  @Test("is the mean over batches that end minutes apart, and falls when no more end")
  func batches() {
    let quiet = (1...600).map { (second: $0, settled: $0 / 120 * 16) }
    #expect(Self.rate([(0, 0)] + quiet) == 80.0 / 600)
    #expect(Self.rate([(0, 0)] + quiet + [(1_200, 80)]) == 80.0 / 1_200)
  }

  @Test("is measured over the last minute when many jobs end per second")
  func fast() {
    let before = (0..<100).map { (second: $0, settled: $0) }
    let after = (0..<100).map { (second: 100 + $0, settled: 100 + 5 * $0) }
    #expect(Self.rate(before + after) == 5)
  }

  @Test("forgets the time in which the workers have loaded the model")
  func warmUp() {
    let afterLoading = (1...10).map { (second: 30 + $0, settled: 2 * $0) }
    #expect(Self.rate([(0, 0)] + afterLoading) == 2)
  }

  @Test("does not count the results that a resumed run finds in its store")
  func resumed() {
    #expect(Self.rate([(0, 0), (1, 350)], stored: 350) == nil)
    #expect(Self.rate([(0, 0), (1, 350), (60, 380)], stored: 350) == 0.5)
  }

  @Test("forgets a fast endpoint's jobs once only the student's are left")
  func endpoint() {
    var meter = RateMeter()
    let samples: [(Int, Int, Set<String>)] = [
      (0, 0, ["teacher", "student"]), (2, 90, ["teacher", "student"]), (4, 100, ["student"]),
      (24, 102, ["student"]),
    ]
    for (second, count, arrays) in samples {
      meter.sample(settled: count, computed: count, arrays: arrays, at: .zero + .seconds(second))
    }
    #expect(meter.perSecond == 0.1)
  }

  @Test("is reset when the count is reset")
  func anew() {
    #expect(Self.rate([(0, 0), (10, 100), (20, 0), (30, 10)]) == 1)
  }

  @Test("durations are formatted in tenths of a second")
  func durations() {
    #expect(text(of: .milliseconds(4_149)) == "4.1 s")
    #expect(text(of: .seconds(120)) == "120.0 s")
  }
}
