public import Distillation
public import Domain

/// Draws a `TaskSplit`. It reads only the images that it may use, however large the folder is.
///
/// Images are taken in a `RandomOrder`.
public struct TaskSampler {
  /// What is known about a readable image.
  public typealias Content = (digest: Digest, thumbnail: Thumbnail)

  /// Why an image that was read is not used.
  public enum Exclusion: Hashable, Sendable {
    /// It has the same bytes as this image.
    case copy(of: String)
    /// It is in one group with this validation image.
    case nearDuplicate(of: String)
    /// It is in a folder of the validation set.
    case validationFolder
  }

  /// By the name of the image.
  public var labels: [String: TaskSplit.Label] = [:]
  /// The split of an earlier run. Its validation set is kept, unless images of it are `lost`.
  public var previous: TaskSplit?
  /// False draws a new validation set, and takes only the answers of `previous`.
  public var mayKeepValidation = true
  /// The images that a preview has paid for. Those that are not validated on are trained on first.
  public var previewed: Set<String> = []
  /// Nil chooses it from the number of images, or keeps the previous one.
  public var validationSize: Int?
  public var grouping = Grouping.auto
  /// The images that the student was trained on before this run.
  public var trainedBefore: Set<Digest> = []
  /// With several iterations, images that the limit does not cover become candidates.
  public var method = Method(iterations: 1)
  /// If set, all requests are for the first iteration, and this many other images are candidates.
  /// Reused answers about training images then count toward `requestsMax`.
  public var candidateCount: Int?
  /// The images that encoder distillation wants, with or without an answer.
  public var distilledCount = 0

  /// The images that were read but are not used, in the order in which they were met.
  public private(set) var excluded: [(name: String, reason: Exclusion)] = []
  /// The validation images that look like most others: see `ImageGroups.lookalikes`.
  public private(set) var lookalikes = 0
  /// The images that the earlier run was evaluated on, and that have been deleted or changed. They
  /// may be those that its student got wrong, so the others are no longer a random sample.
  public private(set) var lost: [String] = []
  /// The images whose human label is ignored, because a copy of them has another one.
  public private(set) var conflicts: [(name: String, copy: String)] = []

  private let names: [String]
  private let requestsMax: Int
  private let seed: UInt64
  private let read: ([String]) throws -> [Content?]
  private var contents: [String: Content?] = [:]
  private var labelOf: [Digest: TaskSplit.Label] = [:]
  /// The name under which each image is used.
  private var taken: [Digest: String] = [:]
  private var decided: Set<String> = []
  /// The images that are compared with each other, in random order, and their groups.
  private var sample: [String] = []
  private var groups = ImageGroups([], .none)
  /// That takes a second or two.
  private static let sampleMax = 5_000

  /// Of the images that were compared.
  public var appearance: Appearance? { Appearance(sample.compactMap { content($0)?.thumbnail }) }

  /// - Parameters:
  ///   - names: of all images in the folder.
  ///   - requestsMax: how many images the teacher may be asked about.
  ///   - read: the content of each of these images; nil for an unreadable one.
  public init(
    names: [String], requestsMax: Int, seed: UInt64,
    read: @escaping ([String]) throws -> [Content?]
  ) {
    (self.names, self.requestsMax, self.seed, self.read) = (names, requestsMax, seed, read)
  }

  /// A quarter of a small sample; 200 for 800 to 2,000 images; then a tenth, up to 1,000.
  public static func defaultValidationSize(of images: Int) -> Int {
    min(images / 4, max(200, min(images / 10, 1_000)))
  }

