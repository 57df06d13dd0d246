import ComdBasics
import ComdFormats
import ComdKernels
import ModelTools
import TestSupport
import Testing

@testable import ComdTransformer

@Suite("LoRA adapters")
struct AdapterTests {
  static let names = ["llava-clip", "llama-bias", "gemma3", "qwen3"] + Golden.withProcessors

  static func shape(_ name: String) -> LoRAConfig {
    switch name {
    case "llava-clip": LoRAConfig(rank: 3, alpha: 5)
    case "llama-bias": LoRAConfig(rank: 5, alpha: 4)
    default: LoRAConfig(rank: 2, alpha: 3, targets: [.query, .value, .down])
    }
  }

  /// A golden model with the adapters used in PyTorch, and PyTorch's outputs for them.
  func adapted(_ name: String) throws -> (golden: Golden, model: Model, store: TensorStore) {
    let golden = try Golden(name)
    let store = try TensorStore(safetensors: "\(fixtures)/\(name)/lora.safetensors")
    let model = try Model.load(golden.path, adapters: Self.shape(name), seed: 1)
    for parameter in model.layout.parameters where parameter.part == .adapters {
      #expect(try store.shape(of: parameter.name) == parameter.shape)
      let values = try store.floats(parameter.name)
      for (place, index) in parameter.range.enumerated() { model.parameters[index] = values[place] }
    }
    return (golden, model, store)
  }

  func saved(_ model: Model) throws -> Model {
    try withTemporaryFolder { folder in
      try model.save(folder: folder)
      return try Model.load(folder)
    }
  }

  /// The samples with branches, after an image if the model is a VLM.
  func samples(_ golden: Golden) throws -> [TrainingInput] {
    let images = try golden.images
    let image = images.isEmpty ? [] : [TrainingSegment(.image(0), trained: false)]
    func text(_ tokens: ClosedRange<Int32>) -> [TrainingSegment] {
      tokens.map { TrainingSegment(.token($0), trained: true) }
    }
    return [
      try golden.sample,
      TrainingInput(
        images: images, prefix: text(7...9) + image, branches: [text(11...13), text(14...18)]),
    ]
  }

  func gradient(
    _ model: Model, _ samples: [TrainingInput], _ trained: Trainable = .projectorAndLanguage,
    threads: Int = 1, gradientCheckpointing: Bool = false
  ) throws -> (sum: LossSum, gradient: [Float]) {
    let trainer = Trainer(
      model: model, trained: trained, compute: try Compute(threads: threads), rowsPerPass: 30,
      gradientCheckpointing: gradientCheckpointing)
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    return (try trainer.gradient(of: samples, into: gradient), gradient.array)
  }

  @Test(
    "give PyTorch's logits within 1e-4, loss within 1e-4 and gradients within 1e-3",
    arguments: names)
  func reference(name: String) throws {
    let (golden, model, store) = try adapted(name)
    let logits = try model.logits(of: golden.sample, on: Compute())
    let logitsOff = relativeDifference(logits.array, try store.floats("logits"))
    #expect(logitsOff < 1e-4)
    let (loss, _, gradients) = try model.gradients(
      of: [golden.sample], trained: .projectorAndLanguage, on: Compute())
    #expect(abs(loss - Double(try store.floats("loss")[0])) < 1e-4)
    let expected = store.names.filter { $0.hasPrefix("gradient/") }
    #expect(Set(gradients.map { "gradient/" + $0.name }) == Set(expected))
    let gradientsOff = try gradients.map { gradient in
      let reference = try store.floats("gradient/" + gradient.name)
      let off = relativeDifference(gradient.values.array, reference)
      #expect(off < 1e-3, "\(gradient.name)")
      return off
    }
    // `swift test --attachments-path FOLDER` keeps it.
    Attachment.record(
      "logits \(logitsOff), gradients \(gradientsOff.max() ?? 0)\n", named: "lora-\(name).txt")
  }

  @Test(
    "follow PyTorch's loss over 20 AdamW steps within 1e-4; frozen weights do not change",
    arguments: names)
  func curve(name: String) throws {
    let (golden, model, store) = try adapted(name)
    let compute = try Compute()
    let trainer = Trainer(model: model, trained: .projectorAndLanguage, compute: compute)
    let before = model.copy()
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    var optimizer = OptimizerState(
      Optimizer(weightDecay: 0.01, maxGradNorm: 1), count: gradient.count)
    let (curve, rates) = (try store.floats("curve"), try store.floats("rates"))
    for step in 0..<20 {
      let sum = try trainer.gradient(of: [golden.sample], into: gradient)
      #expect(abs(sum.mean - Double(curve[step])) < 1e-4, "step \(step)")
      _ = optimizer.step(
        gradient, to: model.parameters[trainer.trainedRange],
        tokens: sum.tokens, learningRate: Double(rates[step]), on: compute)
    }
    for parameter in model.layout.parameters {
      let values = model.parameters[parameter.range].array
      if [.projector, .adapters].contains(parameter.part) {
        let reference = try store.floats("after/" + parameter.name)
        #expect(relativeDifference(values, reference) < 2e-3, "\(parameter.name)")
      } else {
        #expect(values == before.parameters[parameter.range].array, "\(parameter.name)")
      }
    }
  }

