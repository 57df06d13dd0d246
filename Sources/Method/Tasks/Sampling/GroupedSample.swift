import ComdDomain

/// The images that are compared with each other to find their groups.
struct GroupedSample {
  /// Images with distinct contents, in random order.
  let names: [String]
  let grouping: Grouping
  private let groups: ImageGroups
  private let membersByGroup: [String: [String]]

  /// The most images that are compared with each other. That takes a second or two.
  private static let sizeMax = 5_000
  /// Candidates fill a small sample up to this size, to show the folder's groups and appearance.
  private static let candidatesMax = 200

  /// Reads and groups the images that the run is going to use. If groups will take many of them out
  /// of training, it reads twice as many, to replace those.
  static func draw(for request: SplitRequest, from order: [String], _ images: ImageCache) throws
    -> GroupedSample
  {
    let candidates = min(request.candidateCount ?? 0, candidatesMax)
    let size = max(min(request.sampleSize, sizeMax), request.targetValidationSize, candidates)
    let rest = try images.load(readable: size, from: order)
    let sample = GroupedSample(size, from: order, request.grouping, images)
    guard request.grouping == .auto, !sample.isMostlyIndependent else { return sample }

    _ = try images.load(readable: size, from: rest)
    return GroupedSample(2 * size, from: order, request.grouping, images)
  }

  /// Groups the images that have been read, but no more than `size` or `sizeMax`, if that is
  /// larger.
  private init(_ size: Int, from order: [String], _ grouping: Grouping, _ images: ImageCache) {
    var seen = Set<Digest>()
    let distinct = order.filter { name in
      guard let digest = images[name]?.digest else { return false }
      return seen.insert(digest).inserted
    }
    let names = Array(distinct.prefix(max(size, Self.sizeMax)))
    let thumbnails = names.compactMap { name in images[name].map { (name, $0.thumbnail) } }
    let groups = ImageGroups(thumbnails, grouping)

    self.names = names
    self.grouping = grouping
    self.groups = groups
    membersByGroup = Dictionary(grouping: names, by: groups.group)
  }

  var groupCount: Int { membersByGroup.count }
  var hasLookalikes: Bool { !groups.lookalikes.isEmpty }

  /// Whether there are at least 9 groups for every 10 images.
  private var isMostlyIndependent: Bool { 10 * groupCount >= 9 * names.count }

  /// The name of an image's group. An image outside the sample is placed by its name alone.
  func group(of name: String) -> String { groups.group(of: name) }

  /// The images of a group that are in the sample.
  func members(of group: String) -> [String] { membersByGroup[group, default: []] }

  /// See `ImageGroups.lookalikes`.
  func isLookalike(_ name: String) -> Bool { groups.lookalikes.contains(name) }

  /// The images of these groups, with one image of each group before a second of any.
  func interleavedMembers(of chosenGroups: Set<String>) -> [String] {
    var counts: [String: Int] = [:]
    var rounds: [[String]] = []
    for name in names {
      let group = group(of: name)
      guard chosenGroups.contains(group) else { continue }
      let round = counts[group, default: 0]
      counts[group] = round + 1
      if round == rounds.count { rounds.append([]) }
      rounds[round].append(name)
    }
    return Array(rounds.joined())
  }
}
