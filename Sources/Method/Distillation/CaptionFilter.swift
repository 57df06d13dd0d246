import Domain

/// Selects image-caption pairs for projector pretraining so that many noun phrases are covered and
/// none dominates.
///
/// Call `add` for every caption in order, then `select`. Memory is four bytes per phrase in a
/// caption and one copy of every distinct phrase, so millions of captions fit.
///
/// - Source: Li et al. 2024, section 3.2; Liu et al. 2023, appendix on CC3M.
public struct CaptionFilter: Sendable {
  private var numbers: [String: Int32] = [:]
  private var names: [String] = []
  /// All captions' phrase ids, flattened; caption `i` has `phrases[starts[i]..<starts[i + 1]]`.
  private var phrases: [Int32] = []
  private var starts = [0]

  public init() {}

  /// Captions added so far.
  public var count: Int { starts.count - 1 }

  /// Adds the noun phrases of the next caption; repeats count once.
  public mutating func add(phrases found: [String]) {
    let start = phrases.count
    for phrase in found where !phrase.isEmpty {
      let number: Int32
      if let known = numbers[phrase] {
        number = known
      } else {
        number = Int32(names.count)
        numbers[phrase] = number
        names.append(phrase)
      }
      if !phrases[start...].contains(number) { phrases.append(number) }
    }
    starts.append(phrases.count)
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
    let (frequencyMin, subsetMax) = (3, 100)
    let holders = holdersByPhrase()
    let kept = names.indices.filter { holders.of($0).count >= frequencyMin }
    let ordered = kept.sorted { a, b in
      let (m, n) = (holders.of(a).count, holders.of(b).count)
      return m == n ? names[a] < names[b] : m < n
    }
    var isTaken = [Bool](repeating: false, count: count)
    var taken: [Int] = []
    for (rank, phrase) in ordered.enumerated() {
      if let limit, taken.count >= limit { break }
      var candidates = Array(holders.of(phrase))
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
    for phrase in kept {
      for caption in holders.of(phrase) { isCovered[Int(caption)] = true }
    }
    return CaptionSelection(
      taken: limit.map { Array(taken.prefix($0)) } ?? taken, captions: count,
      captionsCovered: isCovered.count { $0 }, phrases: names.count, phrasesKept: kept.count)
  }

  /// An inverted index: phrase `p` occurs in `captions[starts[p]..<starts[p + 1]]`.
  private struct Holders {
    var starts: [Int]
    var captions: [Int32]
    func of(_ phrase: Int) -> ArraySlice<Int32> {
      captions[starts[phrase]..<starts[phrase + 1]]
    }
  }

  /// A counting sort of (phrase, caption) by phrase, captions in order.
  private func holdersByPhrase() -> Holders {
    var ends = [Int](repeating: 0, count: names.count + 1)
    for phrase in phrases { ends[Int(phrase) + 1] += 1 }
    for phrase in names.indices { ends[phrase + 1] += ends[phrase] }
    var next = ends
    var captions = [Int32](repeating: 0, count: phrases.count)
    for caption in 0..<count {
      for phrase in phrases[starts[caption]..<starts[caption + 1]] {
        captions[next[Int(phrase)]] = Int32(caption)
        next[Int(phrase)] += 1
      }
    }
    return Holders(starts: ends, captions: captions)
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
