public import ComdDomain

/// Selects the validation set, which is never trained on and measures each iteration's progress.
///
/// The split is by image, so that no validation image occurs in the training data: instructions
/// that share an image stay together. The exception is an image that most multi-image prompts show,
/// such as a few-shot example. Text-only instructions stay together if they begin with the same
/// user message.
///
/// - Parameters:
///   - count: the minimum number of instructions, if there are enough. The last image may add some.
///   - trainedBefore: images that an earlier student was trained on, which are never selected.
/// - Returns: their indices in `drafts`.
public func validation(
  _ count: Int, of drafts: [InstructionDraft], seed: UInt64, trainedBefore: Set<Digest> = []
) -> Set<Int> {
  if count <= 0 { return [] }
  let imageLists = Set(drafts.map(\.images).filter { $0.count > 1 })
  var uses: [Digest: Int] = [:]
  for image in imageLists.flatMap({ Set($0) }) { uses[image, default: 0] += 1 }
  // Union-find: the root of a group is its first instruction.
  var parent = Array(drafts.indices)
  func root(_ place: Int) -> Int {
    var place = place
    while parent[place] != place { (parent[place], place) = (parent[parent[place]], parent[place]) }
    return place
  }
  var firstUse: [PromptPart: Int] = [:]
  var known: Set<Int> = []
  for (place, draft) in drafts.enumerated() {
    let images = draft.images.filter { uses[$0, default: 0] <= max(2, imageLists.count / 2) }
    if !trainedBefore.isDisjoint(with: images) { known.insert(place) }
    let opening = draft.instruction.messages.first { $0.role == .user }?.text ?? ""
    for content in images.isEmpty ? [.text(opening)] : images.map(PromptPart.image) {
      let own = root(place)
      let other = root(firstUse[content] ?? place)
      parent[max(own, other)] = min(own, other)
      firstUse[content] = min(own, other)
    }
  }
  let groups = Dictionary(grouping: drafts.indices, by: root).sorted { $0.key < $1.key }
  var random = SeededRandom(seed: seed, "held out")
  var chosen: Set<Int> = []
  // Keep at least one group for training, and any group that is most of the data.
  for group in random.shuffled(groups.map(\.value)).dropLast()
  where chosen.count < count && 2 * group.count <= drafts.count && known.isDisjoint(with: group) {
    chosen.formUnion(group)
  }
  return chosen
}
