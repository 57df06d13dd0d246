import ComdMessages
import ComdSharedRules

/// Hands out each image at most once, also if it has several names, and lists those that are
/// excluded.
final class ImagePicker {
  let images: ImageCache
  let labels: ImageLabels
  private(set) var excluded: [(name: String, reason: ImageExclusion)] = []
  /// The name under which each image was picked.
  private var pickedNames: [Digest: String] = [:]
  /// The names that have been either picked or excluded.
  private var decided: Set<String> = []

  init(_ images: ImageCache, _ labels: ImageLabels) {
    self.images = images
    self.labels = labels
  }

  /// Whether an image has been neither picked, nor excluded, nor found to be unreadable.
  func isAvailable(_ name: String) -> Bool {
    !decided.contains(name) && !images.isKnownToBeUnreadable(name)
  }

  /// Whether this content has been picked, under any name.
  func hasPicked(_ image: Digest) -> Bool { pickedNames[image] != nil }

  /// Picks an available image. If it is a copy of a picked one, excludes it and returns nil.
  func pick(_ name: String, _ digest: Digest) -> TaskSplit.Item? {
    if let original = pickedNames[digest] {
      exclude(name, as: .copy(of: original))
      return nil
    }
    decided.insert(name)
    pickedNames[digest] = name
    return TaskSplit.Item(name: name, digest: digest, label: labels[digest])
  }

  /// Picks the first `count` available images, or as many as there are.
  func pick(_ count: Int, from names: [String], avoiding avoided: Set<Digest> = []) throws
    -> [TaskSplit.Item]
  {
    var items: [TaskSplit.Item] = []
    try images.scan(names) {
      count - items.count
    } visit: { name, content in
      guard isAvailable(name), !avoided.contains(content.digest) else { return }
      if let item = pick(name, content.digest) { items.append(item) }
    }
    return items
  }

  /// Excludes an image, unless it has been picked or excluded before.
  func exclude(_ name: String, as reason: ImageExclusion) {
    if decided.insert(name).inserted { excluded.append((name, reason)) }
  }
}
