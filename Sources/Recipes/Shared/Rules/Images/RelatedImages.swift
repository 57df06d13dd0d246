public import ComdMessages

/// The groups of `Grouping.auto` among images that are known by their digests, as those of
/// instructions are. A run without a task keeps its validation images apart with them.
public struct RelatedImages: Sendable {
  /// Returns those of the images that are readable.
  public typealias Read = ([Digest]) -> [Digest: NamedThumbnail]

  /// Images outside the sample are read in batches of this size, and not kept.
  private static let batchSize = 1_000

  private let sample: GroupedSample
  private let thumbnails: [Digest: NamedThumbnail]
  private let digests: [String: Digest]

  /// Compares the first images with each other, up to `GroupedSample.sizeMax`. Only those can
  /// become validation images.
  ///
  /// - Parameter earlier: its images are not read again.
  public init(_ images: [Digest], reusing earlier: RelatedImages? = nil, read: Read) {
    var seen: Set<Digest> = []
    let compared = images.filter { seen.insert($0).inserted }.prefix(GroupedSample.sizeMax)
    let known = (earlier?.thumbnails ?? [:]).filter { [compared = Set(compared)] in
      compared.contains($0.key)
    }
    let thumbnails = known.merging(read(compared.filter { known[$0] == nil })) { old, _ in old }
    self.thumbnails = thumbnails
    digests = Dictionary(thumbnails.map { ($0.value.name, $0.key) }, uniquingKeysWith: min)
    sample = GroupedSample(compared.compactMap { thumbnails[$0] }, .auto)
  }

  /// The image that stands for this one's group; nil if it was not compared.
  public func group(of image: Digest) -> Digest? {
    thumbnails[image].flatMap { digests[sample.group(of: $0.name)] }
  }

  /// See `ImageGroups.lookalikes`.
  public func isLookalike(_ image: Digest) -> Bool {
    thumbnails[image].map { sample.isLookalike($0.name) } ?? false
  }

  /// Chooses up to `count` validation images as a task does, from the first groups that have none
  /// of the `excluded` images.
  public func validationImages(_ count: Int, excluding excluded: Set<Digest>) -> [Digest] {
    let groups = sample.validationGroups(forImages: count) { members in
      excluded.isDisjoint(with: members.compactMap { digests[$0] })
    }
    return sample.interleavedMembers(of: groups).prefix(count).compactMap { digests[$0] }
  }

  /// Those of `images` that must not be trained on, because they are related to a validation image.
  public func leaks(of validation: Set<Digest>, among images: [Digest], read: Read) -> Set<Digest> {
    let names = validation.compactMap { thumbnails[$0]?.name }
    if names.isEmpty { return [] }
    let filter = LeakFilter(evaluated: names, sample) { name in
      digests[name].flatMap { thumbnails[$0]?.thumbnail }
    }
    func isLeak(_ image: NamedThumbnail) -> Bool {
      filter.exclusion(byGroupOf: image.name) != nil
        || filter.exclusion(of: image.name, byLook: image.thumbnail) != nil
    }
    let distinct = Set(images)
    var leaks = distinct.filter { thumbnails[$0].map(isLeak) ?? false }
    let unread = distinct.filter { thumbnails[$0] == nil }.sorted()
    for start in stride(from: 0, to: unread.count, by: Self.batchSize) {
      let batch = read(Array(unread[start...].prefix(Self.batchSize)))
      leaks.formUnion(batch.filter { isLeak($0.value) }.keys)
    }
    return leaks
  }
}
