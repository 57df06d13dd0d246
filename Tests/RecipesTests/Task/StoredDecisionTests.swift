import ComdBlobStore
import ComdMessages
import Foundation
import Testing

@testable import ComdOpenEnded

@Suite("A decision in a run's folder")
struct StoredDecisionTests {
  @Test("about the judge is refused if its numbers would overflow in the report")
  func judgeTrial() throws {
    func decoded(tied: Int) throws -> JudgeTrialResult {
      let check = #"{"pairs": 24, "agreed": 20, "tied": \#(tied), "consistent": 0, "unread": 1}"#
      let scores = #""configured": "written", "used": "written", "acceptedWrongAnswers": 0"#
      let text = #"{"outcome": {\#(scores), "check": \#(check)}}"#
      return try JSONDecoder().decode(JudgeTrialResult.self, from: Data(text.utf8))
    }
    #expect(try decoded(tied: 3).outcome != nil)
    #expect(throws: DecodingError.self) { try decoded(tied: .max) }
  }
}
