/// The range of each of `Thumbnail.appearance` among a student's images, without the extreme 1 % at
/// either end.
public struct Appearance: Hashable, Codable, Sendable {
  private var low: [Float]
  private var high: [Float]

  /// One entry of `Thumbnail.appearance`.
  private struct Trait {
    /// What a message says about images that lie below the range, and above it.
    var below: String
    var above: String
    /// A smaller difference is not worth a message, even if all images are the same in this trait.
    var tolerance: Float
  }

  private static let traits = [
    Trait(below: "are darker", above: "are brighter", tolerance: 4),
    Trait(below: "have less contrast", above: "have more contrast", tolerance: 2),
    Trait(below: "are less red", above: "are redder", tolerance: 3),
    Trait(below: "are yellower", above: "are bluer", tolerance: 3),
    Trait(below: "are blurrier", above: "are noisier", tolerance: 0.02),
  ]

  /// Measures the ranges, and returns nil if there are fewer than 50 images.
  public init?(_ images: [Thumbnail]) {
    if images.count < 50 { return nil }
    let columns = Self.traits.indices.map { index in images.map { $0.appearance[index] }.sorted() }
    let extreme = images.count / 100
    low = columns.map { $0[extreme] }
    high = columns.map { $0[images.count - 1 - extreme] }
  }

  /// Says how at least half of these images differ from the student's, such as "are darker".
  public func differences(of images: [Thumbnail]) -> [String] {
    // The ranges may have been read from a file, so their number is not trusted.
    let traitCount = min(low.count, high.count, Self.traits.count)
    return (0..<traitCount).compactMap { index in
      let trait = Self.traits[index]
      let values = images.map { $0.appearance[index] }
      let countBelow = values.count { $0 < low[index] - trait.tolerance }
      let countAbove = values.count { $0 > high[index] + trait.tolerance }
      if 2 * countBelow >= values.count { return trait.below }
      if 2 * countAbove >= values.count { return trait.above }
      return nil
    }
  }
}
