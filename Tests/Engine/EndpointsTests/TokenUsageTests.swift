import Foundation
import Testing

@testable import Endpoints

@Suite("Token counts")
struct TokenUsageTests {
  @Test("are summed without overflow, and never decrease")
  func sums() {
    var sum = TokenUsage(requests: 1, promptTokens: .max, replyTokens: -5)
    for _ in 0..<4 { sum += TokenUsage(requests: .max, promptTokens: .max, replyTokens: 3) }
    #expect(sum.promptTokens == 1 << 60 && sum.replyTokens == 12 && sum.requests == 1 << 60)
  }

  @Test("survive encoding and decoding")
  func stored() throws {
    var sum = TokenUsage(requests: 1, promptTokens: 9, replyTokens: 3)
    sum += TokenUsage(requests: 2, promptTokens: 4, replyTokens: 4, uncounted: 1)
    #expect(try JSONDecoder().decode(TokenUsage.self, from: JSONEncoder().encode(sum)) == sum)
    #expect(sum.promptTokensMost == 9 && sum.replyTokensMost == 4)
  }

  @Test("are treated as unreported if the stored values are implausible")
  func older() throws {
    func read(_ text: String) throws -> TokenUsage {
      try JSONDecoder().decode(TokenUsage.self, from: Data(text.utf8))
    }
    let good = try read(#"{"requests": 2, "promptTokens": 18, "replyTokens": 6}"#)
    #expect(good.promptTokens == 18 && good.promptTokensMost == 9 && !good.isUnknown)
    for prompt in ["4611686018427387904", "-18"] {
      let bad = try read(#"{"requests": 2, "promptTokens": \#(prompt), "replyTokens": 6}"#)
      #expect(bad == TokenUsage(requests: 2, uncounted: 2))
    }
  }
}
