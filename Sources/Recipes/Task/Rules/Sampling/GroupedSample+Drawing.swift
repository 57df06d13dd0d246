import ComdMessages
import ComdSharedRules

extension GroupedSample {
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
    self.init(names.compactMap { name in images[name].map { (name, $0.thumbnail) } }, grouping)
  }

  /// Whether there are at least 9 groups for every 10 images.
  private var isMostlyIndependent: Bool { 10 * groupCount >= 9 * names.count }
}
