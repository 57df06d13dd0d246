import ComdData
import ComdMessages
import ComdSharedRules

/// Whether two instructions with a high ROUGE-L nevertheless ask for different things.
///
/// - Parameter texts: the `sentences` of both.
private func differInContent(_ texts: [[[String]]]) -> Bool {
  let shortWordsMax = 16
  let shared = Set(texts[0]).intersection(texts[1])
  let own = texts.map { Array($0.filter { !shared.contains($0) }.joined()) }
  // One only adds a sentence to the other.
  if own.contains(where: \.isEmpty) { return false }
  if own.contains(where: { $0.count <= shortWordsMax }) { return own[0] != own[1] }
  return rougeL(own[0], own[1]) < Method.rougeLMax
}

/// The content words of each sentence.
private func sentences(of text: String) -> [[String]] {
  text.split { $0.isNewline || $0.isOne(of: ".?!。？！") }.map { contentWords(of: String($0)) }
}

/// Detects near-duplicate instructions about the same image.
///
/// Words are compared as integers, and lengths before words: `2 min(m, n) / (m + n)` bounds the
/// F-measure. With a hundred instructions on an image, a proposal costs some microseconds.
struct SimilarityIndex {
  private struct Entry {
    var id: InstructionID
    var tokens: [UInt32]
    var text: String
    /// Empty for the paper's rule.
    var sentences: [[String]] = []
  }

  private let limit = Method.rougeLMax
  private let rule: DuplicateRule
  private var entries: [[Digest]: [Entry]] = [:]
  private var numbers: [String: UInt32] = [:]

  /// - Parameter images: only instructions about these images are indexed; text-only instructions
  ///   are compared with one another.
  init(of instructions: [Instruction], images: Set<[Digest]>, method: Method) {
    rule = method.duplicates
    for instruction in instructions where images.contains(instruction.images) {
      entries[instruction.images, default: []].append(entry(instruction.text, instruction.id))
    }
  }

  /// Adds the text, unless it is too similar to an instruction about the same image.
  ///
  /// A text without words, such as a row of symbols, is rejected only if it is identical to another
  /// one; the similarity is then 1.
  ///
  /// - Throws: `tooSimilar` with the most similar instruction, the oldest in a tie.
  mutating func insert(
    _ text: String, of images: [Digest], as id: InstructionID
  ) throws(ProposalRejection) {
    let new = entry(text, id)
    var nearest: (id: InstructionID, rougeL: Double)?
    for old in entries[images, default: []] {
      let value = similarity(new, old)
      guard value >= limit, value > nearest?.rougeL ?? 0 else { continue }
      if rule == .contentWords, differInContent([new.sentences, old.sentences]) {
        continue
      }
      nearest = (old.id, value)
    }
    if let nearest { throw .tooSimilar(to: nearest.id, rougeL: nearest.rougeL) }
    entries[images, default: []].append(new)
  }

  private func similarity(_ a: Entry, _ b: Entry) -> Double {
    let m = a.tokens.count
    let n = b.tokens.count
    if m == 0, n == 0 { return a.text == b.text ? 1 : 0 }
    let bound = fMeasure(common: min(m, n), m, n)
    return bound < limit ? bound : rougeL(a.tokens, b.tokens)
  }

  private mutating func entry(_ text: String, _ id: InstructionID) -> Entry {
    let tokens = words(of: text).map { word in
      let number = numbers[word] ?? UInt32(numbers.count)
      numbers[word] = number
      return number
    }
    var entry = Entry(id: id, tokens: tokens, text: text)
    if rule == .contentWords { entry.sentences = sentences(of: text) }
    return entry
  }
}
