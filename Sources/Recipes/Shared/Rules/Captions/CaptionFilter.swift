import ComdMessages

/// Selects image-caption pairs for projector pretraining so that many noun phrases are covered and
/// none dominates.
///
/// Call `add` for every caption in order, then `select`. Memory is an `Int32` per phrase in a
/// caption and one entry for every distinct phrase, so millions of captions fit.
///
/// - Source: Li et al. 2023, section 3.2; Liu et al. 2023, appendix on CC3M.
public struct CaptionFilter: Sendable {
  /// An inverted index: the captions in which each phrase occurs, in order.
  private var holders: [String: [Int32]] = [:]
  /// Captions added so far.
  private var count = 0

  public init() {}

  /// Adds the noun phrases of the next caption; repeats count once.
  public mutating func add(phrases: [String]) {
    for phrase in Set(phrases) where !phrase.isEmpty {
      holders[phrase, default: []].append(Int32(count))
    }
    count += 1
  }

  /// Selects the pairs.
  ///
  /// A phrase's frequency is the number of captions that contain it. Phrases rarer than
  /// `frequencyMin` are ignored. The others are processed rarest first, with ties sorted by text:
  /// all captions with the phrase are selected, or a random `subsetMax` of them, sampled with a
  /// per-phrase generator. Each caption is selected at most once.
  ///
  /// - Parameters:
  ///   - seed: `Seeds.captionSubset`.
  ///   - limit: stop at this many pairs; nil for no limit.
  public func select(seed: UInt64, limit: Int? = nil) -> CaptionSelection {
    let frequencyMin = 3
    let subsetMax = 100
    let kept = holders.lazy.filter { $0.value.count >= frequencyMin }
      .sorted { ($0.value.count, $0.key) < ($1.value.count, $1.key) }.map(\.value)
    var isTaken = [Bool](repeating: false, count: count)
    var taken: [Int] = []
    for (rank, captions) in kept.enumerated() {
      if let limit, taken.count >= limit { break }
      var candidates = captions
      if candidates.count > subsetMax {
        var random = SeededRandom(seed: seed, "phrase", UInt64(rank))
        for place in 0..<subsetMax {
          candidates.swapAt(place, place + random.below(candidates.count - place))
        }
        candidates = candidates.prefix(subsetMax).sorted()
      }
      for caption in candidates.map(Int.init) where !isTaken[caption] {
        isTaken[caption] = true
        taken.append(caption)
      }
    }
    var isCovered = [Bool](repeating: false, count: count)
    for caption in kept.joined() { isCovered[Int(caption)] = true }
    return CaptionSelection(
      taken: limit.map { Array(taken.prefix($0)) } ?? taken, captions: count,
      captionsCovered: isCovered.count { $0 }, phrases: holders.count, phrasesKept: kept.count)
  }
}

/// The result of the caption filter.
public struct CaptionSelection: Hashable, Sendable {
  /// Indices of the selected pairs, in selection order: rarest phrase first.
  public var taken: [Int]
  /// Captions read.
  public var captions: Int
  /// Of these, captions with a phrase that is frequent enough to count.
  public var captionsCovered: Int
  /// Distinct phrases.
  public var phrases: Int
  /// Of these, phrases frequent enough to count.
  public var phrasesKept: Int

  /// Whether to use the selection rather than all captions. The filter is meant to remove
  /// repetition. If most captions share no phrase with others (the dataset is small, or the phrase
  /// extractor does not support its language), it would drop them needlessly.
  public var isUsable: Bool { 2 * captionsCovered >= captions }
}
