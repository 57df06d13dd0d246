public import ComdMessages

/// Assigns unused images to an iteration's new instructions, with as many instructions per image as
/// in the user's dataset.
///
/// - Parameters:
///   - sources: the instructions that the new ones are derived from.
///   - images: candidates, in the order in which they are used.
/// - Returns: the image for each source. A source without an entry keeps its own images: this
///   happens when no unused image is left, or if it has no image or several.
public func freshImages(
  for sources: [Instruction], from images: [Digest], in pools: Pools, seed: UInt64
) -> [InstructionID: Digest] {
  var shown: Set<Digest> = []
  var imported: (questions: Int, images: Set<[Digest]>) = (0, [])
  for instruction in pools.cache where !instruction.images.isEmpty {
    shown.formUnion(instruction.images)
    guard case .imported = instruction.lineage else { continue }
    imported.questions += 1
    imported.images.insert(instruction.images)
  }
  let unused = images.filter { !shown.contains($0) }
  let each = max(1, imported.questions / max(1, imported.images.count))
  var random = SeededRandom(seed: seed)
  let asked = random.shuffled(sources.filter { $0.images.count == 1 }.map(\.id).sorted())
  return Dictionary(
    uniqueKeysWithValues: zip(asked, unused.flatMap { repeatElement($0, count: each) }))
}
