import ComdBasics
import ComdFormats
import ComdKernels
import Foundation
import TestSupport
import Testing

@testable import ComdTransformer

@Suite(
  "Training with frozen matrices in W8A8",
  .enabled(if: (try? Compute())?.canReadQuantized == true, "OpenBLAS computes only in f32"))
struct FrozenMatrixTests {
  static let names = ["llama-bias", "gemma3", "qwen3", "smolvlm"]

  /// A golden model with adapters whose B is not 0, so that every trained weight has a gradient.
  func load(_ name: String, w8a8 compute: Compute?) throws -> Model {
    let model = try Model.load(
      "\(fixtures)/\(name)", adapters: AdapterTests.shape(name), seed: 1, w8a8Decoder: compute)
    for parameter in model.layout.parameters where parameter.name.hasSuffix(".lora_B.weight") {
      model.parameters[parameter.range].copy(from: values(parameter.range.count).map { $0 / 20 })
    }
    return model
  }

  func gradient(
    _ model: Model, _ name: String, _ trained: Trainable = .projectorAndLanguage,
    on compute: Compute, gradientCheckpointing: Bool = false
  ) throws -> [Float] {
    let trainer = Trainer(
      model: model, trained: trained, compute: compute,
      gradientCheckpointing: gradientCheckpointing)
    let gradient = FloatBuffer(zeros: trainer.trainedRange.count)
    _ = try trainer.gradient(of: AdapterTests().samples(Golden(name)), into: gradient)
    return gradient.array
  }

  func cosine(_ a: [Float], _ b: [Float]) -> Float {
    func dot(_ a: [Float], _ b: [Float]) -> Float { zip(a, b).reduce(0) { $0 + $1.0 * $1.1 } }
    return dot(a, b) / (dot(a, a) * dot(b, b)).squareRoot()
  }

  @Test("gives a LoRA gradient whose cosine to that of f32 is above 0.99", arguments: names)
  func loRA(name: String) throws {
    let compute = try Compute()
    let exact = try gradient(load(name, w8a8: nil), name, on: compute)
    let rounded = try gradient(load(name, w8a8: compute), name, on: compute)
    #expect(rounded != exact && cosine(rounded, exact) > 0.99)
  }

  @Test("gives a projector's gradient whose cosine to that of f32 is above 0.99, without LoRA")
  func projector() throws {
    let compute = try Compute()
    let gradients = try [nil, compute].map { w8a8 in
      let model = try Model.load(fixtures + "/smolvlm", adapters: nil, seed: 1, w8a8Decoder: w8a8)
      return try gradient(model, "smolvlm", .projector, on: compute)
    }
    #expect(gradients[0] != gradients[1] && cosine(gradients[0], gradients[1]) > 0.99)
  }

  @Test(
    "is bit-identical for any threads and instruction set, and with gradient checkpointing",
    arguments: names)
  func bits(name: String) throws {
    let one = try Compute()
    let expected = try gradient(load(name, w8a8: one), name, on: one)
    for instructionSet in InstructionSet.supported {
      let three = try Compute(threads: 3, instructionSet: instructionSet)
      let model = try load(name, w8a8: three)
      #expect(try gradient(model, name, on: three, gradientCheckpointing: true) == expected)
    }
  }

  @Test("saves the exact weights plus the adapters, as training in f32 does", arguments: names)
  func saving(name: String) throws {
    let models = try [nil, Compute()].map { try load(name, w8a8: $0) }
    let files = try models.map { model in
      try withTemporaryFolder { folder in
        try model.save(folder: folder)
        return try Data(contentsOf: URL(filePath: folder + "/model.safetensors"))
      }
    }
    #expect(files[0] == files[1])
    #expect(models[0].adapterShareKeptInBF16 == models[1].adapterShareKeptInBF16)
  }

  @Test("keeps no f32 copy of them, as the memory estimate assumes")
  func memory() throws {
    let compute = try Compute()
    let model = try load("smolvlm", w8a8: compute)
    #expect(model.frozen.count == AdaptedLayer.allCases.count * model.text.layerCount)
    #expect(model.frozen.keys.allSatisfy { model.tensor($0) == nil })
    let plans = [Precision.f32, .w8a8].map {
      ModelOutline(model.config).trainingMemory(
        .projectorAndLanguage, rows: 10, adapters: model.adapters, precision: $0, on: compute)
    }
    #expect(plans[1].weights == model.weightBytes && plans[1].packed < plans[0].packed)
    #expect(plans[1].trainedWeights == plans[0].trainedWeights)
  }
}
