/// The range of each of `Thumbnail.appearance` among a student's images, without the extreme 1 % at
/// either end.
public struct Appearance: Hashable, Codable, Sendable {
  private var low: [Float]
  private var high: [Float]

  /// What an image is called that lies below or above each range.
  private static let words = [
    ("are darker", "are brighter"), ("have less contrast", "have more contrast"),
    ("are less red", "are redder"), ("are yellower", "are bluer"), ("are blurrier", "are noisier"),
  ]
  /// Differences below these are not worth a word, even if all images are the same in that respect.
  private static let slack: [Float] = [4, 2, 3, 3, 0.02]

  /// Nil for too few images.
  public init?(_ images: [Thumbnail]) {
    if images.count < 50 { return nil }
    let columns = Self.words.indices.map { index in images.map { $0.appearance[index] }.sorted() }
    let extreme = images.count / 100
    (low, high) = (columns.map { $0[extreme] }, columns.map { $0[images.count - 1 - extreme] })
  }

  /// How at least half of these images differ, such as "are darker".
  public func differences(of images: [Thumbnail]) -> [String] {
    zip(low, high).prefix(Self.words.count).enumerated().compactMap { index, range in
      let (values, slack) = (images.map { $0.appearance[index] }, Self.slack[index])
      if 2 * values.count(where: { $0 < range.0 - slack }) >= values.count {
        return Self.words[index].0
      }
      return 2 * values.count { $0 > range.1 + slack } >= values.count ? Self.words[index].1 : nil
    }
  }
}
