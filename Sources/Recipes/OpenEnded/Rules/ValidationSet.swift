public import ComdMessages
public import ComdSharedRules

/// Selects the validation set, which is never trained on and measures each iteration's progress.
///
/// The split is by image, so that no validation image occurs in the training data: instructions
/// that share an image stay together. The exception is an image that most multi-image prompts show,
/// such as a few-shot example. Text-only instructions stay together if they begin with the same
/// user message. Those about near-duplicates of a validation image are on neither side, unless they
/// are selected too.
///
/// - Parameters:
///   - count: the minimum number of instructions, if there are enough. The last image may add some.
///   - trainedBefore: images that an earlier student was trained on, which are never selected.
///   - group: the image that stands for an image's near-duplicates; nil if those are not known, so
///     that it is never selected.
/// - Returns: indices in `drafts`: the validation set, and a superset that is not trained on.
public func validation(
  _ count: Int, of drafts: [InstructionDraft], seed: UInt64, trainedBefore: Set<Digest> = [],
  group: (Digest) -> Digest? = { $0 }
) -> (selected: Set<Int>, withheld: Set<Int>) {
  if count <= 0 { return ([], []) }
  let imageLists = Set(drafts.map(\.images).filter { $0.count > 1 })
  var uses: [Digest: Int] = [:]
  for image in imageLists.flatMap({ Set($0) }) { uses[image, default: 0] += 1 }
  let images = drafts.map { draft in
    draft.images.filter { uses[$0, default: 0] <= max(2, imageLists.count / 2) }
  }
  // A unit shares images, and a family shares groups of near-duplicates.
  let units = components(of: drafts, images: images)
  let familyOf = components(of: drafts, images: images.map { $0.map { group($0) ?? $0 } })
  let families = Dictionary(grouping: drafts.indices) { familyOf[$0] }
  let ineligible = drafts.indices.filter { place in
    images[place].contains { trainedBefore.contains($0) || group($0) == nil }
  }
  let ineligibleFamilies = Set(ineligible.map { familyOf[$0] })

  var random = SeededRandom(seed: seed, "held out")
  let ordered = Dictionary(grouping: drafts.indices) { units[$0] }.sorted { $0.key < $1.key }
  var selected: Set<Int> = []
  var withheld: Set<Int> = []
  // Keep at least one unit for training, and any family that is most of the data.
  for unit in random.shuffled(ordered.map(\.value)).dropLast() where selected.count < count {
    if !withheld.contains(unit[0]) {
      let family = families[familyOf[unit[0]], default: []]
      // More families make a better sample, but they take their instructions out of training.
      guard withheld.count < max(count, drafts.count / 4), 2 * family.count <= drafts.count,
        !ineligibleFamilies.contains(familyOf[unit[0]])
      else { continue }
      withheld.formUnion(family)
    }
    selected.formUnion(unit)
  }
  return (selected, withheld)
}

/// For each instruction, the index of the first one to which a chain of shared images links it.
/// Instructions without images are linked by their first user message.
private func components(of drafts: [InstructionDraft], images: [[Digest]]) -> [Int] {
  // Union-find: the root of a component is its first instruction.
  var parent = Array(drafts.indices)
  func root(_ place: Int) -> Int {
    var place = place
    while parent[place] != place { (parent[place], place) = (parent[parent[place]], parent[place]) }
    return place
  }
  var firstUse: [PromptPart: Int] = [:]
  for (place, draft) in drafts.enumerated() {
    let opening = draft.instruction.messages.opening
    for content in images[place].isEmpty ? [.text(opening)] : images[place].map(PromptPart.image) {
      let own = root(place)
      let other = root(firstUse[content] ?? place)
      parent[max(own, other)] = min(own, other)
      firstUse[content] = min(own, other)
    }
  }
  return drafts.indices.map(root)
}