  /// - Parameter isAnswered: whether the previous run has the teacher's answer about an image.
  public mutating func split(isAnswered: (Digest) throws -> Bool) throws -> TaskSplit {
    let random = RandomOrder(of: names, seed: seed)
    var order = random.sorted(names)
    let labeled = random.sorted(Array(labels.keys))
    try load(labeled)
    assignLabels()
    let previous = try previous.map { try located($0, among: order) }
    let found = Set((previous?.evaluation ?? []).compactMap { content($0.name)?.digest })
    lost = (self.previous?.evaluation ?? []).filter { !found.contains($0.digest) }.map(\.name)
    // The names are the same as before if images were only overwritten, but the order must not be.
    if !lost.isEmpty { order = RandomOrder(of: names + lost, seed: ~seed).sorted(names) }
    // A split that has a folder on both sides cannot be kept if folders are now to stay together.
    let isRegrouped = grouping == .folder && previous?.mixesFolders == true
    // Further validation images would come from those that selection has left.
    let isEnlarged = validationSize ?? 0 > previous?.validation.count ?? 0
    let wouldBeBiased = isEnlarged && previous?.hasSelectedImages == true
    let isKept = mayKeepValidation && lost.isEmpty && !isRegrouped && !wouldBeBiased
    let kept = isKept ? previous : nil
    var split = TaskSplit()
    split.images = names.count
    split.imagesAtDraw = kept.map { $0.imagesAtDraw ?? $0.images }
    split.hasSelectedImages = previous?.hasSelectedImages
    trainedBefore.formUnion(kept?.training.map(\.digest) ?? [])
    let size =
      validationSize ?? self.previous?.validation.count
      ?? Self.defaultValidationSize(of: min(names.count, requestsMax))
    split.validation = try take(.max, from: kept?.validation.map(\.name) ?? [])
    split.labeled = try take(.max, from: kept?.labeled.map(\.name) ?? [])
    try findGroups(order, with: split.evaluation.map(\.name), validationSize: size)
    let members = Dictionary(grouping: sample, by: groups.group)
    let held = validationGroups(members, after: split.evaluation, size: size)
    if kept == nil || validationSize != nil {
      // One image of each group before a second of any.
      var counts: [String: Int] = [:]
      let ranked = sample.enumerated().compactMap { place, name -> (Int, Int, String)? in
        let group = groups.group(of: name)
        counts[group, default: 0] += 1
        return held.contains(group) ? (counts[group, default: 0], place, name) : nil
      }
      split.validation += try take(
        size - split.validation.count, from: ranked.sorted(by: <).map(\.2))
    }
    let human = labeled.filter { labels[$0]?.isHuman == true }
    let measured = split.evaluation.count { $0.label?.isHuman == true }
    let wanted = min(
      min(size, human.count / 2) - measured, requestsMax / 2 - split.evaluation.count)
    let separable = human.map { ($0, groups.group(of: $0)) }.filter {
      held.contains($1) || grouping != .folder && members[$1, default: []].count <= 2
    }
    split.labeled += try take(wanted, from: separable.map(\.0)) { [trainedBefore] in
      !trainedBefore.contains($0.digest)
    }
    numberGroups(in: &split)
    split.requests = try split.evaluation.count { try !isAnswered($0.digest) }
    try addTraining(
      to: &split, free: labeled + (previous.map { $0.training + $0.evaluation } ?? []).map(\.name),
      others: order.filter(previewed.contains) + order.filter { !previewed.contains($0) },
      isAnswered: isAnswered)
    split.unused += names.count {
      !decided.contains($0) && (contents[$0].map { $0 != nil } ?? true)
    }
    return split
  }

  /// A label belongs to the content, so that it also applies to a copy under another name.
  private mutating func assignLabels() {
    var sources: [Digest: String] = [:]
    for (name, label) in labels.sorted(by: { $0.key < $1.key }) {
      guard let digest = content(name)?.digest else { continue }
      if let source = sources[digest], labelOf[digest]?.isHuman == true {
        if label.isHuman, label != labelOf[digest] { conflicts.append((name, source)) }
      } else {
        (labelOf[digest], sources[digest]) = (label, name)
      }
    }
  }

  /// An earlier split under the present names of its images, without those that are gone.
  ///
  /// An image that was moved or renamed is recognized by its digest: among the files of the same
  /// name, and among as many others as the run may read anyway.
  private mutating func located(_ split: TaskSplit, among order: [String]) throws -> TaskSplit {
    let (present, items) = (Set(names), split.evaluation + split.training)
    func isPresent(_ name: String) -> Bool { name.hasPrefix("/") || present.contains(name) }
    try load(items.map(\.name).filter(isPresent))
    let known = Set(items.filter { content($0.name)?.digest == $0.digest }.map(\.name))
    let missing = Set(items.map(\.name).filter { !known.contains($0) }.map(fileName))
    if missing.isEmpty { return split }
    let new = order.filter { !known.contains($0) }
    let count = requestsMax + items.count
    let candidates = new.filter { missing.contains(fileName($0)) }.prefix(count) + new.prefix(count)
    try load(Array(candidates))
    let nameOf = Dictionary(candidates.compactMap { name in content(name).map { ($0.0, name) } }) {
      first, _ in first
    }
    let digests = Set(items.map(\.digest))
    var located = split
    for side in [\TaskSplit.validation, \.labeled, \.training] {
      located[keyPath: side] = split[keyPath: side].compactMap { item in
        if known.contains(item.name) { return item }
        if let name = nameOf[item.digest] { return TaskSplit.Item(name: name, digest: item.digest) }
        // An edited image stays on its side, but not another image that has taken its name.
        return content(item.name).map { digests.contains($0.digest) } == false ? item : nil
      }
    }
    return located
  }

