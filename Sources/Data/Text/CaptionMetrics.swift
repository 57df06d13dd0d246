import ComdBasics

/// CIDEr and ROUGE-L against the reference answers of a set of questions, as the evaluation of COCO
/// Captions defines them. Texts are split by `words(of:)`.
///
/// Both measure shared words, and so similarity. They do not say whether an answer is correct.
///
/// - Source: Chen et al. 2015, Microsoft COCO Captions, section 3.
public struct CaptionMetrics: Sendable {
  /// Later words do not count, which bounds the time of a comparison.
  public static let wordsMax = 2_000

  private static let orders = 1...4
  /// The standard deviation of CIDEr-D's penalty for a difference in length, in words.
  private static let sigma = 6.0
  /// ROUGE-L gives recall this many times the weight of precision.
  private static let beta = 1.2

  private typealias NGram = ArraySlice<String>

  /// The words of each reference, by question.
  private let references: [[[String]]]
  /// The number of questions in whose references an n-gram occurs.
  private let documentFrequency: [NGram: Int]

  /// - Parameter references: one or more for each question.
  public init(references: [[String]]) {
    self.references = references.map { $0.map(Self.tokens) }
    var frequency: [NGram: Int] = [:]
    for texts in self.references {
      let all = texts.flatMap { text in Self.orders.flatMap { Self.nGrams(of: text, order: $0) } }
      for nGram in Set(all) { frequency[nGram, default: 0] += 1 }
    }
    documentFrequency = frequency
  }

  /// The F-measure of the best precision and the best recall among the references, from 0 to 1.
  public func rougeL(of answer: String, to question: Int) -> Double {
    let answer = Self.tokens(of: answer)
    var precision = 0.0
    var recall = 0.0
    for reference in references[question] {
      let common = Double(commonSubsequence(answer, reference))
      if common == 0 { continue }
      precision = max(precision, common / Double(answer.count))
      recall = max(recall, common / Double(reference.count))
    }
    let weight = Self.beta.squared
    return recall == 0 ? 0 : (1 + weight) * precision * recall / (recall + weight * precision)
  }

  /// CIDEr-D, from 0 to 10. An n-gram has less weight the more questions' references have it, so
  /// scores are comparable only within one set of questions.
  public func cider(of answer: String, to question: Int) -> Double {
    let answer = Self.tokens(of: answer)
    var total = 0.0
    for order in Self.orders {
      let own = vector(of: answer, order: order)
      for reference in references[question] {
        let other = vector(of: reference, order: order)
        guard own.norm > 0, other.norm > 0 else { continue }
        let shared = own.nGrams.reduce(0.0) { sum, nGram in
          let weight = other.weights[nGram, default: 0]
          return sum + min(own.weights[nGram, default: 0], weight) * weight
        }
        let excess = Double(answer.count - reference.count)
        let penalty = PortableMath.exp(-excess.squared / (2 * Self.sigma.squared))
        total += penalty * shared / (own.norm * other.norm)
      }
    }
    return 10 * total / Double(Self.orders.count * max(1, references[question].count))
  }

  /// The TF-IDF weights of a text's n-grams of one order.
  private struct Vector {
    /// In the order of the text, so that sums are rounded alike in every run.
    var nGrams: [NGram] = []
    var weights: [NGram: Double] = [:]
    var norm = 0.0
  }

  private func vector(of text: [String], order: Int) -> Vector {
    var vector = Vector()
    for nGram in Self.nGrams(of: text, order: order) {
      if vector.weights[nGram] == nil { vector.nGrams.append(nGram) }
      let rarity = Double(references.count) / Double(documentFrequency[nGram] ?? 1)
      vector.weights[nGram, default: 0] += PortableMath.log(rarity)
    }
    let squares = vector.nGrams.reduce(0.0) { $0 + vector.weights[$1, default: 0].squared }
    vector.norm = squares.squareRoot()
    return vector
  }

  private static func tokens(of text: String) -> [String] {
    Array(words(of: text).prefix(wordsMax))
  }

  private static func nGrams(of text: [String], order: Int) -> [NGram] {
    text.indices.dropLast(order - 1).map { text[$0..<$0 + order] }
  }
}
