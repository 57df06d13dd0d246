import Domain
import BlobStore
import Testing

@testable import CoordinatorRuntime

@Suite("The questions of a trial that measures the time")
struct TrialInputsTests {
  @Test("share their pictures as those of the run do, wherever they stand in the file")
  func images() {
    let questions = (0..<6_000).map { number in
      Instruction(
        id: InstructionID(Int64(number + 1)), images: [Digest(hashing: "\(number % 1_000)".utf8)],
        text: "?", task: .conversation, lineage: .imported(record: "", turn: 0))
    }
    #expect(Set(TrialInputs(questions, []).questions.prefix(24).map(\.images)).count == 4)
  }
}
