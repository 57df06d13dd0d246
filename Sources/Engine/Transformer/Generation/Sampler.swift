import ComdBasics
import ComdKernels

/// How the tokens of one answer are sampled.
public struct SamplingParameters: Hashable, Sendable {
  /// 0 is greedy.
  public var temperature: Double
  /// Nucleus sampling: keeps the top tokens whose cumulative probability reaches this; 1: all.
  public var topP: Double
  public var seed: UInt64
  /// Keeps the tokens with the `topK` largest logits, and those that tie with them; 0: all.
  public var topK = 0
  /// For tokens of the prompt and the output, divides a positive logit and multiplies a negative
  /// one; 1: no penalty. Must be positive.
  ///
  /// - Source: Keskar et al. 2019, section 4.1, as in transformers and vLLM.
  public var repetitionPenalty = 1.0
  /// Subtracted from a token's logit once for each of its occurrences in the output.
  public var frequencyPenalty = 0.0
  /// Subtracted from the logit of each token that occurs in the output.
  public var presencePenalty = 0.0

  var hasPenalty: Bool { repetitionPenalty != 1 || frequencyPenalty != 0 || presencePenalty != 0 }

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
  /// The tokens that are penalized, with their counts in the output; 0 if only in the prompt.
  private var counts: [Int32: Int] = [:]

  init(_ parameters: SamplingParameters, prompt: [Segment] = []) {
    self.parameters = parameters
    stream = SeededRandom(seed: parameters.seed)
    guard parameters.repetitionPenalty != 1 else { return }
    for case .token(let token) in prompt { counts[token] = 0 }
  }

  /// The next token: `argmax` with ties to the lowest id, or a sample from `softmax(logits / T)`,
  /// in f64. As in vLLM, penalties are applied first, then temperature, top-k and top-p.
  ///
  /// A NaN logit never wins.
  /// - Parameters:
  ///   - logits: (V), not empty.
  ///   - best: the index of the largest logit.
  ///   - weights: scratch, kept by the caller to avoid allocations.
  mutating func sample(_ logits: FloatBuffer, best: Int32, _ weights: inout [Double]) -> Int32 {
    let token = propose(logits, best: best, among: nil, &weights)
    record(token)
    return token
  }

  /// Like `sample`, but the token does not count for the penalties until it is recorded.
  /// - Parameter allowed: not empty; nil allows all tokens.
  mutating func propose(
    _ logits: FloatBuffer, best: Int32, among allowed: [Int32]?, _ weights: inout [Double]
  ) -> Int32 {
    let changesOrder = parameters.hasPenalty || allowed != nil
    guard parameters.temperature > 0 || changesOrder else { return best }
    weights.removeAll(keepingCapacity: true)
    weights.append(contentsOf: repeatElement(-.infinity, count: logits.count))
    func take(_ id: Int) { if !logits[id].isNaN { weights[id] = Double(logits[id]) } }
    if let allowed {
      for id in allowed where id < logits.count { take(Int(id)) }
    } else {
      for id in 0..<logits.count { take(id) }
    }
    let best = changesOrder ? penalize(&weights) : best
    return parameters.temperature > 0 ? draw(&weights, best: best) : best
  }

  mutating func record(_ token: Int32) {
    if parameters.hasPenalty { counts[token, default: 0] += 1 }
  }

  /// - Returns: the index of the largest logit after the penalties.
  private func penalize(_ logits: inout [Double]) -> Int32 {
    let factor = parameters.repetitionPenalty
    for (token, count) in counts {
      var logit = logits[Int(token)]
      logit = logit > 0 ? logit / factor : logit * factor
      if count > 0 {
        logit -= Double(count) * parameters.frequencyPenalty + parameters.presencePenalty
      }
      logits[Int(token)] = logit
    }
    return Int32(logits.indices.reduce(0) { logits[$1] > logits[$0] ? $1 : $0 })
  }

  /// - Parameter weights: (V) logits, which are replaced by unnormalized probabilities.
  private mutating func draw(_ weights: inout [Double], best: Int32) -> Int32 {
    let largest = weights[Int(best)]
    let least = topKThreshold(weights)
    let temperature = parameters.temperature
    if least == -.infinity {
      for id in weights.indices { weights[id] = (weights[id] - largest) / temperature }
      PortableMath.exp(inPlace: &weights)
    } else {
      for id in weights.indices {
        weights[id] =
          weights[id] < least ? 0 : PortableMath.exp((weights[id] - largest) / temperature)
      }
    }
    let total = weights.reduce(0, +)
    let point = stream.unit()
    guard parameters.topP < 1 else {
      return walk(weights.indices, weights, to: point * total) ?? best
    }
    let nucleus = nucleus(weights, total: total)
    let mass = nucleus.reduce(0.0) { $0 + weights[$1] }
    return walk(nucleus, weights, to: point * mass) ?? best
  }

  /// The k-th largest logit, found without sorting the vocabulary; −∞ if all tokens are kept.
  private func topKThreshold(_ logits: [Double]) -> Double {
    let k = parameters.topK
    var least = -Double.infinity
    guard k > 0, k < logits.count else { return least }
    var largest: [Double] = []
    for id in logits.indices {
      if logits[id] >= least { largest.append(logits[id]) }
      guard largest.count == 2 * k || id == logits.count - 1 else { continue }
      largest.sort(by: >)
      largest.removeLast(largest.count - k)
      least = largest[k - 1]
    }
    return least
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
  var weights = logits.array.map { Double($0) - largest }
  PortableMath.exp(inPlace: &weights)
  let scale = largest + PortableMath.log(weights.reduce(0, +))
  return tokens.map { Double(logits[Int($0)]) - scale }
}
