import ComdDistillation
import ComdDomain
import Testing

@Suite("The validation set")
struct ValidationSetTests {
  private func question(_ text: String, about images: [UInt64]) -> InstructionDraft {
    InstructionDraft(
      images: images.map(imageDigest), text: text, type: .conversation,
      lineage: .imported(record: text, turn: 0))
  }

  @Test("shares no image with the training data")
  func wholeImages() {
    let drafts = (0..<300).map { question("Q\($0)", about: [UInt64($0 % 100)]) }
    let held = validation(20, of: drafts, seed: 1)
    // Three questions each.
    #expect(held.count == 21)
    let (shown, trainedOn) = (held, Set(drafts.indices).subtracting(held))
    #expect(Set(shown.map { $0 % 100 }).isDisjoint(with: trainedOn.map { $0 % 100 }))
    #expect(validation(20, of: drafts, seed: 1) == held)
    #expect(validation(20, of: drafts, seed: 2) != held)
    #expect(validation(0, of: drafts, seed: 1) == [])
  }

  @Test("shares no text-only instruction with the training data")
  func texts() {
    let drafts = (0..<100).map { question("Q\($0 % 50)", about: []) }
    let held = validation(10, of: drafts, seed: 1)
    #expect(held.count == 10 && Set(held.map { $0 % 50 }).count == 5)
  }

  @Test("has no image that an earlier student was trained on, except one that most prompts show")
  func trainedBefore() {
    let trained = Set((0..<30).map(imageDigest) + [imageDigest(100)])
    for shared in [[], [100]] as [[UInt64]] {
      let drafts = (0..<40).map { question("Q", about: shared + [$0]) }
      let held = validation(20, of: drafts, seed: 1, trainedBefore: trained)
      #expect(held.count >= 9 && held.isSubset(of: 30..<40))
    }
  }

  @Test("leaves some training data")
  func limits() {
    #expect(validation(9, of: [question("A", about: [1])], seed: 1) == [])
    #expect(validation(9, of: (0..<3).map { question("Q", about: [$0]) }, seed: 1).count == 2)
  }

  @Test("keeps instructions that share an image together, unless most of them show it")
  func severalImages() {
    let chains = (0..<40).map { question("Q", about: [100 + $0 / 2, $0]) }
    let held = validation(6, of: chains, seed: 1)
    #expect(held.count == 6 && held.allSatisfy { held.contains($0 ^ 1) })
    let fewShot = (0..<40).map { question("Q", about: [100, $0]) }
    #expect(validation(5, of: fewShot, seed: 1).count == 5)
  }
}