  /// - Parameter free: images that probably cost no request.
  private mutating func addTraining(
    to split: inout TaskSplit, free: [String], others: [String],
    isAnswered: (Digest) throws -> Bool
  ) throws {
    let held = Dictionary(split.evaluation.map { (groups.group(of: $0.name), $0.name) }) { a, _ in a
    }
    let guarded = (split.evaluation.map(\.name) + sample).compactMap { name in
      held[groups.group(of: name)].flatMap { twin in content(name).map { (twin, $0.thumbnail) } }
    }
    // Across folders, an image that many of them have, such as a blank page, links nothing.
    let distinct =
      grouping == .none || !groups.lookalikes.isEmpty
      ? []
      : guarded.filter { one in
        grouping == .auto || guarded.count { one.1.resembles($0.1) } <= max(4, guarded.count / 10)
      }
    let compared = grouping == .auto ? Set(sample) : []
    var left = requestsMax - split.requests
    var shares = RequestShares(left, given: .max, method: method)
    if let candidateCount { (shares.first, shares.candidates) = (max(0, left), candidateCount) }
    let answerable = shares.first + shares.candidates
    let wanted = max(answerable, distilledCount)
    var paid: [TaskSplit.Item] = []
    for (candidates, isFree) in [(free, true), (others, false)] {
      var rest = candidates.filter { name in
        guard let twin = held[groups.group(of: name)] else { return true }
        // A copy is named as such, once it has been read.
        if content(name).map({ taken[$0.digest] != nil }) == true { return true }
        if decided.insert(name).inserted {
          excluded.append(
            (name, grouping == .folder ? .validationFolder : .nearDuplicate(of: twin)))
        }
        return false
      }[...]
      while !rest.isEmpty, isFree || paid.count < wanted {
        let batch = Array(rest.prefix(isFree ? .max : wanted - paid.count))
        rest = rest.dropFirst(batch.count)
        try load(batch)
        for name in batch where !decided.contains(name) {
          guard let (digest, thumbnail) = content(name) else { continue }
          let twin =
            guarded.first { $0.1.checksum == thumbnail.checksum }
            ?? (compared.contains(name) ? nil : distinct.first { thumbnail.resembles($0.1) })
          if taken[digest] == nil, let twin {
            decided.insert(name)
            excluded.append((name, .nearDuplicate(of: twin.0)))
            continue
          }
          let isPaid = try labelOf[digest] == nil && !isAnswered(digest)
          guard !isPaid || paid.count < wanted, let item = use(name, digest) else { continue }
          if isPaid { paid.append(item) }
          split.training.append(item)
        }
      }
    }
    if paid.count > answerable {
      let rest = Array(paid[answerable...])
      split.training.removeAll(where: Set(rest).contains)
      (split.unanswered, split.unused) = (rest, rest.count)
      paid.removeLast(rest.count)
    }
    if candidateCount != nil {
      left -= try split.training.count { try isAnswered($0.digest) }
      shares.first = max(0, left)
    }
    split.requests += min(paid.count, max(0, left))
    guard paid.count > max(0, left) else { return }
    let later = Array(paid[shares.first...])
    split.training.removeAll(where: Set(later).contains)
    (split.candidates, split.perIteration) = (later, shares.perIteration)
    split.unused += later.count
  }

  /// Reads the images that the run is going to use. If groups will take many of them out of
  /// training, it also reads those that replace them.
  private mutating func findGroups(_ order: [String], with evaluated: [String], validationSize: Int)
    throws
  {
    var wanted = max(min(requestsMax, Self.sampleMax), validationSize)
    var rest = order[...]
    for _ in 0..<2 {
      while case let missing = wanted
        - order.prefix(rest.startIndex).count(where: { content($0) != nil }),
        missing > 0, !rest.isEmpty
      {
        try load(Array(rest.prefix(missing)))
        rest = rest.dropFirst(missing)
      }
      var seen = Set<Digest>()
      let all = (evaluated + order).filter {
        content($0).map { seen.insert($0.0).inserted } ?? false
      }
      sample = Array(all.prefix(max(wanted, Self.sampleMax)))
      groups = ImageGroups(
        sample.compactMap { name in content(name).map { (name, $0.1) } }, grouping)
      if grouping != .auto || 10 * Set(sample.map(groups.group)).count >= 9 * sample.count {
        return
      }
      wanted *= 2
    }
  }

