import ComdData
public import ComdMessages
public import ComdSharedRules

/// The validation images in groups of near-duplicates, and the image that takes each one's place in
/// the control.
///
/// A student that does not use the image agrees with its teacher equally often with either image.
/// For that to hold whatever the student answers, every image has to be shown as often in the
/// control as in the original: the replacement is a permutation.
public struct ControlImages: Codable, Equatable, Sendable {
  /// In random order.
  private let groups: [[Digest]]

  /// - Parameters:
  ///   - images: distinct validation images.
  ///   - thumbnails: an image without one is a group of its own.
  public init(
    _ images: [Digest], thumbnails: [Digest: (name: String, thumbnail: Thumbnail)], seed: UInt64
  ) {
    let sorted = images.sorted()
    let related = ImageGroups(sorted.compactMap { thumbnails[$0] }, .auto)
    let byGroup = Dictionary(grouping: sorted) { image in
      thumbnails[image].map { related.group(of: $0.name) } ?? image.hex
    }
    self.init(groups: byGroup.values.sorted { $0[0] < $1[0] }, seed: seed)
  }

  public init(groups: [[Digest]], seed: UInt64) {
    var random = SeededRandom(seed: seed, "control images")
    self.groups = random.shuffled(groups)
  }

  /// For each image, one of another group. An image has none if its group has most of the images,
  /// and the others have run out.
  public var replacements: [Digest: Digest] {
    let others = groups.joined().count - (groups.map(\.count).max() ?? 0)
    let usable = groups.map { $0.prefix(others) }
    let images = Array(usable.joined())
    // A rotation by the size of the largest group moves every image out of its own.
    let distance = usable.map(\.count).max() ?? 0
    let rotated = images.dropFirst(distance) + images.prefix(distance)
    return Dictionary(zip(images, rotated)) { first, _ in first }
  }

  /// `Estimate.Observation.group` for questions about these images.
  public func groups(ofImages images: [[Digest]]) -> [Int?] {
    let firstOfGroup = Dictionary(groups.flatMap { group in group.map { ($0, group[0]) } }) {
      first, _ in first
    }
    return ComdData.groups(ofImages: images.map { $0.map { firstOfGroup[$0] ?? $0 } })
  }
}
