public import ComdDomain

/// Divides a folder's images into a validation set, training images and candidates, within a limit
/// on the teacher's requests.
///
/// Images are taken in a `RandomOrder`, and only those that may be used are read, however large the
/// folder is. Images that are not independent form a group (see `Grouping`), and no group is both
/// evaluated and trained on.
///
/// - Parameters:
///   - read: returns the content of each of these images, or nil for an unreadable one.
///   - isAnswered: whether the previous run has the teacher's answer about an image.
///   - wasAskedWithFewerClasses: whether the teacher has got an image before classes were added.
///     Such an image is a candidate rather than one of the first training images.
/// - Throws: the errors of the closures.
public func drawSplit(
  _ request: SplitRequest, read: @escaping ([String]) throws -> [ImageContent?],
  isAnswered: @escaping (Digest) throws -> Bool,
  wasAskedWithFewerClasses: (Digest) throws -> Bool = { _ in false }
) throws -> DrawnSplit {
  let images = ImageCache(read: read)
  let randomOrder = RandomOrder(of: request.names, seed: request.seed)
  var order = randomOrder.sorted(request.names)

  // All labeled images are read, because a label also applies to the copies of its image.
  let labeledNames = randomOrder.sorted(Array(request.labels.keys))
  try images.load(labeledNames)
  let labels = ImageLabels(request.labels, images)
  let picker = ImagePicker(images, labels)

  // The images of an earlier run may since have been moved, edited or deleted. Overwriting images
  // leaves the names as they were, but the order of a new draw must still differ.
  let earlier = try EarlierSplit(of: request, among: order, images)
  let lost = earlier?.lost ?? []
  if !lost.isEmpty {
    order = RandomOrder(of: request.names + lost, seed: ~request.seed).sorted(request.names)
  }

  // The evaluated images come first: the validation set, and further human labels for accuracy.
  let evaluation = try EvaluationDraw(
    request, keeping: earlier?.splitToKeep, order: order, labeledNames: labeledNames, picker)
  var split = TaskSplit()
  split.validation = evaluation.validation
  split.labeled = evaluation.labeled
  split.requests = try split.evaluation.count { try !isAnswered($0.digest) }

  // The remaining requests go to training images that are not related to an evaluated one. Images
  // with a label or an earlier answer cost none, and those of a preview are paid for already.
  let previewed = order.filter(request.previewed.contains)
  let notPreviewed = order.filter { !request.previewed.contains($0) }
  let leakFilter = LeakFilter(evaluated: split.evaluation, evaluation.sample, images)
  let training = try TrainingSampler(request, picker, leakFilter, isAnswered: isAnswered).draw(
    requests: request.requestsMax - split.requests,
    probablyFree: labeledNames + (earlier?.usedNames ?? []), others: previewed + notPreviewed,
    isAskedLast: wasAskedWithFewerClasses)
  split.training = training.firstIteration
  split.candidates = training.candidates
  split.perIteration = training.perIteration
  split.requests += training.requests

  // Later runs and the verdict need to know what the split was drawn from.
  split.images = request.names.count
  split.unused = request.names.count(where: picker.isAvailable) + (split.candidates?.count ?? 0)
  split.imagesAtDraw = earlier?.splitToKeep.map { $0.imagesAtDraw ?? $0.images }
  split.hasSelectedImages = request.previous?.hasSelectedImages

  return DrawnSplit(
    split: split, excluded: picker.excluded, lost: lost, labelConflicts: labels.conflicts,
    unusedLabels: labels.humanLabels(outside: split),
    lookalikes: split.evaluation.count { evaluation.sample.isLookalike($0.name) },
    appearance: Appearance(evaluation.sample.names.compactMap { images[$0]?.thumbnail }),
    images: images)
}