  /// The groups of the earlier validation images, and random ones: one for each image if there are
  /// enough, and otherwise a quarter of them. Half of the sample stays for training.
  private func validationGroups(
    _ members: [String: [String]], after kept: [TaskSplit.Item], size: Int
  ) -> Set<String> {
    var held = Set(kept.map { groups.group(of: $0.name) })
    if !kept.isEmpty, validationSize == nil { return held }
    var images = held.reduce(0) { $0 + members[$1, default: []].count }
    for group in sample.map(groups.group) where !held.contains(group) {
      if images >= size, held.count >= min(size, members.count / 4) { break }
      let own = members[group, default: []]
      guard images + own.count <= max(size, sample.count / 2), own.count < sample.count,
        !own.contains(where: { content($0).map { trainedBefore.contains($0.digest) } == true })
      else { continue }
      held.insert(group)
      images += own.count
    }
    return held
  }

  private mutating func numberGroups(in split: inout TaskSplit) {
    let names = split.evaluation.map { groups.group(of: $0.name) }
    let places = Dictionary(grouping: names.indices) { names[$0] }
    for side in [\TaskSplit.validation, \.labeled] {
      for (index, item) in split[keyPath: side].enumerated() {
        let shared = places[groups.group(of: item.name), default: []]
        split[keyPath: side][index].group = shared.count > 1 ? shared[0] : nil
      }
    }
    lookalikes = split.evaluation.count { groups.lookalikes.contains($0.name) }
  }

  /// The first `count` readable images that are not used yet.
  private mutating func take(
    _ count: Int, from names: [String], where isAllowed: (Content) -> Bool = { _ in true }
  ) throws -> [TaskSplit.Item] {
    var (items, rest) = ([TaskSplit.Item](), names[...])
    while items.count < count, !rest.isEmpty {
      let batch = Array(rest.prefix(count - items.count))
      rest = rest.dropFirst(batch.count)
      try load(batch)
      for name in batch where !decided.contains(name) {
        guard let content = content(name), isAllowed(content) else { continue }
        if let item = use(name, content.digest) { items.append(item) }
      }
    }
    return items
  }

  /// Nil for a copy of an image that is used already.
  private mutating func use(_ name: String, _ digest: Digest) -> TaskSplit.Item? {
    decided.insert(name)
    if let original = taken[digest] {
      excluded.append((name, .copy(of: original)))
      return nil
    }
    taken[digest] = name
    return TaskSplit.Item(name: name, digest: digest, label: labelOf[digest])
  }

  private mutating func load(_ names: [String]) throws {
    let new = Set(names.filter { contents[$0] == nil }).sorted()
    for (name, content) in zip(new, try read(new)) { contents[name] = .some(content) }
  }

  private func content(_ name: String) -> Content? { contents[name] ?? nil }
}

extension TaskSampler {
  /// From this `Thumbnail.edgeSimilarity` on, two images probably show the same scene.
  private static let neighborSimilarity: Float = 0.8
  /// That takes a second or two for the largest default validation set.
  private static let neighborsMax = 2_000

  /// The images with a human label that a split neither trains nor evaluates on, because they are
  /// related to its validation images.
  ///
  /// - Parameter split: as `split(isAnswered:)` has returned it.
  public func unusedLabels(beside split: TaskSplit) -> [TaskSplit.Item] {
    var used = Set((split.evaluation + split.training).map(\.digest))
    return labels.keys.sorted().compactMap { name in
      guard let digest = content(name)?.digest, let label = labelOf[digest], label.isHuman,
        used.insert(digest).inserted
      else { return nil }
      return TaskSplit.Item(name: name, digest: digest, label: label)
    }
  }

  /// The validation images that look like a training image, although they are not in its group.
  ///
  /// - Parameter split: as `split(isAnswered:)` has returned it.
  public func neighbored(in split: TaskSplit) -> [Digest] {
    let training = split.training.prefix(Self.neighborsMax).compactMap {
      content($0.name)?.thumbnail
    }
    return split.validation.filter { item in
      guard let own = content(item.name)?.thumbnail else { return false }
      return training.contains { own.edgeSimilarity(to: $0) >= Self.neighborSimilarity }
    }.map(\.digest)
  }
}

private func fileName(_ name: String) -> Substring { name.split(separator: "/").last ?? "" }
