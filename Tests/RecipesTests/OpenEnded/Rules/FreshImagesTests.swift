import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("Images for new instructions")
struct FreshImagesTests {
  /// Two questions about each of ten images, and one without an image.
  private var pools: Pools {
    var drafts = (0..<20).map { number in
      InstructionDraft(
        images: [imageDigest(UInt64(number / 2))], text: "Why \(number)?", type: .conversation,
        lineage: .imported(record: "r", turn: number))
    }
    drafts.append(
      InstructionDraft(
        images: [], text: "Q", type: .conversation, lineage: .imported(record: "r", turn: 20)))
    return Pools(imported: drafts)
  }

  @Test("are unused so far, and get as many instructions each as the user's own")
  func shares() {
    let candidates = [imageDigest(3), imageDigest(100), imageDigest(101), imageDigest(102)]
    let chosen = freshImages(
      for: Array(pools.cache.suffix(5)), from: candidates, in: pools, seed: 1)
    let uses = Dictionary(grouping: chosen.values, by: { $0 }).mapValues(\.count)
    #expect(uses == [imageDigest(100): 2, imageDigest(101): 2])
    #expect(!chosen.keys.contains(InstructionID(21)))
  }

  @Test("can run out, and then new instructions reuse their source's images")
  func fewer() {
    let chosen = freshImages(for: pools.cache, from: [imageDigest(100)], in: pools, seed: 1)
    #expect(chosen.count == 2)
    #expect(freshImages(for: pools.cache, from: [], in: pools, seed: 1).isEmpty)
  }

  @Test("depend on the seed and not on the order of the instructions")
  func order() {
    let candidates = (100..<120).map { imageDigest($0) }
    func chosen(_ sources: [Instruction], seed: UInt64 = 1) -> [InstructionID: Digest] {
      freshImages(for: sources, from: candidates, in: pools, seed: seed)
    }
    #expect(chosen(pools.cache) == chosen(pools.cache.reversed()))
    #expect(chosen(pools.cache) != chosen(pools.cache, seed: 2))
  }

  @Test("are used by the admitted instructions and by the similarity filter")
  func admission() {
    var pools = pools
    let old = pools.cache[0]
    let decisions = admit(
      [
        Proposal(from: old.id, images: [imageDigest(100)], reply: old.text),
        Proposal(from: pools.cache[1].id, images: [imageDigest(100)], reply: old.text),
      ], to: &pools, iteration: 1, method: Method())
    #expect(pools.tuning.map(\.images) == [[imageDigest(100)]])
    #expect(decisions[1].outcome == .rejected(.tooSimilar(to: InstructionID(22), rougeL: 1)))
  }
}
