import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("Instructions with context")
struct InstructionContextTests {
  private func draft(_ messages: [Message<Digest>]) -> InstructionDraft {
    InstructionDraft(
      messages: messages, type: .conversation, lineage: .imported(record: "", turn: 0))
  }

  private let followUp: [Message<Digest>] = [
    .system("S"), .user("Who?", images: [imageDigest(1)]), .assistant("Al"),
    .user("And here?", images: [imageDigest(2)]),
  ]

  @Test("are shown to the judge in full")
  func transcript() {
    #expect(
      draft(followUp).instruction.transcript
        == "system: S\nuser: [image 1] Who?\nassistant: Al\nuser: [image 2] And here?")
    #expect(draft([followUp[1]]).instruction.transcript == "Who?")
  }

  @Test("pass their system prompt on to new instructions")
  func augmented() {
    var pools = Pools(imported: [draft(followUp)])
    let proposal = Proposal(from: InstructionID(1), images: [imageDigest(3)], reply: "Is it red?")
    _ = admit([proposal], to: &pools, iteration: 1, method: Method())
    #expect(
      pools.tuning.map(\.messages) == [
        [.system("S"), .user("Is it red?", images: [imageDigest(3)])]
      ])
  }

  @Test("are split for validation by conversation, despite a shared example", arguments: 1...5)
  func split(seed: UInt64) {
    let example: [Message<Digest>] = [.user("Like?", images: [imageDigest(0)]), .assistant("So")]
    let drafts = (1...20).flatMap { (number: UInt64) in
      let first = example + [.user("Who?", images: [imageDigest(number)])]
      let second = first + [.assistant("Al"), .user("Here?", images: [imageDigest(100 + number)])]
      return [draft(first), draft(second)]
    }
    let chosen = validation(6, of: drafts, seed: seed).selected
    #expect(chosen.count == 6 && chosen.allSatisfy { chosen.contains($0 ^ 1) })
  }
}
