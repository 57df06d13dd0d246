import ComdBasics
import ComdFormats
import ComdKernels
import ModelTools
import TestSupport
import Testing

@testable import ComdTransformer

@Suite("Layers with gradient checkpointing")
struct RecomputationTests {
  func text(_ tokens: ClosedRange<Int32>) -> [TrainingSegment] {
    tokens.map { TrainingSegment(.token($0), trained: true) }
  }

  /// The golden sample, one with branches (after an image for a VLM), and a text-only one.
  func samples(_ golden: Golden) throws -> [TrainingInput] {
    let images = try golden.images
    let image = images.isEmpty ? [] : [TrainingSegment(.image(0), trained: false)]
    return [
      try golden.sample,
      TrainingInput(
        images: images.isEmpty ? [] : [images[0]], prefix: text(7...9) + image + text(8...8),
        branches: [text(11...13), text(14...14), text(15...19)]),
      TrainingInput(prefix: text(20...36)),
    ]
  }

  @Test(
    "give a loss and gradient bit-identical to those with saved activations",
    arguments: ["llama-bias", "gemma3", "qwen2-window", "llava-dinov2", "llava-next"],
    [Trainable.projector, .projectorAndLanguage, .all])
  func bits(name: String, trained: Trainable) throws {
    let golden = try Golden(name)
    let samples = try samples(golden)
    func gradient(gradientCheckpointing: Bool) throws -> (sum: LossSum, gradient: [Float]) {
      let trainer = Trainer(
        model: golden.model, trained: trained, compute: try Compute(threads: 2), rowsPerPass: 70,
        gradientCheckpointing: gradientCheckpointing)
      let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
      return (try trainer.gradient(of: samples, into: gradient), gradient.array)
    }
    let kept = try gradient(gradientCheckpointing: false)
    let again = try gradient(gradientCheckpointing: true)
    #expect(kept.sum == again.sum && kept.gradient == again.gradient)
    #expect(
      golden.model.vlm == nil && trained == .projector || kept.gradient.contains { $0 != 0 })
  }

  @Test("use the planned amount of memory", arguments: ["qwen2", "gemma3"], [false, true])
  func memory(name: String, gradientCheckpointing: Bool) throws {
    var text = try Golden(name).model.text
    text.hiddenSize = 96
    text.intermediateSize = 208
    text.layerCount = 9
    text.vocabularySize = 3_000
    let model = Model.random(.decoder(text), RandomInitialisation(seed: 1))
    let trainer = Trainer(
      model: model, trained: .all, compute: try Compute(),
      gradientCheckpointing: gradientCheckpointing)
    let sample = TrainingInput(prefix: self.text(1...120))
    _ = try trainer.gradient(of: [sample], into: FloatBuffer(zeros: trainer.trainedRange.count))
    let outline = ModelOutline(model.config)
    let compute = try Compute()
    let plan = outline.trainingMemory(
      .all, rows: 120, gradientCheckpointing: gradientCheckpointing, on: compute)
    // The arena grows by doubling, and the unused end of a block is wasted.
    let taken = 4 * trainer.scratchPeak
    #expect(plan.activations <= taken + taken / 20 && plan.activations >= taken / 2)
    let other = outline.trainingMemory(
      .all, rows: 120, gradientCheckpointing: !gradientCheckpointing, on: compute)
    #expect(gradientCheckpointing == (plan.activations < other.activations))
  }
}
