import ModelTypes
import Foundation
import Kernels

/// How the tokens of one answer are sampled.
public struct SamplingParameters: Hashable, Sendable {
  /// 0 is greedy.
  public var temperature: Double
  /// Nucleus sampling: keeps the top tokens whose cumulative probability reaches this; 1: all.
  public var topP: Double
  public var seed: UInt64

  /// - Precondition: `temperature >= 0` and finite, `0 < topP <= 1`.
  public init(temperature: Double = 0, topP: Double = 1, seed: UInt64 = 0) {
    precondition(temperature >= 0 && temperature.isFinite, "temperature \(temperature)")
    precondition(topP > 0 && topP <= 1, "top-p \(topP)")
    self.temperature = temperature
    self.topP = topP
    self.seed = seed
  }
}

/// Samples tokens from logits. Each request has its own sampler, so that its random numbers do not
/// depend on other requests.
struct Sampler {
  let parameters: SamplingParameters
  private var stream: SeededRandom

  init(_ parameters: SamplingParameters) {
    self.parameters = parameters
    stream = SeededRandom(seed: parameters.seed)
  }

  /// The next token: `argmax` with ties to the lowest id, or a sample from the nucleus of
  /// `softmax(logits / T)`, in f64.
  ///
  /// A NaN logit never wins.
  /// - Parameters:
  ///   - logits: (V), not empty.
  ///   - best: the index of the largest logit.
  ///   - weights: scratch, kept by the caller to avoid allocations.
  mutating func sample(_ logits: FloatBuffer, best: Int32, _ weights: inout [Double]) -> Int32 {
    guard parameters.temperature > 0 else { return best }
    let largest = Double(logits[Int(best)])
    weights.removeAll(keepingCapacity: true)
    weights.reserveCapacity(logits.count)
    var total = 0.0
    for id in 0..<logits.count {
      let logit = logits[id]
      let weight = logit.isNaN ? 0 : exp((Double(logit) - largest) / parameters.temperature)
      weights.append(weight)
      total += weight
    }
    let point = stream.unit()
    guard parameters.topP < 1 else {
      return walk(weights.indices, weights, to: point * total) ?? best
    }
    let nucleus = nucleus(weights, total: total)
    let mass = nucleus.reduce(0.0) { $0 + weights[$1] }
    return walk(nucleus, weights, to: point * mass) ?? best
  }

  /// Ids by descending weight (ties: lowest id first) until their sum reaches top-p.
  ///
  /// Tokens below `(1 - topP) / V` weigh less than `1 - topP` together, so they are never needed;
  /// dropping them first keeps the sort small.
  private func nucleus(_ weights: [Double], total: Double) -> [Int] {
    let least = (1 - parameters.topP) * total / Double(weights.count)
    var candidates = weights.indices.filter { weights[$0] >= least }
    candidates.sort { weights[$0] != weights[$1] ? weights[$0] > weights[$1] : $0 < $1 }
    var sum = 0.0
    for (place, candidate) in candidates.enumerated() {
      sum += weights[candidate]
      if sum >= parameters.topP * total { return Array(candidates[...place]) }
    }
    return candidates
  }

  /// The id at which the running sum of weights passes `point`, or the last one if rounding keeps
  /// the sum below it; nil if all weights are 0.
  private func walk(
    _ ids: some Sequence<Int>, _ weights: [Double], to point: Double
  ) -> Int32? {
    var sum = 0.0
    var last: Int?
    for id in ids where weights[id] > 0 {
      sum += weights[id]
      last = id
      if sum > point { return Int32(id) }
    }
    return last.map { Int32($0) }
  }
}

/// The sampled token and the top logprobs.
///
/// - Parameters:
///   - logits: (V), finite.
///   - best: the index of the largest logit.
func tokenChoice(
  _ token: Int32, in logits: FloatBuffer, best: Int32, count: Int
) -> TokenChoice {
  var topLogprobs: [Int32] = []
  for id in 0..<logits.count {
    if topLogprobs.count == count, logits[id] <= logits[Int(topLogprobs[count - 1])] { continue }
    let place = topLogprobs.firstIndex { logits[Int($0)] < logits[id] } ?? topLogprobs.count
    topLogprobs.insert(Int32(id), at: place)
    if topLogprobs.count > count { topLogprobs.removeLast() }
  }
  let all = [token] + topLogprobs
  let candidates = zip(all, logProbabilities(of: all, in: logits, best: best)).map {
    TokenChoice.Candidate(token: $0, logProbability: $1)
  }
  return TokenChoice(chosen: candidates[0], topLogprobs: Array(candidates.dropFirst()))
}

/// The log probabilities of some tokens, `log softmax(logits)`, in f64.
///
/// - Parameters:
///   - logits: (V), finite.
///   - best: the index of the largest logit.
func logProbabilities(of tokens: [Int32], in logits: FloatBuffer, best: Int32) -> [Double] {
  let largest = Double(logits[Int(best)])
  var total = 0.0
  for id in 0..<logits.count { total += exp(Double(logits[id]) - largest) }
  let scale = largest + log(total)
  return tokens.map { Double(logits[Int($0)]) - scale }
}
