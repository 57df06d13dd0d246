import ComdBasics
import ComdFormats
import ComdKernels
import ComdTransformer
import ModelTools
import TestSupport
import Testing

@Suite("A small random model, compared with transformers")
struct GoldenTests {
  static let backends = [MatMulBackend.native, .openBLAS]

  @Test("has the same logits within 1e-4", arguments: Golden.cases.map(\.name), backends)
  func logits(name: String, matMul: MatMulBackend) throws {
    let golden = try Golden(name)
    let logits = try golden.model.logits(of: golden.sample, on: Compute(matMul: matMul))
    #expect(relativeDifference(logits.array, try golden.store.floats("logits")) < 1e-4)
  }

  @Test(
    "has the same loss, and the gradient of every tensor within 1e-3",
    arguments: Golden.cases.map(\.name), backends)
  func gradients(name: String, matMul: MatMulBackend) throws {
    let golden = try Golden(name)
    let (loss, tokens, gradients) = try golden.model.gradients(
      of: [golden.sample], trained: .all, on: Compute(matMul: matMul))
    #expect(tokens == (try golden.mask).filter { $0 }.count)
    #expect(abs(loss - Double(try golden.store.floats("loss")[0])) < 1e-4)
    let expected = golden.store.names.filter { $0.hasPrefix("gradient/") }
    #expect(Set(gradients.map { "gradient/" + $0.name }) == Set(expected))
    for gradient in gradients {
      let reference = try golden.store.floats("gradient/" + gradient.name)
      // Without RoPE, the key bias shifts all of a query's scores equally, so its gradient is 0 up
      // to rounding error.
      let isKeyBias = gradient.name.hasSuffix("k_proj.bias") || gradient.name.hasSuffix("key.bias")
      if isKeyBias && golden.model.layout[gradient.name]?.part == .vision {
        #expect(gradient.values.array.allSatisfy { abs($0) < 1e-5 }, "\(gradient.name)")
        continue
      }
      #expect(
        relativeDifference(gradient.values.array, reference) < 1e-3, "\(gradient.name)")
    }
  }

  @Test("has the same loss without a gradient", arguments: Golden.cases.map(\.name))
  func loss(name: String) throws {
    let golden = try Golden(name)
    let trainer = Trainer(model: golden.model, trained: .projector, compute: try Compute())
    let sum = try trainer.loss(of: [golden.sample])
    #expect(abs(sum.loss / Double(sum.tokens) - Double(try golden.store.floats("loss")[0])) < 1e-4)
  }

  @Test("follows PyTorch's loss over 20 AdamW steps within 1e-4", arguments: Golden.cases)
  func curve(name: String, trained: Trainable) throws {
    let golden = try Golden(name, trained)
    let compute = try Compute()
    let trainer = Trainer(model: golden.model, trained: trained, compute: compute)
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    var optimizer = OptimizerState(
      Optimizer(weightDecay: 0.01, maxGradNorm: 1), count: gradient.count)
    let schedule = LearningRateSchedule(base: 5e-3, warmupRatio: 0.15, stepsTotal: 20)
    let curve = try golden.store.floats("curve")
    let rates = try golden.store.floats("rates")
    let sample = try golden.sample
    for step in 0..<20 {
      let sum = try trainer.gradient(of: [sample], into: gradient)
      #expect(abs(sum.mean - Double(curve[step])) < 1e-4, "step \(step)")
      let rate = schedule.rate(step: step)
      #expect(abs(rate - Double(rates[step])) < 1e-8)
      _ = optimizer.step(
        gradient, to: golden.model.parameters[trainer.trainedRange],
        tokens: sum.tokens, learningRate: rate, on: compute)
    }
    for stored in golden.store.names where stored.hasPrefix("after/") {
      let found = try #require(golden.model.tensor(String(stored.dropFirst("after/".count))))
      #expect(relativeDifference(found.array, try golden.store.floats(stored)) < 2e-3, "\(stored)")
    }
  }

  @Test("accepts one image token per image or one per patch")
  func imageTokenForms() throws {
    let golden = try Golden("llava-dinov2")
    let imageToken = try #require(golden.model.imageToken)
    let tokens = try golden.tokens
    let once = tokens.indices.filter { index in
      tokens[index] != imageToken || index == 0 || tokens[index - 1] != imageToken
    }.map { tokens[$0] }
    let short = try golden.model.trainingInput(tokens: once, images: golden.images)
    let long = try golden.model.trainingInput(tokens: tokens, images: golden.images)
    #expect(short.prefix == long.prefix)
    #expect(throws: ImageTokenMismatch(found: 3, images: 2, patches: 32)) {
      try golden.model.trainingInput(tokens: once + [imageToken], images: golden.images)
    }
  }
}
