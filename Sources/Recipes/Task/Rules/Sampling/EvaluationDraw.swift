import ComdMessages
import ComdSharedRules

/// The images of a split that are not trained on.
struct EvaluationDraw {
  /// See `TaskSplit.validation` and `TaskSplit.labeled`.
  private(set) var validation: [TaskSplit.Item] = []
  private(set) var labeled: [TaskSplit.Item] = []
  /// See `DrawnSplit.unaffordableValidation`.
  private(set) var unaffordable = 0
  /// The groups that the images were drawn from.
  let sample: GroupedSample

  private let request: SplitRequest
  private let picker: ImagePicker

  /// Outside the validation set's groups, a label is evaluated on only if its group has at most
  /// this many images, because the whole group is lost for training.
  private static let labeledGroupSizeMax = 2

  /// - Parameters:
  ///   - order: all images of the folder, in random order.
  ///   - labeledNames: the images that have a label, in random order.
  init(_ request: SplitRequest, order: [String], labeledNames: [String], _ picker: ImagePicker)
    throws
  {
    self.request = request
    self.picker = picker
    sample = try GroupedSample.draw(for: request, from: order, picker.images)

    let validationGroups = sample.validationGroups(forImages: request.targetValidationSize) {
      request.trainedBefore.isDisjoint(with: $0.compactMap { picker.images[$0]?.digest })
    }
    let members = sample.interleavedMembers(of: validationGroups)
    let wanted = members.prefix(request.targetValidationSize)
    let affordable = affordableCount(of: wanted)
    validation = try picker.pick(affordable, from: members)
    unaffordable = wanted.count - affordable
    labeled = try pickHumanLabels(among: labeledNames, validationGroups: validationGroups)
    numberGroups()
  }

  private var evaluated: [TaskSplit.Item] { validation + labeled }

  /// Imported answers may make the validation set larger than the limit. It then ends before the
  /// first image that cannot be paid for. Skipping to the next answered one would not leave a
  /// random sample, because another student may have selected that image for being difficult.
  private func affordableCount(of images: ArraySlice<String>) -> Int {
    if request.answered.isEmpty { return images.count }
    let unanswered = images.indices.filter { request.answered[images[$0]] == nil }
    return unanswered.dropFirst(request.requestsMax).first ?? images.count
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
      min(labelsMissing, requestsLeft), from: separable, avoiding: request.trainedBefore)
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
