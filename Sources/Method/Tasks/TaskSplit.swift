public import Distillation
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
  /// The images of the folder, and how many of them are unused, including the candidates.
  public var images = 0
  public var unused = 0
  /// The requests that the teacher gets for these images.
  public var requests = 0

  /// All images that are not trained on.
  public var evaluation: [Item] { validation + labeled }

  /// The split after these candidates have been selected for training.
  public func including(_ selected: Set<Digest>) -> TaskSplit {
    var split = self
    split.training += candidates?.filter { selected.contains($0.digest) } ?? []
    split.candidates?.removeAll { selected.contains($0.digest) }
    split.unused -= split.training.count - training.count
    return split
  }

  /// Whether every image has a label, and no label is on both sides.
  public var separatesLabels: Bool {
    let sides = [validation, training].map { Set($0.map(\.label?.text)) }
    return sides.allSatisfy { !$0.isEmpty && !$0.contains(nil) }
      && sides[0].isDisjoint(with: sides[1])
  }

  fileprivate var mixesFolders: Bool {
    !Set(evaluation.map { folder($0.name) }).isDisjoint(with: training.map { folder($0.name) })
  }
}

/// Draws a `TaskSplit`. It reads only the images that it may use, however large the folder is.
///
/// Images are taken in the order of a seeded hash of their names, so adding some to the folder does
/// not reshuffle the others.
public struct TaskSampler {
  /// What is known about a readable image.
  public typealias Content = (digest: Digest, thumbnail: Thumbnail)

  /// Why an image that was read is not used.
  public enum Exclusion: Hashable, Sendable {
    /// It has the same bytes as this image.
    case copy(of: String)
    /// It looks the same as this validation image.
    case nearDuplicate(of: String)
    /// It is in a folder of the validation set.
    case validationFolder
  }

  /// By the name of the image.
  public var labels: [String: TaskSplit.Label] = [:]
  /// The split of an earlier run: its validation images stay out of training.
  public var previous: TaskSplit?
  /// Nil chooses it from the number of images, or keeps the previous one.
  public var validationSize: Int?
  /// Whether the images of one folder stay on the same side of the split.
  public var groupsByFolder = false
  /// With several iterations, images that the limit does not cover become candidates.
  public var method = Method(iterations: 1)

  /// The images that were read but are not used, in the order in which they were met.
  public private(set) var excluded: [(name: String, reason: Exclusion)] = []
  /// The validation images that look like so many others, as forms do, that only copies of their
  /// pixels count as duplicates.
  public private(set) var lookalikes = 0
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
    let (order, labeled) = (shuffled(names), shuffled(labels.keys.sorted()))
    try load(labeled)
    assignLabels()
    let previous = try previous.map { try located($0, among: order) }
    // A split that has a folder on both sides cannot be kept if folders are now to stay together.
    let kept = previous.flatMap { groupsByFolder && $0.mixesFolders ? nil : $0 }
    var split = TaskSplit()
    split.images = names.count
    let trainedBefore = Set(kept?.training.map(\.digest) ?? [])
    let size =
      validationSize ?? self.previous?.validation.count
      ?? Self.defaultValidationSize(of: min(names.count, requestsMax))
    split.validation = try take(.max, from: kept?.validation.map(\.name) ?? [])
    split.labeled = try take(.max, from: kept?.labeled.map(\.name) ?? [])
    // Nor is an earlier validation image trained on that was not found under its new name.
    for item in kept == nil ? [] : self.previous?.evaluation ?? [] where taken[item.digest] == nil {
      taken[item.digest] = item.name
    }
    let folders = groupsByFolder ? validationFolders(split.evaluation, size: size) : []
    func mayValidate(_ name: String) -> Bool { !groupsByFolder || folders.contains(folder(name)) }
    if kept == nil || validationSize != nil {
      split.validation += try take(size - split.validation.count, from: order.filter(mayValidate)) {
        !trainedBefore.contains($0.digest)
      }
    }
    let human = labeled.filter { labels[$0]?.isHuman == true }
    let measured = split.evaluation.count { $0.label?.isHuman == true }
    let wanted = min(
      min(size, human.count / 2) - measured, requestsMax / 2 - split.evaluation.count)
    split.labeled += try take(wanted, from: human.filter(mayValidate)) {
      !trainedBefore.contains($0.digest)
    }
    split.requests = try split.evaluation.count { try !isAnswered($0.digest) }
    try addTraining(
      to: &split, free: labeled + (previous.map { $0.training + $0.evaluation } ?? []).map(\.name),
      others: order,
      outside: folders, isAnswered: isAnswered)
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
    to split: inout TaskSplit, free: [String], others: [String], outside folders: Set<String>,
    isAnswered: (Digest) throws -> Bool
  ) throws {
    let held = split.evaluation.compactMap { item in content(item.name).map { (item.name, $0.1) } }
    let distinct = held.filter { _, thumbnail in
      held.count { thumbnail.resembles($0.1) } <= max(4, held.count / 10)
    }
    lookalikes = held.count - distinct.count
    let left = requestsMax - split.requests
    let shares = RequestShares(left, given: .max, method: method)
    let wanted = shares.first + shares.candidates
    var paid: [TaskSplit.Item] = []
    for (candidates, isFree) in [(free, true), (others, false)] {
      var rest = candidates.filter { name in
        guard folders.contains(folder(name)) else { return true }
        if decided.insert(name).inserted { excluded.append((name, .validationFolder)) }
        return false
      }[...]
      while !rest.isEmpty, isFree || paid.count < wanted {
        let batch = Array(rest.prefix(isFree ? .max : wanted - paid.count))
        rest = rest.dropFirst(batch.count)
        try load(batch)
        for name in batch where !decided.contains(name) {
          guard let (digest, thumbnail) = content(name) else { continue }
          let twin =
            held.first { $0.1.checksum == thumbnail.checksum }
            ?? distinct.first { thumbnail.resembles($0.1) }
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
    split.requests += min(paid.count, max(0, left))
    guard paid.count > max(0, left) else { return }
    let later = Array(paid[shares.first...])
    split.training.removeAll(where: Set(later).contains)
    (split.candidates, split.perIteration, split.unused) = (later, shares.perIteration, later.count)
  }

  /// The folders of the earlier validation images, or else random ones that have at least
  /// `size` images. A quarter of the folders is used, so that no single source decides the result;
  /// one always stays for training.
  private func validationFolders(_ held: [TaskSplit.Item], size: Int) -> Set<String> {
    if !held.isEmpty { return Set(held.map { folder($0.name) }) }
    let counts = names.reduce(into: [String: Int]()) { $0[folder($1), default: 0] += 1 }
    var (chosen, images) = (Set<String>(), 0)
    for name in shuffled(counts.keys.sorted()).dropLast()
    where (images < size || chosen.count < counts.count / 4)
      && 2 * (images + counts[name, default: 0]) <= names.count
    {
      chosen.insert(name)
      images += counts[name, default: 0]
    }
    return chosen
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

  private func shuffled(_ names: [String]) -> [String] {
    names.map { name in
      let key = name.utf8.reduce(seed) { state, byte in
        var random = SeededRandom(seed: state ^ UInt64(byte))
        return random.next()
      }
      return (key, name)
    }.sorted(by: <).map(\.1)
  }
}

private func fileName(_ name: String) -> Substring { name.split(separator: "/").last ?? "" }

private func folder(_ name: String) -> String {
  String(name[..<(name.lastIndex(of: "/") ?? name.startIndex)])
}
