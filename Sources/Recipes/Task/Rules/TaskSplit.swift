public import ComdMessages

/// The images that a task's run uses, and what for. It is fixed when the run starts.
public struct TaskSplit: Hashable, Codable, Sendable {
  /// An answer that is given with the images.
  public struct Label: Hashable, Codable, Sendable {
    /// The answer, in the canonical form of `TaskAnswer.text`.
    public var text: String
    /// Whether a person gave the label. An answer that the teacher gave as a fallback is trained
    /// on, but measures nothing.
    public var isHuman: Bool

    public init(text: String, isHuman: Bool) {
      self.text = text
      self.isHuman = isHuman
    }
  }

  public struct Item: Hashable, Codable, Sendable {
    /// The image's path relative to the folder of images, or the absolute path of a labeled image
    /// outside it.
    public var name: String
    public var digest: Digest
    public var label: Label?
    /// Evaluated images that are not independent (see `Grouping`) have the same number here. It is
    /// nil for an image that is alone in its group.
    public var group: Int?
  }

  /// A random sample, on which agreement is measured.
  public var validation: [Item] = []
  /// Further labeled images that are not trained on, to measure accuracy.
  public var labeled: [Item] = []
  /// The training images of the first iteration. `including(_:)` adds those that later iterations
  /// have selected.
  public var training: [Item] = []
  /// The images that later iterations select from, and how many each one takes. Nil if there is
  /// only one iteration.
  public var candidates: [Item]?
  public var perIteration: Int?
  /// The images of the folder, and how many of them are unused, including the candidates.
  public var images = 0
  public var unused = 0
  /// The requests that the teacher gets for these images.
  public var requests = 0
  /// True if a student has selected images, perhaps in the run whose answers were imported, or a
  /// person has by labeling them. Those may be the difficult ones, and the others easier than a
  /// random sample.
  public var hasSelectedImages: Bool?

  /// All images that are not trained on.
  public var evaluation: [Item] { validation + labeled }

  /// The split after these candidates have been selected for training.
  public func including(_ selected: Set<Digest>) -> TaskSplit {
    var split = self
    split.training += candidates?.filter { selected.contains($0.digest) } ?? []
    split.candidates?.removeAll { selected.contains($0.digest) }
    split.unused -= split.training.count - training.count
    if !selected.isEmpty { split.hasSelectedImages = true }
    return split
  }

  /// Whether every image has a label, and no label is on both sides.
  public var separatesLabels: Bool {
    let sides = [validation, training].map { Set($0.map(\.label?.text)) }
    return sides.allSatisfy { !$0.isEmpty && !$0.contains(nil) }
      && sides[0].isDisjoint(with: sides[1])
  }
}

extension TaskSplit {
  /// No folder has this many images, and sums and products of such counts do not overflow.
  private static let countRange = 0...(1 << 40)

  /// A run's folder is untrusted, and later steps compute with these numbers.
  ///
  /// - Throws: `DecodingError` if a number is negative or absurdly large.
  public init(from decoder: any Decoder) throws {
    let container = try decoder.container(keyedBy: CodingKeys.self)
    validation = try container.decode([Item].self, forKey: .validation)
    labeled = try container.decode([Item].self, forKey: .labeled)
    training = try container.decode([Item].self, forKey: .training)
    candidates = try container.decodeIfPresent([Item].self, forKey: .candidates)
    perIteration = try container.decodeIfPresent(Int.self, forKey: .perIteration)
    images = try container.decode(Int.self, forKey: .images)
    unused = try container.decode(Int.self, forKey: .unused)
    requests = try container.decode(Int.self, forKey: .requests)
    hasSelectedImages = try container.decodeIfPresent(Bool.self, forKey: .hasSelectedImages)

    try decoder.require(perIteration, named: "perIteration", in: Self.countRange)
    try decoder.require(images, named: "images", in: Self.countRange)
    try decoder.require(unused, named: "unused", in: Self.countRange)
    try decoder.require(requests, named: "requests", in: Self.countRange)
    for item in evaluation + training + (candidates ?? []) {
      try decoder.require(item.group, named: "group", in: Self.countRange)
    }
  }
}

extension Decoder {
  /// Checks a number that has been decoded, unless it is absent.
  ///
  /// - Throws: `DecodingError.dataCorrupted` with the number's name, its value and the range.
  package func require<Number>(_ number: Number?, named name: String, in range: ClosedRange<Number>)
    throws
  {
    guard let number, !range.contains(number) else { return }
    let problem = "\(name) is \(number), not between \(range.lowerBound) and \(range.upperBound)"
    throw DecodingError.dataCorrupted(.init(codingPath: codingPath, debugDescription: problem))
  }
}
