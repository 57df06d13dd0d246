import CoordinatorCore
import Distillation
import Domain

extension World {
  /// Of 16 worlds, three select from given candidates, one has a limit on the augmentor's requests,
  /// and two augment by difficulty, as in the paper. A few are large enough for a pilot.
  mutating func addSelection(seed: UInt64) {
    guard hopeless == nil, input.bootstrap == nil else { return }
    var random = SeededRandom(seed: seed, "selection")
    func draft(_ number: Int, _ word: String = "candidate") -> InstructionDraft {
      InstructionDraft(
        images: [simulatedDigest("candidate", UInt64(number))], text: "\(word) \(number)",
        type: .conversation, lineage: .imported(record: "c\(number)", turn: 0))
    }
    switch random.below(16) {
    case 0...2:
      let count = 6 + random.below(8)
      let candidates = [draft(0, poison)] + (1...count).map { draft($0) }
      input.requestPlan = RequestPlan(perIteration: 2, candidates: candidates)
      settings.method.iterations = 3
      settings.method.selection = random.below(4) == 0 ? .random : .margin
    case 3: input.requestPlan = RequestPlan(perIteration: random.below(8), candidates: [])
    case 4, 5: settings.method.minNewInstructions = 0
    case 6 where random.below(4) == 0:
      pool = Pools(imported: (0...2 * Pilot.size).map { draft($0) }).cache
      settings.finetune.batch = 32
    default: break
    }
  }
}
