import ComdData
public import ComdMessages

/// A sign that the validation set flatters the student: it agrees clearly more often on images that
/// are related to its training images than on others. New images are usually of the second kind.
public struct AgreementGap: Codable, Equatable, Sendable {
  public enum Relation: String, Codable, Sendable {
    /// A training image is in the same folder. A classifier's cross-validation measures this.
    case folder
    /// Training images are next to it in the order of the file names, as in a series of shots.
    case series
    /// A training image has similar edges. This is measured on the validation set.
    case neighbor
  }

  /// A smaller difference is not worth a warning, even if it is significant.
  private static let differenceMin = 0.03
  private static let imagesMin = 20

  public var relation: Relation
  /// The agreement on images that have such training images, and on those that have none.
  public var related: Verdict.Proportion
  public var unrelated: Verdict.Proportion

  /// Compares two cross-validations of the same images, and returns nil unless the gap is clear.
  ///
  /// - Parameter agreements: for each image, whether its prediction agrees if related images are
  ///   trained on, and whether it does if they are left out.
  public init?(_ relation: Relation, agreements: [(related: Bool, unrelated: Bool)]) {
    let count = agreements.count
    guard count >= Self.imagesMin else { return nil }
    let difference = pairedInterval(
      wins: Double(agreements.count { $0.related && !$0.unrelated }),
      losses: Double(agreements.count { !$0.related && $0.unrelated }), of: Double(count),
      tail: 0.005)
    guard difference.lowerBound > Self.differenceMin else { return nil }
    self.relation = relation
    related = Verdict.Proportion(count: agreements.count { $0.related }, total: count)
    unrelated = Verdict.Proportion(count: agreements.count { $0.unrelated }, total: count)
  }

  /// Compares the validation images that look like a training image with the other ones, and
  /// returns nil unless the gap is clear.
  ///
  /// - Parameter neighbored: the validation images that look like a training image, from
  ///   `DrawnSplit.findNeighbored()`.
  public init?(_ task: ImageTask, _ answers: [EvaluatedImage], neighbored: Set<Digest>) {
    let rows = answers.filter { $0.isValidation && $0.teacher != nil }
    func agreement(hasNeighbor: Bool) -> Verdict.Proportion {
      let own = rows.filter { neighbored.contains($0.image.digest) == hasNeighbor }
      return Verdict.Proportion(of: own) { task.agree($0.student?.text, $0.teacher) }
    }
    relation = .neighbor
    related = agreement(hasNeighbor: true)
    unrelated = agreement(hasNeighbor: false)
    guard min(related.total, unrelated.total) >= Self.imagesMin,
      related.interval.lowerBound > unrelated.interval.upperBound,
      related.value - unrelated.value > Self.differenceMin
    else { return nil }
  }

  /// Whether the student misses the target on unrelated images, so that its verdict is in doubt.
  func undermines(target: Double) -> Bool { unrelated.interval.upperBound < target }
}
