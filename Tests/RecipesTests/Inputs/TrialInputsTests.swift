import ComdDomain
import ComdBlobStore
import Testing

@testable import ComdCoordinatorRuntime
@testable import ComdRecipes

@Suite("The instructions of a timing trial")
struct TrialInputsTests {
  @Test("share images as in the full run, regardless of their order in the file")
  func images() {
    let questions = (0..<6_000).map { number in
      Instruction(
        id: InstructionID(Int64(number + 1)), images: [Digest(hashing: "\(number % 1_000)".utf8)],
        text: "?", type: .conversation, lineage: .imported(record: "", turn: 0))
    }
    #expect(Set(TrialInputs(questions, []).instructions.prefix(24).map(\.images)).count == 4)
  }
}
