import CoordinatorCore
import Distillation
import Domain

// Worlds that begin with images alone.

extension World {
  /// Replaces the pool with images in two worlds of 16: one with an odd seed, one with an even.
  mutating func dropPool(seed: UInt64) {
    guard [11, 12].contains(seed % 16) else { return }
    if case .questions = hopeless { return }
    var random = SeededRandom(seed: seed, "bootstrapping")
    let images = (0..<(3 + random.below(6))).map { simulatedDigest("image", UInt64($0)) }
    pool = []
    input.bootstrap = BootstrapPlan(images: images, perImage: 2 + random.below(2))
  }
}

extension Simulator {
  /// The event for the inputs on the coordinator's disk.
  var preparedEvent: Event {
    guard let instructionsFile else { return .prepared(world.input, pool: world.pool) }
    var input = world.input
    input.bootstrap = nil
    return .prepared(input, pool: instructionsFile)
  }

  func saveInstructions(_ decisions: [FirstDecision]) {
    let drafts = decisions.compactMap { decision in
      decision.instruction.map { text in
        InstructionDraft(
          images: [decision.reply.image], text: text, type: decision.reply.type,
          lineage: .imported(record: decision.reply.image.hex, turn: decision.reply.turn))
      }
    }
    instructionsFile = instructionsFile ?? Pools(imported: drafts).cache
  }
}
