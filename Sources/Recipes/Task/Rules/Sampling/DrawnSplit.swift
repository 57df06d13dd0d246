public import ComdMessages
public import ComdSharedRules

/// A new split, and what was noticed about the images while it was drawn.
public struct DrawnSplit {
  public let split: TaskSplit
  /// The images that cannot be used, in the order in which they were met.
  public let excluded: [(name: String, reason: ImageExclusion)]
  /// The number of images that the validation set lacks, because they have no imported answer and
  /// the limit does not cover them.
  public let unaffordableValidation: Int
  /// Whether the training images with imported answers are not the first ones in the random order.
  /// Another student may then have selected them for being difficult.
  public let reusesSelectedImages: Bool
  /// The images whose human label is ignored, because a copy of them has another one.
  public let labelConflicts: [(name: String, copy: String)]
  /// The images with a human label that are neither trained nor evaluated on, because they are
  /// related to validation images.
  public let unusedLabels: [TaskSplit.Item]
  /// The number of validation images that look like most other images (`ImageGroups.lookalikes`).
  public let lookalikes: Int
  /// The brightness, color and sharpness of the images that were compared with each other.
  public let appearance: Appearance?
  let images: ImageCache

  /// From this `Thumbnail.edgeSimilarity` on, two images probably show the same scene.
  private static let neighborSimilarity: Float = 0.8
  /// The most training images that each validation image is compared with. That takes a second or
  /// two for the largest default validation set.
  private static let neighborsMax = 2_000

  /// Finds the validation images that look like a training image, but are not in its group.
  public func findNeighbored() -> [Digest] {
    let training = split.training.prefix(Self.neighborsMax).compactMap {
      images[$0.name]?.thumbnail
    }
    return split.validation.filter { item in
      guard let own = images[item.name]?.thumbnail else { return false }
      return training.contains { own.edgeSimilarity(to: $0) >= Self.neighborSimilarity }
    }.map(\.digest)
  }
}
