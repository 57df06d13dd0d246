import ComdBasics
import ComdFormats
import ComdKernels
import Foundation
import ModelTools
import Testing

@testable import ComdTransformer

@Suite("The tree of allowed replies")
struct TokenTreeTests {
  @Test("scores whole sequences by the likelihood that training assigns to them")
  func sequences() throws {
    let (model, compute) = (try Golden("llama").model, try Compute())
    let (prompt, replies): ([Int32], [[Int32]]) = (
      [6, 7, 8], [[9], [10, 11, 12], [10, 13], [14, 6]]
    )
    let trainer = Trainer(model: model, trained: .all, compute: compute)
    let likelihoods = try replies.map { reply in
      let segments = (prompt + reply).enumerated().map {
        TrainingSegment(.token($1), trained: $0 >= prompt.count)
      }
      let sample = TrainingInput(images: [], prefix: segments, branches: [])
      return exp(-(try trainer.gradient(of: [sample], into: nil).loss))
    }
    let tree = try #require(TokenTree(replies, scoring: .sequences))
    let answers = try Generator(model: model, compute: compute)
      .run([GenerationInput(ModelInput(tokens: prompt), allowed: tree)])
    #expect(answers[0].probabilities.count == replies.count)
    for (found, likelihood) in zip(answers[0].probabilities, likelihoods) {
      #expect(abs(found * likelihoods.reduce(0, +) / likelihood - 1) < 1e-3)
    }
  }

  @Test("runs the model only at branches")
  func branches() throws {
    // 5 9, 6 9 and 6 8: after 5 nothing else can follow.
    let tree = try #require(TokenTree([[5, 9], [6, 9], [6, 8]]))
    #expect(
      tree.branches == [
        TokenTree.Branch(prefix: [], next: [5, 6], mayEnd: false),
        TokenTree.Branch(prefix: [6], next: [8, 9], mayEnd: false),
      ])
    let probabilities = tree.probabilities([[log(0.1), log(0.3)], [log(0.02), log(0.06)]])
    for (found, expected) in zip(probabilities, [0.25, 0.75 * 0.75, 0.75 * 0.25]) {
      #expect(abs(found - expected) < 1e-12)
    }
  }

  @Test("approaches the argmax as the temperature falls")
  func temperature() throws {
    let tree = try #require(TokenTree([[5], [6]]))
    let values = [[log(0.2), log(0.6)]]
    #expect(abs(tree.probabilities(values, temperature: 0.5)[1] - 0.9) < 1e-12)
    #expect(tree.probabilities(values, temperature: 0) == [0, 1])
    let ends = try #require(TokenTree([[7], [7, 0]]))
    #expect(abs(ends.probabilities([[log(0.25)]], temperature: 0.5)[0] - 0.9) < 1e-12)
  }

  @Test("gives a reply that is a prefix of others the remaining probability")
  func ends() throws {
    // 7 alone, and 7 0: 1 and 10 where digits are tokens.
    let tree = try #require(TokenTree([[7], [7, 0]]))
    #expect(tree.branches == [TokenTree.Branch(prefix: [7], next: [0], mayEnd: true)])
    let probabilities = tree.probabilities([[log(0.2)]])
    #expect(abs(probabilities[0] - 0.8) < 1e-12 && abs(probabilities[1] - 0.2) < 1e-12)
  }

  @Test("prunes branches of negligible probability")
  func rare() throws {
    let tree = try #require(TokenTree([[5, 8], [5, 9], [6, 8], [6, 9]]))
    let root = [log(0.9999), log(0.0001)]
    #expect(tree.chance(of: 1, [:], 1) == nil)
    #expect(abs((tree.chance(of: 1, [0: .computed(root)], 1) ?? 0) - 0.9999) < 1e-12)
    let rare = try #require(tree.chance(of: 2, [0: .computed(root), 1: .computed(root)], 1))
    #expect(rare < TokenTree.chanceMin)
    let probabilities = tree.probabilities([root, [log(0.5), log(0.5)], nil])
    #expect(abs(probabilities[2] - 0.00005) < 1e-12)
    #expect(abs(probabilities.reduce(0, +) - 1) < 1e-12)
  }

  @Test("is nil without replies or tokens, and a single reply has probability 1")
  func few() throws {
    #expect(TokenTree([]) == nil)
    #expect(TokenTree([[1], []]) == nil)
    let tree = try #require(TokenTree([[3, 4]]))
    #expect(tree.probabilities([[-5]]) == [1])
    let twins = try #require(TokenTree([[3], [3]]))
    #expect(twins.probabilities([[-5]]) == [0.5, 0.5])
  }

  @Test("computes no token twice where each branch has one that continues it")
  func rows() throws {
    let model = try Golden("llava-clip").served(.f32)
    let prompt: [Int32] = [7, 12, 30, 8, 21]
    let replies: [[Int32]] = [10, 11].flatMap { [[$0, 9, 12], [$0, 9, 13], [$0, 9, 13, 14]] }
    let input = GenerationInput(
      ModelInput(tokens: prompt), allowed: try #require(TokenTree(replies)), temperature: 100)
    let generator = Generator(model: model, compute: try Compute())
    _ = try generator.run([input])
    #expect(generator.cost.tokensRead == prompt.count + 2 * 3)
    #expect(generator.pool.usedCount == 0)
  }

  @Test("weights replies as the model's logits for each whole reply do")
  func logits() throws {
    let golden = try Golden("llava-clip")
    let compute = try Compute()
    let prompt: [Int32] = [7, 12, 30, 8, 21]
    let replies: [[Int32]] = [[10, 11], [10, 12], [13, 11], [13, 12], [13, 12, 40]]
    let tree = try #require(TokenTree(replies))
    let answer = try Generator(model: golden.served(.f32), compute: compute)
      .run([GenerationInput(ModelInput(tokens: prompt), allowed: tree)])[0]

    /// The next-token probabilities after these tokens.
    func following(_ tokens: [Int32]) throws -> [Double] {
      let segments = (prompt + tokens).map { TrainingSegment(.token($0), trained: false) }
      let logits = try golden.model.logits(of: TrainingInput(prefix: segments), on: compute).array
      let weights = logits.suffix(golden.model.text.vocabularySize).map { exp(Double($0)) }
      let sum = weights.reduce(0, +)
      return weights.map { $0 / sum }
    }
    let first = try following([])
    for (place, reply) in replies.enumerated() {
      let second = try following([reply[0]])
      var expected =
        first[Int(reply[0])] / (first[10] + first[13])
        * (second[Int(reply[1])] / (second[11] + second[12]))
      if reply.prefix(2) == [13, 12] {
        let continues = try following([13, 12])[40]
        expected *= reply.count == 3 ? continues : 1 - continues
      }
      #expect(abs(answer.probabilities[place] - expected) < 1e-5)
    }
    #expect(abs(answer.probabilities.reduce(0, +) - 1) < 1e-9)
    #expect(answer.tokens.isEmpty && answer.promptTokens == prompt.count)
  }
}
