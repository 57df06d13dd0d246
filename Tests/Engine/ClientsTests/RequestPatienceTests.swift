import ComdMessages
import Testing

@testable import ComdClients

@Suite("The request timeout")
struct RequestPatienceTests {
  @Test("adapts to the latency of other requests, and is long until one is measured")
  func others() {
    var patience = RequestPatience()
    #expect(patience.hedgeDelay == nil && patience.timeout(maxTokens: 24) == nil)
    patience.answered(after: .milliseconds(10))
    #expect(
      patience.hedgeDelay == .seconds(5) && patience.timeout(maxTokens: 24) == .milliseconds(34_800)
    )
    patience.answered(after: .seconds(120))
    patience.answered(after: .seconds(1))
    #expect(
      patience.hedgeDelay == .seconds(480) && patience.timeout(maxTokens: 24) == .seconds(2400))
  }

  @Test("is minutes, and not an hour, for a request that has no others to be compared with")
  func alone() {
    var patience = RequestPatience()
    #expect(patience.timeoutAlone(maxTokens: 24) == .seconds(624))
    patience.answered(after: .seconds(1))
    #expect(patience.timeoutAlone(maxTokens: 24) == .seconds(120))
    patience.answered(after: .seconds(60))
    #expect(patience.timeoutAlone(maxTokens: 24) == .seconds(2_400))
  }

  @Test("allows a slow model one second per token")
  func slow() {
    #expect(RequestPatience.hardTimeout(maxTokens: 32_000) >= .seconds(32_000))
  }

  @Test("expires after ten minutes of rejections, but not because of a long Retry-After")
  func refusals() {
    func isOver(after count: Int, every pause: Duration) -> Bool {
      var refusals = RequestRefusals()
      return (0..<count).map {
        refusals.add(at: .zero + pause * $0, totals: .init(answers: $0, refusals: $0 + 1))
      }.last == true
    }
    #expect(isOver(after: 11, every: .seconds(60)) && !isOver(after: 10, every: .seconds(60)))
    #expect(!isOver(after: 3, every: .seconds(900)) && !isOver(after: 100, every: .seconds(1)))
  }

  @Test("blames a request later where other requests are refused too", arguments: [0, 1, 3])
  func sharedRefusals(othersPerAnswer: Int) {
    var refusals = RequestRefusals()
    let count = (1...100).first { count in
      let totals = RequestRefusals.Totals(answers: count, refusals: count * (1 + othersPerAnswer))
      return refusals.add(at: .zero + .seconds(600 * count), totals: totals)
    }
    #expect(count == 10 + 20 * othersPerAnswer)
  }

  @Test("expires at a request's third failure, or at the sixth outage")
  func failures() {
    var own = RequestFailures()
    var shared = RequestFailures()
    for number in 1...6 {
      own.add("500", outages: 0)
      shared.add("cut", outages: number - 1)
      #expect((own.reasonToGiveUp(outages: 0) != nil) == (number >= 3))
      #expect((shared.reasonToGiveUp(outages: number) != nil) == (number == 6))
    }
    var fresh = RequestFailures()
    #expect(fresh.reasonToGiveUp(outages: 9) == nil)
  }
}
