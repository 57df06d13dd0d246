import ComdMessages
import ComdOpenEndedRules
import ComdSharedRules
import Testing

@Suite("The validation set")
struct ValidationSetTests {
  private func question(_ text: String, about images: [UInt64]) -> InstructionDraft {
    InstructionDraft(
      images: images.map(imageDigest), text: text, type: .conversation,
      lineage: .imported(record: text, turn: 0))
  }

  private func selected(
    _ count: Int, of drafts: [InstructionDraft], seed: UInt64, trainedBefore: Set<Digest> = []
  ) -> Set<Int> {
    let split = validation(count, of: drafts, seed: seed, trainedBefore: trainedBefore)
    #expect(split.withheld == split.selected)
    return split.selected
  }

  @Test("withholds whole groups of near-duplicates, but not much of the data", arguments: [2, 20])
  func nearDuplicates(size: Int) {
    let drafts = (0..<400).map { question("Q", about: [$0]) }
    // The last 40 images were not compared.
    let groups = Dictionary(
      uniqueKeysWithValues: (0..<360).map { (drafts[$0].images[0], drafts[$0 / size].images[0]) })
    for seed: UInt64 in 1...10 {
      let (selected, withheld) = validation(40, of: drafts, seed: seed) { groups[$0] }
      let heldGroups = Set(selected.map { $0 / size })
      #expect(selected.count == 40 && heldGroups.count >= 5 && withheld.count <= 100)
      #expect(withheld == Set((0..<360).filter { heldGroups.contains($0 / size) }))
      #expect(selected.isSubset(of: withheld))
    }
  }

  @Test("shares no image with the training data")
  func wholeImages() {
    let drafts = (0..<300).map { question("Q\($0)", about: [UInt64($0 % 100)]) }
    let held = selected(20, of: drafts, seed: 1)
    // Three questions each.
    #expect(held.count == 21)
    let (shown, trainedOn) = (held, Set(drafts.indices).subtracting(held))
    #expect(Set(shown.map { $0 % 100 }).isDisjoint(with: trainedOn.map { $0 % 100 }))
    #expect(selected(20, of: drafts, seed: 1) == held)
    #expect(selected(20, of: drafts, seed: 2) != held)
    #expect(selected(0, of: drafts, seed: 1) == [])
  }

  @Test("shares no text-only instruction with the training data")
  func texts() {
    let drafts = (0..<100).map { question("Q\($0 % 50)", about: []) }
    let held = selected(10, of: drafts, seed: 1)
    #expect(held.count == 10 && Set(held.map { $0 % 50 }).count == 5)
  }

  @Test("has no image that an earlier student was trained on, except one that most prompts show")
  func trainedBefore() {
    let trained = Set((0..<30).map(imageDigest) + [imageDigest(100)])
    for shared in [[], [100]] as [[UInt64]] {
      let drafts = (0..<40).map { question("Q", about: shared + [$0]) }
      let held = selected(20, of: drafts, seed: 1, trainedBefore: trained)
      #expect(held.count >= 9 && held.isSubset(of: 30..<40))
    }
  }

  @Test("leaves some training data")
  func limits() {
    #expect(selected(9, of: [question("A", about: [1])], seed: 1) == [])
    #expect(selected(9, of: (0..<3).map { question("Q", about: [$0]) }, seed: 1).count == 2)
  }

  @Test("keeps instructions that share an image together, unless most of them show it")
  func severalImages() {
    let chains = (0..<40).map { question("Q", about: [100 + $0 / 2, $0]) }
    let held = selected(6, of: chains, seed: 1)
    #expect(held.count == 6 && held.allSatisfy { held.contains($0 ^ 1) })
    let fewShot = (0..<40).map { question("Q", about: [100, $0]) }
    #expect(selected(5, of: fewShot, seed: 1).count == 5)
  }
}
