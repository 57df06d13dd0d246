/// Recognizes the images that must not be trained on, because they are related to an evaluated one.
package struct LeakFilter {
  /// An image that was read, and is in the group of the image `evaluated`.
  private typealias Relative = (evaluated: String, thumbnail: Thumbnail)

  private let sample: GroupedSample
  /// The first evaluated image of each group that has one.
  private let evaluatedByGroup: [String: String]
  /// The evaluated image of each relative, by the checksum of its pixels.
  private let evaluatedByChecksum: [UInt64: String]
  /// The relatives whose near-duplicates are excluded, too, and not only their exact copies.
  private let distinctiveRelatives: [Relative]
  /// The images that were already checked for near-duplicates when they were grouped.
  private let compared: Set<String>

  /// - Parameter thumbnail: that of an image of the sample, or of an evaluated one.
  package init(
    evaluated names: [String], _ sample: GroupedSample, thumbnail: (String) -> Thumbnail?
  ) {
    let byGroup = Dictionary(names.map { (sample.group(of: $0), $0) }) { first, _ in first }
    self.sample = sample
    evaluatedByGroup = byGroup
    let relatives: [Relative] = (names + sample.names).compactMap { name in
      guard let evaluated = byGroup[sample.group(of: name)], let thumbnail = thumbnail(name) else {
        return nil
      }
      return (evaluated, thumbnail)
    }
    let checksums = relatives.map { ($0.thumbnail.checksum, $0.evaluated) }
    evaluatedByChecksum = Dictionary(checksums) { first, _ in first }
    // If most images look alike, resemblance says nothing.
    distinctiveRelatives = sample.hasLookalikes ? [] : Self.distinctive(relatives, sample.grouping)
    compared = sample.grouping == .auto ? Set(sample.names) : []
  }

  private static func distinctive(_ relatives: [Relative], _ grouping: Grouping) -> [Relative] {
    switch grouping {
    case .none: return []
    case .auto: return relatives
    case .folder:
      // Across folders, an image that many of them have, such as a blank page, links nothing.
      let similarMax = max(4, relatives.count / 10)
      return relatives.filter { one in
        relatives.count { one.thumbnail.resembles($0.thumbnail) } <= similarMax
      }
    }
  }

  /// The reason to exclude an image for its group, which is known without reading the image.
  package func exclusion(byGroupOf name: String) -> ImageExclusion? {
    guard let evaluated = evaluatedByGroup[sample.group(of: name)] else { return nil }
    return sample.grouping == .folder ? .validationFolder : .nearDuplicate(of: evaluated)
  }

  /// The reason to exclude an image of another group for what it looks like.
  package func exclusion(of name: String, byLook thumbnail: Thumbnail) -> ImageExclusion? {
    if let equal = evaluatedByChecksum[thumbnail.checksum] { return .nearDuplicate(of: equal) }
    if compared.contains(name) { return nil }
    let similar = distinctiveRelatives.indices.first {
      thumbnail.resembles(distinctiveRelatives[$0].thumbnail)
    }
    return similar.map { .nearDuplicate(of: distinctiveRelatives[$0].evaluated) }
  }
}
