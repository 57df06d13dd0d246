import ComdMessages
import ComdSharedRules

/// Divides a folder's images into a validation set, training images and candidates, within a limit
/// on the teacher's requests.
///
/// Images are taken in a `RandomOrder`, and only those that may be used are read, however large the
/// folder is. Images that are not independent form a group (see `Grouping`), and no group is both
/// evaluated and trained on.
///
/// The validation set depends on the names and the seed, and not on which images are answered. Two
/// runs on the same folder therefore have the same one, although neither knows of the other.
///
/// - Parameter read: returns the content of each of these images, or nil for an unreadable one.
/// - Throws: the errors of `read`.
public func drawSplit(
  _ request: SplitRequest, read: @escaping ([String]) throws -> [ImageContent?]
) throws -> DrawnSplit {
  let images = ImageCache(read: read)
  let randomOrder = RandomOrder(of: request.names, seed: request.seed)
  let order = randomOrder.sorted(request.names)

  // All labeled images are read, because a label also applies to the copies of its image.
  let labeledNames = randomOrder.sorted(Array(request.labels.keys))
  try images.load(labeledNames)
  let labels = ImageLabels(request.labels, images)
  let picker = ImagePicker(images, labels)

  // The evaluated images come first: the validation set, and further human labels for accuracy.
  let evaluation = try EvaluationDraw(request, order: order, labeledNames: labeledNames, picker)
  var split = TaskSplit()
  split.validation = evaluation.validation
  split.labeled = evaluation.labeled
  split.requests = split.evaluation.count { request.answered[$0.name] == nil }

  // The remaining requests go to training images that are not related to an evaluated one. Images
  // with a label or an imported answer cost none, and those of a preview are paid for already.
  let answered = randomOrder.sorted(Array(request.answered.keys))
  let previewed = order.filter(request.previewed.contains)
  let notPreviewed = order.filter { !request.previewed.contains($0) }
  let leakFilter = LeakFilter(evaluated: split.evaluation.map(\.name), evaluation.sample) {
    images[$0]?.thumbnail
  }
  let training = try TrainingSampler(request, picker, leakFilter).draw(
    answers: request.requestsMax - split.evaluation.count, free: labeledNames + answered,
    others: previewed + notPreviewed)
  split.training = training.firstIteration
  split.candidates = training.candidates
  split.perIteration = training.perIteration
  split.requests += training.requests

  // The verdict and a review need to know what the split was drawn from.
  split.images = request.names.count
  split.unused = request.names.count(where: picker.isAvailable) + (split.candidates?.count ?? 0)
  let candidates = Set((split.candidates ?? []).map(\.name))
  let afterFirstUnused = order.drop { !picker.isAvailable($0) && !candidates.contains($0) }
  let reused = Set(split.training.map(\.name)).intersection(answered)
  let reusesSelectedImages = afterFirstUnused.contains(where: reused.contains)
  let hasOwnLabels = (split.labeled + split.training).contains {
    $0.label != nil && request.answered[$0.name] == nil
  }
  if reusesSelectedImages || hasOwnLabels { split.hasSelectedImages = true }

  return DrawnSplit(
    split: split, excluded: picker.excluded, unaffordableValidation: evaluation.unaffordable,
    reusesSelectedImages: reusesSelectedImages, labelConflicts: labels.conflicts,
    unusedLabels: labels.humanLabels(outside: split),
    lookalikes: split.evaluation.count { evaluation.sample.isLookalike($0.name) },
    appearance: Appearance(evaluation.sample.names.compactMap { images[$0]?.thumbnail }),
    images: images)
}
