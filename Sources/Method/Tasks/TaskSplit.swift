public import Domain

/// The images that a task's run uses, and what for. It is fixed when the run starts.
public struct TaskSplit: Hashable, Codable, Sendable {
  /// An answer that is given with the images.
  public struct Label: Hashable, Codable, Sendable {
    /// As `TaskAnswer.text`.
    public var text: String
    /// False for an answer that the teacher gave as a fallback: it trains, but measures nothing.
    public var isHuman: Bool

    public init(text: String, isHuman: Bool) { (self.text, self.isHuman) = (text, isHuman) }
  }

  public struct Item: Hashable, Codable, Sendable {
    /// Relative to the folder of images, or absolute for a labeled image outside it.
    public var name: String
    public var digest: Digest
    public var label: Label?
    /// Equal for evaluated images that are not independent: see `Grouping`.
    public var group: Int?
  }

  /// A random sample, on which agreement is measured.
  public var validation: [Item] = []
  /// Further labeled images that are not trained on, to measure accuracy.
  public var labeled: [Item] = []
  /// Of the first iteration; see `including`.
  public var training: [Item] = []
  /// The images that later iterations select from, and how many each one takes. Nil if there is
  /// only one iteration.
  public var candidates: [Item]?
  public var perIteration: Int?
  /// Further images for encoder distillation, which needs no answers.
  public var unanswered: [Item]?
  /// The images of the folder, and how many of them are unused, including the candidates.
  public var images = 0
  public var unused = 0
  /// The requests that the teacher gets for these images.
  public var requests = 0
  /// The images that the folder had when an earlier run drew the validation set; nil if this run
  /// has drawn it.
  public var imagesAtDraw: Int?
  /// True if, in this run or an earlier one, a student has selected images, or a person has by
  /// labeling them. Those may be the difficult ones, and the others easier than a random sample.
  public var hasSelectedImages: Bool?

  /// Whether an image is used only because it has a label.
  ///
  /// - Parameter sampled: the images of earlier random samples, which are left out as a whole.
  public func hasLabels(outside sampled: Set<Digest>) -> Bool {
    (labeled + training).contains { $0.label != nil && !sampled.contains($0.digest) }
  }

  /// Whether a folder of this size has so many new images that the validation set, which has none
  /// of them, no longer describes it.
  public func isOutgrown(by count: Int) -> Bool {
    Double(count) > 1.05 * Double(imagesAtDraw ?? images)
  }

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

  var mixesFolders: Bool {
    let held = Set(evaluation.map { folder(ofImage: $0.name) })
    return training.contains { held.contains(folder(ofImage: $0.name)) }
  }
}