  @Test(
    "merged into the weights give a plain model with the same logits within 1e-5", arguments: names)
  func merged(name: String) throws {
    let (golden, model, _) = try adapted(name)
    let compute = try Compute()
    let merged = try saved(model)
    #expect(merged.adapters == nil && merged.parameters.count == golden.model.parameters.count)
    let logits = try model.logits(of: golden.sample, on: compute).array
    #expect(
      relativeDifference(try merged.logits(of: golden.sample, on: compute).array, logits) < 1e-5)
    #expect(
      relativeDifference(try golden.model.logits(of: golden.sample, on: compute).array, logits)
        > 1e-2)
  }

  @Test("are initialized as in peft, and do not change the output at first")
  func new() throws {
    let golden = try Golden("llava-clip")
    let shape = LoRAConfig(rank: 16, alpha: 32)
    let model = try Model.load(golden.path, adapters: shape, seed: 5)
    let compute = try Compute()
    #expect(
      try model.logits(of: golden.sample, on: compute).array
        == golden.model.logits(of: golden.sample, on: compute).array)
    #expect(try saved(model).parameters.array == golden.model.parameters.array)
    let name = "language_model.model.layers.1.mlp.down_proj"
    let a = try #require(model.layout[name + ".lora_A.weight"])
    let b = try #require(model.layout[name + ".lora_B.weight"])
    #expect(a.shape == [16, 44] && b.shape == [36, 16] && a.part == .adapters)
    let drawn = model.parameters[a.range].array
    let bound = 1 / Float(44).squareRoot()
    #expect(drawn.allSatisfy { abs($0) <= bound } && drawn.contains { abs($0) > 0.98 * bound })
    #expect(abs(drawn.reduce(0, +) / Float(drawn.count)) < 0.05 * bound)
    #expect(model.parameters[b.range].array.allSatisfy { $0 == 0 })
    let again = try Model.load(golden.path, adapters: shape, seed: 5)
    #expect(again.parameters.array == model.parameters.array)
    let other = try Model.load(golden.path, adapters: shape, seed: 6)
    #expect(other.parameters[a.range].array != drawn)
    let (_, gradient) = try gradient(model, [golden.sample])
    let start = model.layout.range(of: .projectorAndLanguage).lowerBound
    func part(_ range: Range<Int>) -> ArraySlice<Float> {
      gradient[range.lowerBound - start..<range.upperBound - start]
    }
    // B is 0, so A's gradient is 0 in the first step.
    #expect(part(a.range).allSatisfy { $0 == 0 } && part(b.range).contains { $0 != 0 })
  }

  @Test(
    "have bit-identical gradients for any thread count, and with gradient checkpointing",
    arguments: names)
  func bits(name: String) throws {
    let (golden, model, _) = try adapted(name)
    let samples = try samples(golden)
    let one = try gradient(model, samples)
    let two = try gradient(model, samples, threads: 2)
    let again = try gradient(model, samples, threads: 2, gradientCheckpointing: true)
    #expect(one.sum == two.sum && one.gradient == two.gradient)
    #expect(one.sum == again.sum && one.gradient == again.gradient)
    // Their gradient is the same when the vision tower is trained too; when only the projector is
    // trained, they backpropagate to it.
    let layout = model.layout
    let all = try gradient(model, samples, .all)
    let start = layout.range(of: Trainable.all).lowerBound
    let range = layout.range(of: Trainable.projectorAndLanguage)
    #expect(
      one.gradient == Array(all.gradient[range.lowerBound - start..<range.upperBound - start]))
    let projector = try gradient(model, samples, .projector).gradient
    #expect(projector == Array(one.gradient.prefix(projector.count)))
  }

  @Test("cost 16 bytes per trainable parameter, and 4 per frozen one")
  func plan() throws {
    let model = try adapted("llava-clip").model
    let outline = ModelOutline(model.config)
    let compute = try Compute()
    let plan = outline.trainingMemory(
      .projectorAndLanguage, rows: 10, adapters: Self.shape("llava-clip"), on: compute)
    let trained = model.layout.range(of: .projectorAndLanguage).count
    #expect(plan.weights == 4 * model.parameters.count && plan.trainedWeights == 4 * trained)
    #expect(trained < outline.layout.range(of: .language).count / 2)
    let arena = Arena()
    let tower = try #require(VisionTower(model, isPacked: true, compute: compute, arena: arena))
    let seen = tower.weights.layers.flatMap { $0.queryKeyValue + [$0.output, $0.first, $0.second] }
    let decoder = Decoder(model, positions: 8, isPacked: true, compute: compute, arena: arena)
    let read = decoder.weights.layers.flatMap { layer in
      AdaptedLayer.allCases.map { layer[$0] }
    }
    let packed = (seen + read + [tower.weights.patches, decoder.weights.head]).compactMap(\.packed)
    #expect(packed.count > 16 && plan.packed == packed.reduce(0) { $0 + $1.bytes })
    #expect(outline.partSizes.map(\.part) == [.unused, .vision, .projector, .language])
    #expect(
      model.layout.partSizes.map(\.part) == [.unused, .vision, .projector, .adapters, .language])
  }

  @Test("on a large model need no second copy of its weights")
  func large() throws {
    var text = try Golden("llama-bias").model.text
    text.vocabularySize = 1 << 23
    let plan = ModelOutline(.decoder(text)).trainingMemory(
      .projectorAndLanguage, rows: 10, adapters: LoRAConfig(rank: 2), on: try Compute())
    #expect(plan.weights > 1 << 30 && plan.packed == 0)
  }
}
