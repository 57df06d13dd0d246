import ModelTools
public import ComdTransformer
import ComdFormats
import Foundation
public import ComdKernels

/// How a model's next-token predictions in a lower precision differ from those in f32.
public struct PrecisionLoss: Codable, Sendable {
  /// Positions compared: each token but the last predicts the next one.
  public var positions: Int
  /// Mean and largest Kullback–Leibler divergence from the distribution in f32, in nats.
  public var divergenceMean: Double
  public var divergenceMax: Double
  /// Top-1 agreement: the fraction of positions at which both have the same argmax.
  public var sameChoice: Double
  /// The exponential of the text's mean negative log-likelihood, in f32 and in the other precision.
  public var perplexity: Double
  public var perplexityThere: Double

  /// - Parameters:
  ///   - tokens: at least two.
  ///   - image: an image before them.
  ///   - other: the same model with another precision.
  /// - Throws: as `Model.logits`.
  public init(
    of tokens: [Int32], image: ModelImage? = nil, exact: Model, other: Model, on compute: Compute
  ) throws {
    precondition(tokens.count > 1, "two tokens at least")
    let segments = (image == nil ? [] : [Segment.image(0)]) + tokens.map(Segment.token)
    let sample = TrainingInput(
      images: image.map { [$0] } ?? [], prefix: segments.map { TrainingSegment($0, trained: true) })
    let columns = exact.text.vocabularySize
    let here = try exact.logits(of: sample, on: compute)
    let there = try other.logits(of: sample, on: compute)
    var sum = 0.0
    var largest = 0.0
    var same = 0
    var surprise = 0.0
    var surpriseThere = 0.0
    let first = here.count / columns - tokens.count
    for row in 0..<tokens.count - 1 {
      let range = (first + row) * columns..<(first + row + 1) * columns
      let p = logProbabilities(here[range].array)
      let q = logProbabilities(there[range].array)
      let divergence = zip(p, q).reduce(0.0) { $0 + exp($1.0) * ($1.0 - $1.1) }
      sum += divergence
      largest = max(largest, divergence)
      same += topLogprobs(p) == topLogprobs(q) ? 1 : 0
      surprise -= p[Int(tokens[row + 1])]
      surpriseThere -= q[Int(tokens[row + 1])]
    }
    positions = tokens.count - 1
    let count = Double(positions)
    divergenceMean = sum / count
    divergenceMax = largest
    sameChoice = Double(same) / count
    (perplexity, perplexityThere) = (exp(surprise / count), exp(surpriseThere / count))
  }
}

private func logProbabilities(_ logits: [Float]) -> [Double] {
  let top = Double(logits.max() ?? 0)
  let total = log(logits.reduce(0.0) { $0 + exp(Double($1) - top) }) + top
  return logits.map { Double($0) - total }
}

private func topLogprobs(_ values: [Double]) -> Int? {
  values.indices.max { values[$0] < values[$1] }
}
