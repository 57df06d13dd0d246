import ComdPlatform
import HeapModule

/// Byte-pair encoding: merges the neighbouring pair with the lowest rank until no merge applies.
///
/// - Source: Sennrich et al. 2016; the rules for unknown characters are those of `tokenizers`.
struct BytePairModel: Sendable {
  struct Options: Hashable, Sendable {
    var unknown: String?
    /// Neighbouring unknown characters become one unknown token.
    var fusesUnknown = false
    /// Unknown characters become tokens `<0x00>`…`<0xFF>` for their bytes, if all of these exist.
    var fallsBackToBytes = false
    /// A pre-token that is in the vocabulary is not split, regardless of the merges.
    var ignoresMerges = false
  }

  struct Pair: Hashable, Sendable {
    var left: Int32
    var right: Int32
  }

  /// Two tokens and the one that they become; its rank is its position in the list of merges.
  struct Merge {
    var pair: Pair
    var result: Int32
  }

  let options: Options
  let pairs: [Pair]
  private let merges: [Pair: (rank: Int32, result: Int32)]
  private let unknown: Int32?
  private let bytes: [Int32?]
  private let scalars: [UInt32: Int32]
  private let words: [TokenText: Int32]
  private let cache = WordCache()

  /// - Parameter forbidden: special tokens; their merges are dropped, so plain text never becomes
  ///   one.
  init(_ vocabulary: Vocabulary, _ list: [Merge], options: Options, forbidden: Set<Int32>) {
    self.options = options
    pairs = list.map(\.pair)
    var merges = [Pair: (rank: Int32, result: Int32)](minimumCapacity: list.count)
    for (rank, merge) in list.enumerated() where !forbidden.contains(merge.result) {
      merges[merge.pair] = (Int32(rank), merge.result)
    }
    self.merges = merges
    unknown = options.unknown.flatMap { vocabulary[$0] }
    bytes = (0..<256).map { byte in
      guard options.fallsBackToBytes else { return nil }
      return vocabulary[byteToken(UInt8(byte))]
    }
    var scalars: [UInt32: Int32] = [:]
    for (id, text) in vocabulary.texts.enumerated() {
      guard let text, !forbidden.contains(Int32(id)), text.unicodeScalars.count == 1,
        let scalar = text.unicodeScalars.first
      else { continue }
      scalars[scalar.value] = Int32(id)
    }
    self.scalars = scalars
    words = options.ignoresMerges ? vocabulary.ids.filter { !forbidden.contains($0.value) } : [:]
  }

  func encode(_ piece: [Unicode.Scalar]) -> [Int32] {
    if options.ignoresMerges, let id = words[TokenText(string(piece))] { return [id] }
    if let known = cache[piece] { return known }
    let tokens = merged(symbols(piece))
    cache.insert(piece, tokens)
    return tokens
  }

  private func symbols(_ piece: [Unicode.Scalar]) -> [Int32] {
    var symbols: [Int32] = []
    symbols.reserveCapacity(piece.count)
    var unknownIsPending = false
    for scalar in piece {
      if let id = scalars[scalar.value] {
        if unknownIsPending, let unknown { symbols.append(unknown) }
        unknownIsPending = false
        symbols.append(id)
        continue
      }
      let fallback = UTF8.encode(scalar)?.compactMap { bytes[Int($0)] } ?? []
      if fallback.count == UTF8.width(scalar) {
        symbols += fallback
        continue
      }
      if unknownIsPending && !options.fusesUnknown, let unknown { symbols.append(unknown) }
      unknownIsPending = true
    }
    if unknownIsPending, let unknown { symbols.append(unknown) }
    return symbols
  }

  /// A possible merge of the symbol at `position` with the one after it.
  private struct Candidate: Comparable {
    var rank: Int32
    var position: Int32
    var pair: Pair
    var result: Int32

    static func < (a: Candidate, b: Candidate) -> Bool {
      a.rank == b.rank ? a.position < b.position : a.rank < b.rank
    }
  }

  /// O(n log n): a heap of candidates over a doubly linked list of symbols.
  private func merged(_ symbols: [Int32]) -> [Int32] {
    if symbols.count < 2 { return symbols }
    var symbols = symbols
    // −1 marks the end of the list; a symbol that was merged into its neighbour has id −1.
    var next = symbols.indices.map { $0 + 1 < symbols.count ? $0 + 1 : -1 }
    var previous = symbols.indices.map { $0 - 1 }
    var candidates = Heap<Candidate>()

    func offer(_ position: Int) {
      guard position >= 0, next[position] >= 0 else { return }
      let pair = Pair(left: symbols[position], right: symbols[next[position]])
      guard let merge = merges[pair] else { return }
      candidates.insert(
        Candidate(rank: merge.rank, position: Int32(position), pair: pair, result: merge.result))
    }

    for position in symbols.indices { offer(position) }
    while let candidate = candidates.popMin() {
      let position = Int(candidate.position)
      let right = next[position]
      guard symbols[position] == candidate.pair.left, right >= 0,
        symbols[right] == candidate.pair.right
      else { continue }
      symbols[position] = candidate.result
      symbols[right] = -1
      next[position] = next[right]
      if next[position] >= 0 { previous[next[position]] = position }
      offer(previous[position])
      offer(position)
    }
    return symbols.filter { $0 >= 0 }
  }
}

extension Vocabulary {
  /// Nil if one of the two tokens or their result is not in the vocabulary.
  func merge(_ left: String, _ right: String) -> BytePairModel.Merge? {
    guard let a = self[left], let b = self[right], let ab = self[left + right] else { return nil }
    return .init(pair: .init(left: a, right: b), result: ab)
  }

  /// The same for a merge written as `"a b"`.
  func merge(spaced text: String) -> BytePairModel.Merge? {
    let sides = text.utf8.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
    return sides.count == 2 ? merge(String(Substring(sides[0])), String(Substring(sides[1]))) : nil
  }
}

/// The token of a byte in vocabularies with byte fallback.
func byteToken(_ byte: UInt8) -> String {
  let digits = String(byte, radix: 16, uppercase: true)
  return byte < 16 ? "<0x0\(digits)>" : "<0x\(digits)>"
}

/// Caches the tokens of words; when the cache is full, it is emptied.
private final class WordCache: Sendable {
  private static let wordsMax = 16_384
  /// Longer pre-tokens rarely repeat.
  private static let wordScalarsMax = 64
  private let words = Mutex<[[Unicode.Scalar]: [Int32]]>([:])

  subscript(_ word: [Unicode.Scalar]) -> [Int32]? {
    word.count > Self.wordScalarsMax ? nil : words.withLock { $0[word] }
  }

  func insert(_ word: [Unicode.Scalar], _ tokens: [Int32]) {
    guard word.count <= Self.wordScalarsMax else { return }
    words.withLock { words in
      if words.count >= Self.wordsMax { words = [:] }
      words[word] = tokens
    }
  }
}
