import ComdBlobStore
import ComdDomain
import Foundation
import Testing

@testable import ComdRecipes

@Suite("A decision in a run's folder")
struct StoredDecisionTests {
  @Test("about the judge is refused if its numbers would overflow in the report")
  func judgeTrial() throws {
    func decoded(tied: Int) throws -> JudgeTrialResult {
      let check = #"{"pairs": 24, "agreed": 20, "tied": \#(tied), "consistent": 0, "unread": 1}"#
      let text = #"{"outcome": {"configured": "written", "used": "written", "check": \#(check)}}"#
      return try JSONDecoder().decode(JudgeTrialResult.self, from: Data(text.utf8))
    }
    #expect(try decoded(tied: 3).outcome != nil)
    #expect(throws: DecodingError.self) { try decoded(tied: .max) }
  }

  @Test("about a classifier is refused if its steps would overflow", arguments: [-1, Int.max])
  func fittedClassifier(samples: Int) throws {
    func decoded(samples: Int) throws -> FittedClassifier {
      let digest = Digest(hashing: "model".utf8)
      let fitted = FittedClassifier(model: digest, dataset: digest, samples: samples)
      return try JSONDecoder().decode(FittedClassifier.self, from: JSONEncoder().encode(fitted))
    }
    #expect(try decoded(samples: 40).samples == 40)
    #expect(throws: DecodingError.self) { try decoded(samples: samples) }
  }
}
