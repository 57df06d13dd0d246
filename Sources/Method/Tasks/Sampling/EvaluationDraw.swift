import ComdDomain

/// The images of a split that are not trained on.
struct EvaluationDraw {
  /// See `TaskSplit.validation` and `TaskSplit.labeled`.
  private(set) var validation: [TaskSplit.Item]
  private(set) var labeled: [TaskSplit.Item]
  /// The groups that the images were drawn from.
  let sample: GroupedSample

  private let request: SplitRequest
  private let picker: ImagePicker
  /// The student knows these images, so they cannot measure it.
  private let trainedBefore: Set<Digest>

  /// Outside the validation set's groups, a label is evaluated on only if its group has at most
  /// this many images, because the whole group is lost for training.
  private static let labeledGroupSizeMax = 2

  /// - Parameters:
  ///   - kept: the split of an earlier run whose evaluated images are used again.
  ///   - order: all images of the folder, in random order.
  ///   - labeledNames: the images that have a label, in random order.
  init(
    _ request: SplitRequest, keeping kept: TaskSplit?, order: [String], labeledNames: [String],
    _ picker: ImagePicker
  ) throws {
    self.request = request
    self.picker = picker
    trainedBefore = request.trainedBefore.union(kept?.training.map(\.digest) ?? [])

    let keptValidation = kept?.validation.map(\.name) ?? []
    let keptLabeled = kept?.labeled.map(\.name) ?? []
    validation = try picker.pick(keptValidation.count, from: keptValidation)
    labeled = try picker.pick(keptLabeled.count, from: keptLabeled)
    sample = try GroupedSample.draw(
      for: request, from: order, evaluated: (validation + labeled).map(\.name), picker.images)

    // A validation set that is kept grows only if the user asks for a size.
    let validationGroups = chooseValidationGroups()
    if kept == nil || request.validationSize != nil {
      let missing = request.targetValidationSize - validation.count
      validation += try picker.pick(missing, from: sample.interleavedMembers(of: validationGroups))
    }
    labeled += try pickHumanLabels(among: labeledNames, validationGroups: validationGroups)
    numberGroups()
  }

  private var evaluated: [TaskSplit.Item] { validation + labeled }

  /// The groups of the kept images, and random ones: one for each validation image if there are
  /// enough, and otherwise a quarter of them. Half of the sample stays for training.
  private func chooseValidationGroups() -> Set<String> {
    var chosen = Set(evaluated.map { sample.group(of: $0.name) })
    if !chosen.isEmpty, request.validationSize == nil { return chosen }

    let imagesMin = request.targetValidationSize
    let imagesMax = max(imagesMin, sample.names.count / 2)
    let groupsMin = min(imagesMin, sample.groupCount / 4)
    var images = chosen.reduce(0) { $0 + sample.members(of: $1).count }
    for group in sample.names.map(sample.group) where !chosen.contains(group) {
      if images >= imagesMin, chosen.count >= groupsMin { break }
      let members = sample.members(of: group)
      let leavesEnoughForTraining =
        images + members.count <= imagesMax && members.count < sample.names.count
      let digests = members.compactMap { picker.images[$0]?.digest }
      guard leavesEnoughForTraining, trainedBefore.isDisjoint(with: digests) else { continue }
      chosen.insert(group)
      images += members.count
    }
    return chosen
  }

  /// Picks further images so that half of the human labels measure accuracy. The teacher answers
  /// them too, so they stop when the evaluated images take half of the requests.
  private func pickHumanLabels(among labeledNames: [String], validationGroups: Set<String>) throws
    -> [TaskSplit.Item]
  {
    let human = labeledNames.filter { request.labels[$0]?.isHuman == true }
    let labelsWanted = min(request.targetValidationSize, human.count / 2)
    let labelsMissing = labelsWanted - evaluated.count { $0.label?.isHuman == true }
    let requestsLeft = request.requestsMax / 2 - evaluated.count
    let separable = human.filter { name in
      let group = sample.group(of: name)
      let isSmall = sample.members(of: group).count <= Self.labeledGroupSizeMax
      return validationGroups.contains(group) || (isSmall && request.grouping != .folder)
    }
    return try picker.pick(
      min(labelsMissing, requestsLeft), from: separable, avoiding: trainedBefore)
  }

  /// Gives the images that share a group the position of its first image as their `Item.group`.
  private mutating func numberGroups() {
    let groups = evaluated.map { sample.group(of: $0.name) }
    let positions = Dictionary(grouping: groups.indices) { groups[$0] }
    let numbered = zip(evaluated, groups).map { item, group in
      let shared = positions[group, default: []]
      var item = item
      item.group = shared.count > 1 ? shared[0] : nil
      return item
    }
    validation = Array(numbered.prefix(validation.count))
    labeled = Array(numbered.suffix(labeled.count))
  }
}
