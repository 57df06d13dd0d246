public import Domain

/// Chooses what the new questions of a round are about: images that no question shows yet, each
/// for as many new questions as the user has asked about an image.
///
/// - Parameters:
///   - sources: the questions that the new ones are written from.
///   - images: candidates, in the order in which they are used.
/// - Returns: the image for each source. Those without one are asked about their own: when no
///   fresh image is left, and where a question has no image, or several.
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
