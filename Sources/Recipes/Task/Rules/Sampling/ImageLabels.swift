import ComdMessages

/// The user's labels by the content of their image, so that they also apply to its copies.
struct ImageLabels {
  /// The images whose human label is ignored, because a copy of them has another one.
  private(set) var conflicts: [(name: String, copy: String)] = []
  private var byDigest: [Digest: (label: TaskSplit.Label, givenFor: String)] = [:]
  /// The readable images that the user has named, in alphabetical order.
  private var named: [(name: String, digest: Digest)] = []

  /// Among the labels of copies, the first human one wins, or else the last one.
  ///
  /// - Parameter images: must have loaded all labeled images.
  init(_ byName: [String: TaskSplit.Label], _ images: ImageCache) {
    for (name, label) in byName.sorted(by: { $0.key < $1.key }) {
      guard let digest = images[name]?.digest else { continue }
      named.append((name, digest))
      if let first = byDigest[digest], first.label.isHuman {
        if label.isHuman, label != first.label { conflicts.append((name, first.givenFor)) }
      } else {
        byDigest[digest] = (label, name)
      }
    }
  }

  subscript(image: Digest) -> TaskSplit.Label? { byDigest[image]?.label }

  /// The images with a human label that a split neither trains nor evaluates on.
  func humanLabels(outside split: TaskSplit) -> [TaskSplit.Item] {
    var seen = Set((split.evaluation + split.training).map(\.digest))
    return named.compactMap { name, digest in
      guard let label = self[digest], label.isHuman, seen.insert(digest).inserted else {
        return nil
      }
      return TaskSplit.Item(name: name, digest: digest, label: label)
    }
  }
}
