import ComdBasics
import ComdFormats
import ComdKernels
import Foundation
import ModelTools
import Testing

@testable import ComdTransformer

/// `log softmax(logits)[token]`, by its definition.
private func logprob(of token: Int32, in logits: ArraySlice<Float>) -> Double {
  Double(logits[logits.startIndex + Int(token)]) - log(logits.reduce(0) { $0 + exp(Double($1)) })
}

@Suite("The logprobs of an answer")
struct LogprobTests {
  @Test(
    "are those of transformers' logits, whatever the temperature and top-p",
    arguments: ["llama", "qwen2", "gemma3", "qwen3"])
  func golden(name: String) throws {
    let golden = try Golden(name)
    let (tokens, logits) = (try golden.tokens, try golden.store.floats("logits"))
    let vocabulary = golden.model.text.vocabularySize
    let requests = tokens.indices.map { last in
      GenerationInput(
        ModelInput(tokens: Array(tokens[...last])),
        sampling: SamplingParameters(temperature: Double(last % 3), topP: 0.9, seed: UInt64(last)),
        maxTokens: 1)
    }
    let answers = try Generator(model: golden.served(.f32), compute: Compute()).run(requests)
    for (last, answer) in answers.enumerated() {
      let row = logits[last * vocabulary..<(last + 1) * vocabulary]
      #expect(abs(answer.logprobs[0] - logprob(of: answer.tokens[0], in: row)) < 1e-4)
    }
  }

  @Test("are one per token, without the stop token, as a single forward pass gives them")
  func sequence() throws {
    let (golden, compute) = (try Golden("llama"), try Compute())
    let generator = Generator(model: try golden.served(.f32), compute: compute)
    let prompt: [Int32] = [7, 12, 30]
    var request = GenerationInput(
      ModelInput(tokens: prompt), sampling: SamplingParameters(temperature: 2, seed: 5),
      maxTokens: 12)
    let answer = try generator.run([request])[0]
    let segments = (prompt + answer.tokens).map { TrainingSegment(.token($0), trained: false) }
    let logits = try golden.model.logits(of: TrainingInput(prefix: segments), on: compute).array
    let vocabulary = golden.model.text.vocabularySize
    try #require(answer.logprobs.count == 12)
    for (place, token) in answer.tokens.enumerated() {
      let row = logits.dropFirst((prompt.count - 1 + place) * vocabulary).prefix(vocabulary)
      #expect(abs(answer.logprobs[place] - logprob(of: token, in: row)) < 1e-4)
    }
    request.stops = [answer.tokens[6]]
    let stopped = try generator.run([request])[0]
    #expect(stopped.logprobs == Array(answer.logprobs.prefix(stopped.tokens.count)))
  }

  @Test("over its choices are those of temperature 1 if the request is greedy")
  func choices() throws {
    let tree = try #require(TokenTree([[10, 11], [10, 12], [13, 11], [13, 12]]))
    let requests = [0, 1, 0.5].map {
      GenerationInput(ModelInput(tokens: [7, 12, 30]), allowed: tree, temperature: $0)
    }
    let answers = try Generator(model: Golden("llama").served(.f32), compute: Compute())
      .run(requests)
    #expect(answers[0].probabilities.sorted() == [0, 0, 0, 1])
    #expect(answers[0].choiceLogprobs == answers[1].choiceLogprobs)
    for answer in answers[1...] {
      #expect(answer.choiceLogprobs == answer.probabilities.map(PortableMath.log))
    }
  }
}
