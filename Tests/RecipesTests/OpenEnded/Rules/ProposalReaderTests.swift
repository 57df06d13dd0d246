import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("Reading the augmentor's replies as they arrive")
struct ProposalReaderTests {
  private let imported = Pools(
    imported: [instruction(1), instruction(2)].map(InstructionDraft.init))
  private var request: AugmentorRequest {
    var request = AugmentorRequest(like: imported.cache[0])
    request.sources = imported.cache
    return request
  }

  private func reply(_ text: String, _ stop: StopReason = .stopToken) -> GenerationResult {
    GenerationResult(text: text, tokens: [], stop: stop, promptTokens: 0)
  }

  private func outcome(of proposals: [Proposal]) -> ([Decision], [String]) {
    var pools = imported
    let decisions = admit(proposals, to: &pools, iteration: 1, method: Method())
    return (decisions, pools.tuning.map(\.text))
  }

  @Test("admits what the final reply has, whichever reply has arrived before it")
  func replaced() {
    let list = "1. Who wears a hat?\n2. Why is the road wet?"
    let replies = [
      reply(list), reply(list, .maxTokens), reply("1. N/A\n2. Where is the red car?"), nil,
    ]
    let expected = replies.map { outcome(of: request.proposals(in: $0)) }
    #expect(expected.map(\.1.count) == [2, 1, 1, 0])
    for earlier in replies {
      var reader = ProposalReader([request])
      if let earlier { reader.receive(earlier, at: request.index) }
      for (final, expected) in zip(replies, expected) {
        #expect(outcome(of: reader.proposals(of: request, in: final)) == expected)
      }
    }
  }
}
