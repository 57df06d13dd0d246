/// Which images are not independent: they stay on one side of the split, and count as one.
public enum Grouping: String, CaseIterable, Codable, Sendable {
  /// Near-duplicates, also mirrored or rotated ones, and the frames of a video.
  case auto
  /// The images of a folder.
  case folder
  /// Only images with equal pixels.
  case none
}

/// The groups in a sample of images. A group is named by its folder, or by one of its images.
package struct ImageGroups {
  /// The images of a group that has most of the sample. Forms look that alike, but so do the frames
  /// of a fixed camera. They are grouped by equal pixels only, as nothing else could be split off.
  private(set) var lookalikes: Set<String> = []
  private var grouping: Grouping
  private var groups: [String: String] = [:]
  /// The groups that are whole sequences of numbered files, by the names without their number.
  private var videos: [String: String] = [:]

  package init(_ images: [(name: String, thumbnail: Thumbnail)], _ grouping: Grouping) {
    self.grouping = grouping
    if grouping == .folder { return }
    var sets = DisjointSets(count: images.count)
    let thumbnails = images.map(\.thumbnail)
    let outlines = thumbnails.map(\.outline)
    for (index, thumbnail) in thumbnails.enumerated() {
      for earlier in 0..<index where outlines[index].resembles(outlines[earlier]) {
        let other = thumbnails[earlier]
        let isCopy = thumbnail.checksum == other.checksum
        if isCopy || (grouping == .auto && thumbnail.resembles(other)) { sets.join(index, earlier) }
      }
    }
    let firstFrames = grouping == .auto ? Self.joinSequences(of: images, in: &sets) : [:]
    let members = Dictionary(grouping: images.indices) { sets.root(of: $0) }.values
    if grouping == .auto, let most = members.first(where: { 2 * $0.count > images.count }) {
      self = ImageGroups(images, .none)
      lookalikes = Set(most.map { images[$0].name })
      return
    }
    for group in members {
      for index in group { groups[images[index].name] = images[group[0]].name }
    }
    videos = firstFrames.compactMapValues { groups[images[$0].name] }
  }

  /// Joins the images that have consecutive numbers in their names, and are similar or are frames
  /// of one video.
  ///
  /// - Returns: for each video that has become one group, the index of one of its frames, by the
  ///   stem of their names.
  private static func joinSequences(
    of images: [(name: String, thumbnail: Thumbnail)], in sets: inout DisjointSets
  ) -> [String: Int] {
    let frames = images.map { Self.frame($0.name) }
    let sequences = Dictionary(grouping: images.indices) { frames[$0].stem }
    var firstFrames: [String: Int] = [:]
    for (stem, members) in sequences where members.count > 1 {
      let sorted = members.sorted { (frames[$0].number, $0) < (frames[$1].number, $1) }
      let similarities = Self.similarities(sorted.map { images[$0].thumbnail })
      // A video that is a large part of the sample has to be split, but its shots stay together.
      let staysWhole = similarities.isVideo && 4 * members.count <= images.count
      let similarityMin: Float = similarities.isVideo ? 0.6 : 0.9
      for (place, similarity) in similarities.near.enumerated()
      where staysWhole || similarity > similarityMin {
        sets.join(sorted[place], sorted[place + 1])
      }
      // Roboflow gives the augmented copies of one source the same name, apart from a hash.
      for (image, next) in zip(sorted, sorted.dropFirst())
      where frames[image] == frames[next] && images[image].name.contains(".rf.") {
        sets.join(image, next)
      }
      if staysWhole { firstFrames[stem] = members[0] }
    }
    return firstFrames
  }

  /// The name of an image's group. An image outside the sample is placed by its name alone.
  package func group(of name: String) -> String {
    if grouping == .folder { return folder(ofImage: name) }
    return groups[name] ?? videos[Self.frame(name).stem] ?? name
  }

  /// The similarity of each image to the next, and whether they are frames of a video: most are
  /// like the next one, and less like one further on. Photographs of one class are not.
  private static func similarities(_ sequence: [Thumbnail]) -> (near: [Float], isVideo: Bool) {
    let near = zip(sequence, sequence.dropFirst()).map { $0.edgeSimilarity(to: $1) }
    let fading = near.indices.count { place in
      let far = sequence[(place + sequence.count / 2) % sequence.count]
      return near[place] > 0.6 && near[place] > sequence[place].edgeSimilarity(to: far)
    }
    return (near, near.count >= 5 && 4 * fading >= 3 * near.count)
  }

  /// `clip3_0017_rgb.png` is frame 17 of `clip3_#_rgb`. Roboflow appends `.rf.` and a hash.
  private static func frame(_ name: String) -> (stem: String, number: Int) {
    let end = name.firstRange(of: ".rf.")?.lowerBound ?? name.lastIndex(of: ".") ?? name.endIndex
    let suffix = name[..<end].reversed().prefix { !$0.isNumber && $0 != "/" }.reversed()
    let base = name[..<end].dropLast(suffix.count)
    let digits = base.reversed().prefix(while: \.isNumber).count
    return (base.dropLast(digits) + "#" + String(suffix), Int(base.suffix(digits)) ?? 0)
  }
}

/// A union-find structure over the indices of images, with path splitting.
private struct DisjointSets {
  private var parents: [Int]

  init(count: Int) { parents = Array(0..<count) }

  mutating func root(of start: Int) -> Int {
    var index = start
    while parents[index] != index {
      let parent = parents[index]
      parents[index] = parents[parent]
      index = parent
    }
    return index
  }

  mutating func join(_ a: Int, _ b: Int) {
    let later = root(of: max(a, b))
    let earlier = root(of: min(a, b))
    parents[later] = earlier
  }
}

/// The folder of an image, as `Grouping.folder` understands it.
public func folder(ofImage name: String) -> String {
  String(name[..<(name.lastIndex(of: "/") ?? name.startIndex)])
}

/// Names each image's group of near-duplicates or frames, by the rule of `Grouping.auto`. The time
/// is quadratic in the number of images.
public func groupsOfLookalikes(_ images: [(name: String, thumbnail: Thumbnail)]) -> [String] {
  let groups = ImageGroups(images, .auto)
  let largest = groups.lookalikes.min()
  return images.map { image in
    groups.lookalikes.contains(image.name) ? largest ?? image.name : groups.group(of: image.name)
  }
}

extension Grouping {
  /// The candidates that are new: the first of each group that has none of the known images.
  ///
  /// - Parameter known: an image without a thumbnail is grouped by its name alone.
  public func newImages(
    among candidates: [(name: String, thumbnail: Thumbnail)],
    beside known: [(name: String, thumbnail: Thumbnail?)]
  ) -> [String] {
    let readable = known.compactMap { image in image.thumbnail.map { (image.name, $0) } }
    // As in the split, a near-duplicate is not new because it is in another folder.
    let rules: [Grouping] = self == .folder ? [.folder, .auto] : [self]
    var new = candidates
    for rule in rules {
      let groups = ImageGroups(readable + new, rule)
      var taken = Set(known.map { groups.group(of: $0.name) })
      new = new.filter { taken.insert(groups.group(of: $0.name)).inserted }
      // Unless the user has said how they are related, nothing shows that these are new.
      if self == .auto { new.removeAll { groups.lookalikes.contains($0.name) } }
    }
    return new.map(\.name)
  }
}
