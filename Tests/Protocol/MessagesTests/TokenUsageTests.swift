import ComdMessages
import Testing

@Suite("Token counts")
struct TokenUsageTests {
  @Test("are summed without overflow, and never decrease")
  func sums() {
    var sum = TokenUsage(requests: 1, promptTokens: .max, replyTokens: -5)
    for _ in 0..<4 { sum += TokenUsage(requests: .max, promptTokens: .max, replyTokens: 3) }
    #expect(sum.promptTokens == 1 << 60 && sum.replyTokens == 12 && sum.requests == 1 << 60)
  }
}
