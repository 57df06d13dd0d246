import ComdData
import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The admission of new instructions")
struct AdmissionTests {
  let method = Method(duplicates: .rougeL)

  private func outcomes(_ decisions: [Decision]) -> [ProposalOutcome] { decisions.map(\.outcome) }

  @Test("allows a long instruction only if its source is long too", arguments: [10, 400])
  func length(ofSource length: Int) {
    var pools = Pools(imported: [draft("Is it " + String(repeating: "a", count: length) + "?")])
    let reply = "What is " + String(repeating: "b", count: 600) + "?"
    _ = admit(
      [Proposal(from: InstructionID(1), reply: reply)], to: &pools, iteration: 1, method: method)
    #expect(pools.tuning.count == (length > 300 ? 1 : 0))
  }

  @Test("rejects a near-duplicate for the same image, and reports the match and its score")
  func tooSimilar() {
    var pools = Pools(imported: [
      draft("What is the man doing here?"), draft("What is the man holding?"),
      draft("Where is the cat?", of: imageDigest(2)),
    ])
    let decisions = admit(
      [
        Proposal(from: InstructionID(1), reply: "What is the man doing?"),
        Proposal(from: InstructionID(2), reply: "Where is the cat?"),
        Proposal(from: InstructionID(3), reply: "What is the man doing?"),
      ], to: &pools, iteration: 1, method: method)
    // 5 of 5 and 6 words in common: 10/11; the other shares 4 of 5 and 5: 0.8.
    let expected: [ProposalOutcome] = [
      .rejected(.tooSimilar(to: InstructionID(1), rougeL: 10.0 / 11)),
      .admitted(InstructionID(4)), .admitted(InstructionID(5)),
    ]
    #expect(outcomes(decisions) == expected)
    #expect(pools.tuning.map(\.text) == ["Where is the cat?", "What is the man doing?"])
    #expect(pools.tuning.map(\.images) == [[imageDigest(1)], [imageDigest(2)]])
  }

  @Test("processes proposals in order, comparing with those admitted in the same iteration")
  func sameRound() {
    let imported = (1...3).map { draft("instruction number \($0)") }
    let replies = [
      Proposal(from: InstructionID(3), reply: "How many red cars stand there?"),
      Proposal(from: InstructionID(1), reply: "How many red cars stand here?"),
      Proposal(from: InstructionID(2), reply: "Why?"),
    ]
    var pools = Pools(imported: imported)
    let decisions = admit(replies, to: &pools, iteration: 2, method: method)
    #expect(decisions.map(\.from.number) == [3, 1, 2])
    let expected: [ProposalOutcome] = [
      .admitted(InstructionID(4)), .rejected(.tooSimilar(to: InstructionID(4), rougeL: 10.0 / 12)),
      .admitted(InstructionID(5)),
    ]
    #expect(outcomes(decisions) == expected)
  }

  @Test("rejects at exactly the limit and admits below it")
  func atTheLimit() {
    var pools = Pools(imported: [draft("a b c d e f g x y z"), draft("a h")])
    let decisions = admit(
      [
        Proposal(from: InstructionID(1), reply: "a b c d e f g u v w"),
        Proposal(from: InstructionID(2), reply: "a b c d e f 1 2 3 4"),
      ], to: &pools, iteration: 1, method: method)
    #expect(
      outcomes(decisions) == [
        .rejected(.tooSimilar(to: InstructionID(1), rougeL: 0.7)), .admitted(InstructionID(3)),
      ])
  }

  @Test("keeps image, task type and lineage, and counts failed jobs and malformed replies")
  func lineage() {
    var pools = Pools(imported: [
      draft("one", type: .detail), draft("two"), draft("three"), draft("four"), draft("five"),
    ])
    let decisions = admit(
      [
        Proposal(from: InstructionID(1), reply: "Question: nine?"),
        Proposal(from: InstructionID(2), reply: nil),
        Proposal(from: InstructionID(3), reply: " "),
        Proposal(from: InstructionID(4), reply: "It is a cat."),
        Proposal(from: InstructionID(5), reply: "what is the", isTruncated: true),
      ], to: &pools, iteration: 3, method: method)
    #expect(
      outcomes(decisions) == [
        .admitted(InstructionID(6)), .rejected(.failed), .rejected(.empty),
        .rejected(.form("not a question")), .rejected(.form("truncated")),
      ])
    #expect(
      Array(pools.tuning) == [
        Instruction(
          id: InstructionID(6), images: [imageDigest(1)], text: "nine?", type: .detail,
          lineage: .augmented(from: InstructionID(1), iteration: 3))
      ])
  }

  @Test("rejects an exact duplicate even if it has no words for ROUGE")
  func otherScripts() {
    var pools = Pools(imported: [draft("这是什么？"), draft("那是什么？")])
    let decisions = admit(
      [
        Proposal(from: InstructionID(1), reply: "这是什么？"),
        Proposal(from: InstructionID(2), reply: "他在哪里？"),
      ], to: &pools, iteration: 1, method: method)
    #expect(
      outcomes(decisions) == [
        .rejected(.tooSimilar(to: InstructionID(1), rougeL: 1)), .admitted(InstructionID(3)),
      ])
  }

  @Test("leaves no pair for one image at or above the limit, on random texts")
  func noPairAbove() {
    var random = SeededRandom(seed: 3)
    let words = ["what", "is", "the", "dog", "cat", "red", "where", "a", "car", "doing"]
    func text() -> String {
      (0...random.below(9)).map { _ in words[random.below(words.count)] }.joined(separator: " ")
    }
    var pools = Pools(
      imported: (0..<60).map { draft("unlike\($0)", of: imageDigest(UInt64($0 % 3))) })
    for iteration in 1...4 {
      let decisions = admit(
        pools.cache.map { Proposal(from: $0.id, reply: text()) }, to: &pools,
        iteration: iteration, method: method)
      #expect(decisions.contains { if case .rejected = $0.outcome { true } else { false } })
      #expect(!pools.tuning.isEmpty)
    }
    for (place, new) in pools.cache.enumerated() {
      for old in pools.cache[..<place] where old.images == new.images {
        #expect(rougeL(new.text, old.text) < 0.7)
      }
    }
  }
}
