import ComdDomain

/// What is left of the split of an earlier run in the present folder.
struct EarlierSplit {
  /// The evaluated images that have been deleted or changed, by their former names.
  let lost: [String]
  /// The present names of the images that were trained or evaluated on.
  let usedNames: [String]
  /// The split under the present names of its images; nil if its validation set cannot be kept.
  let splitToKeep: TaskSplit?

  /// Returns nil if the request has no previous split.
  ///
  /// - Parameter order: all images of the folder, in random order.
  init?(of request: SplitRequest, among order: [String], _ images: ImageCache) throws {
    guard let previous = request.previous else { return nil }
    let present = try relocate(previous, among: order, requestsMax: request.requestsMax, images)
    let found = Set(present.evaluation.compactMap { images[$0.name]?.digest })
    lost = previous.evaluation.filter { !found.contains($0.digest) }.map(\.name)
    usedNames = (present.training + present.evaluation).map(\.name)
    splitToKeep = lost.isEmpty && request.allowsKeepingValidation(of: present) ? present : nil
  }
}

extension SplitRequest {
  fileprivate func allowsKeepingValidation(of earlier: TaskSplit) -> Bool {
    guard mayKeepValidation else { return false }
    // A split that has a folder on both sides cannot be kept if folders are now to stay together.
    if grouping == .folder, earlier.mixesFolders { return false }
    // Further validation images would come from those that selection has left.
    let furtherImages = (validationSize ?? 0) - earlier.validation.count
    if furtherImages > 0, earlier.hasSelectedImages == true { return false }
    // A kept validation set can grow only by images that the earlier run has not used.
    let unusedImages = names.count - earlier.evaluation.count - earlier.training.count
    return furtherImages <= max(0, unusedImages)
  }
}

/// An earlier split under the present names of its images, without those that are gone.
///
/// An image that was moved or renamed is recognized by its digest: among the files of the same
/// name, and among as many others as the run may read anyway.
private func relocate(
  _ split: TaskSplit, among order: [String], requestsMax: Int, _ images: ImageCache
) throws -> TaskSplit {
  // An absolute path is that of a labeled image outside the folder.
  let items = split.evaluation + split.training
  let inFolder = Set(order)
  try images.load(items.map(\.name).filter { $0.hasPrefix("/") || inFolder.contains($0) })
  let unchanged = Set(items.filter { images[$0.name]?.digest == $0.digest }.map(\.name))
  let missingFileNames = Set(items.map(\.name).filter { !unchanged.contains($0) }.map(fileName))
  if missingFileNames.isEmpty { return split }

  let others = order.filter { !unchanged.contains($0) }
  let namesakes = others.filter { missingFileNames.contains(fileName($0)) }
  let searchedMax = requestsMax + items.count
  let searched = Array(namesakes.prefix(searchedMax)) + others.prefix(searchedMax)
  try images.load(searched)
  let searchedByDigest = searched.compactMap { name in images[name].map { ($0.digest, name) } }
  let newNames = Dictionary(searchedByDigest) { first, _ in first }

  let earlierDigests = Set(items.map(\.digest))
  func locate(_ item: TaskSplit.Item) -> TaskSplit.Item? {
    if unchanged.contains(item.name) { return item }
    if let name = newNames[item.digest] { return TaskSplit.Item(name: name, digest: item.digest) }
    // An edited image stays on its side, but not another image that has taken its name.
    guard let present = images[item.name] else { return nil }
    return earlierDigests.contains(present.digest) ? nil : item
  }
  var located = split
  located.validation = split.validation.compactMap(locate)
  located.labeled = split.labeled.compactMap(locate)
  located.training = split.training.compactMap(locate)
  return located
}

private func fileName(_ name: String) -> Substring { name.split(separator: "/").last ?? "" }
