import Foundation
import ComdKernels
import Testing

@testable import ComdTransformer

@Suite("Token sampling")
struct SamplerTests {
  func draw(_ logits: [Float], _ sampler: inout Sampler) -> Int32 {
    let row = FloatBuffer(logits)
    var weights: [Double] = []
    return sampler.sample(row, best: argmax(row), &weights)
  }

  func shares(
    _ logits: [Float], temperature: Double, topP: Double = 1, draws: Int = 20_000
  ) -> [Double] {
    var sampler = Sampler(SamplingParameters(temperature: temperature, topP: topP, seed: 5))
    var counts = Array(repeating: 0.0, count: logits.count)
    for _ in 0..<draws { counts[Int(draw(logits, &sampler))] += 1 / Double(draws) }
    return counts
  }

  @Test("is greedy at temperature 0: the lowest id on ties, and never NaN")
  func greedy() {
    var sampler = Sampler(SamplingParameters())
    #expect(draw([1, 3, 2, 3], &sampler) == 1)
    #expect(draw([.nan, -2, -1], &sampler) == 2)
    #expect(draw([-.infinity, -.infinity], &sampler) == 0)
  }

  @Test("follows softmax(logits / temperature)")
  func softmax() {
    let logits: [Float] = [0, 1, 2, -.infinity]
    let weights = logits.map { exp(Double($0) / 0.5) }
    let total = weights.reduce(0, +)
    for (share, weight) in zip(shares(logits, temperature: 0.5), weights) {
      #expect(abs(share - weight / total) < 0.015)
    }
  }

  @Test("keeps the smallest set of top tokens whose probability reaches top-p")
  func nucleus() {
    let logits: [Float] = [0.1, 0.2, 0.5, 0.2].map { Float(log($0)) }
    // 0.5 and the first 0.2 reach 0.6; on ties the lowest id is kept.
    let kept = shares(logits, temperature: 1, topP: 0.6)
    #expect(kept[0] == 0 && kept[3] == 0)
    #expect(abs(kept[2] - 0.5 / 0.7) < 0.015)
    #expect(shares(logits, temperature: 1, topP: 0.01)[2] > 0.999_999)
  }

  @Test(
    "keeps the top-k tokens and their ties, before top-p", arguments: [1, 2, 7, 30, 49, 50, .max])
  func topK(k: Int) {
    func drawn(_ logits: [Float], temperature: Double, topP: Double = 1) -> Set<Int> {
      var parameters = SamplingParameters(temperature: temperature, topP: topP)
      parameters.topK = k
      var sampler = Sampler(parameters)
      return Set((0..<1_000).map { _ in Int(draw(logits, &sampler)) })
    }
    let logits = (0..<50).map { Float($0 * 37 % 50) }
    let order = logits.indices.sorted { logits[$0] > logits[$1] }
    #expect(drawn(logits, temperature: 1e4) == Set(order.prefix(k)))
    #expect(drawn(logits, temperature: 1e4, topP: 0.5) == Set(order.prefix((min(k, 50) + 1) / 2)))
    #expect(drawn([3, 3, 3], temperature: 1).count == 3)
  }

  /// Six greedy tokens from constant logits, after a prompt that consists of token 0.
  private func penalized(_ logits: [Float], _ change: (inout SamplingParameters) -> Void) -> [Int32]
  {
    var parameters = SamplingParameters()
    change(&parameters)
    var sampler = Sampler(parameters, prompt: [.token(0), .image(1)])
    return (0..<6).map { _ in draw(logits, &sampler) }
  }

  @Test("applies the repetition penalty once to each token of the prompt and the output")
  func repetitionPenalty() {
    #expect(penalized([4, 3, 2.5, 1]) { $0.repetitionPenalty = 2 } == [1, 2, 0, 0, 0, 0])
    #expect(penalized([-1, -1.5, -3]) { $0.repetitionPenalty = 2 } == [1, 0, 0, 0, 0, 0])
  }

  @Test("applies frequency and presence penalties to the output only")
  func outputPenalties() {
    #expect(penalized([4, 2.5, .nan]) { $0.frequencyPenalty = 1 } == [0, 0, 1, 0, 1, 0])
    #expect(penalized([4, 3.5, 2]) { $0.presencePenalty = 1 } == [0, 1, 0, 0, 0, 0])
    let both = penalized([4, 3.5, 2]) {
      ($0.presencePenalty, $0.temperature, $0.topK) = (1, 50, 1)
    }
    #expect(both == [0, 1, 0, 0, 0, 0])
  }

  @Test("is deterministic for a seed, and differs between seeds")
  func seeded() {
    let logits = values(50)
    func draws(_ seed: UInt64) -> [Int32] {
      var sampler = Sampler(SamplingParameters(temperature: 2, topP: 0.95, seed: seed))
      return (0..<40).map { _ in draw(logits, &sampler) }
    }
    #expect(draws(1) == draws(1))
    #expect(draws(1) != draws(2))
  }
}
