import ComdBasics
import ComdFormats
import ComdKernels
import Foundation
import TestSupport
import Testing

@testable import ComdTransformer

@Suite(
  "Training with frozen matrices in integers",
  .enabled(if: (try? Compute())?.canReadQuantized == true, "OpenBLAS computes only in f32"))
struct FrozenMatrixTests {
  static let names = ["llama-bias", "gemma3", "qwen3", "smolvlm"]
  static let precisions = [Precision.w8a8, .w16a16]

  /// A golden model with adapters whose B is not 0, so that every trained weight has a gradient.
  func load(_ name: String, _ precision: Precision, on compute: Compute) throws -> Model {
    let model = try Model.load(
      "\(fixtures)/\(name)", adapters: AdapterTests.shape(name), seed: 1,
      frozenDecoder: (precision, compute))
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

  @Test(
    "gives a LoRA gradient whose cosine to that of f32 is above 0.99", arguments: names, precisions)
  func loRA(name: String, precision: Precision) throws {
    let compute = try Compute()
    let exact = try gradient(load(name, .f32, on: compute), name, on: compute)
    let rounded = try gradient(load(name, precision, on: compute), name, on: compute)
    #expect(rounded != exact && cosine(rounded, exact) > 0.99)
  }

  @Test("gives the loss of f32 to four digits in w16a16, as does inference", arguments: names)
  func loss(name: String) throws {
    let compute = try Compute()
    let samples = try AdapterTests().samples(Golden(name))
    func losses(_ precision: Precision) throws -> [Double] {
      let answering = try Model.load(
        "\(fixtures)/\(name)", for: .generation(precision, on: compute))
      return try [load(name, precision, on: compute), answering].map {
        try Trainer(model: $0, trained: .projector, compute: compute).loss(of: samples).loss
      }
    }
    for (rounded, exact) in try zip(losses(.w16a16), losses(.f32)) {
      #expect(rounded != exact && abs(rounded / exact - 1) < 1e-4)
    }
  }

  @Test("gives a projector's gradient whose cosine to that of f32 is above 0.99, without LoRA")
  func projector() throws {
    let compute = try Compute()
    let gradients = try [Precision.f32, .w8a8].map { precision in
      let model = try Model.load(
        fixtures + "/smolvlm", adapters: nil, seed: 1, frozenDecoder: (precision, compute))
      return try gradient(model, "smolvlm", .projector, on: compute)
    }
    #expect(gradients[0] != gradients[1] && cosine(gradients[0], gradients[1]) > 0.99)
  }

  @Test(
    "is bit-identical for any threads and instruction set, and with gradient checkpointing",
    arguments: names, precisions)
  func bits(name: String, precision: Precision) throws {
    let one = try Compute()
    let expected = try gradient(load(name, precision, on: one), name, on: one)
    for instructionSet in InstructionSet.supported {
      let three = try Compute(threads: 3, instructionSet: instructionSet)
      let model = try load(name, precision, on: three)
      #expect(try gradient(model, name, on: three, gradientCheckpointing: true) == expected)
    }
  }

  @Test("saves the exact weights plus the adapters, as training in f32 does", arguments: names)
  func saving(name: String) throws {
    let models = try [Precision.f32, .w16a16].map { try load(name, $0, on: Compute()) }
    let files = try models.map { model in
      try withTemporaryFolder { folder in
        try model.save(folder: folder)
        return try Data(contentsOf: URL(filePath: folder + "/model.safetensors"))
      }
    }
    #expect(files[0] == files[1])
    #expect(models[0].adapterShareKeptInBF16 == models[1].adapterShareKeptInBF16)
  }

  @Test("keeps no f32 copy of them, as the memory estimate assumes", arguments: precisions)
  func memory(precision: Precision) throws {
    let compute = try Compute()
    let model = try load("smolvlm", precision, on: compute)
    #expect(model.frozen.count == AdaptedLayer.allCases.count * model.text.layerCount)
    #expect(model.frozen.keys.allSatisfy { model.tensor($0) == nil })
    let plans = [.f32, precision].map {
      ModelOutline(model.config).trainingMemory(
        .projectorAndLanguage, rows: 10, adapters: model.adapters, precision: $0, on: compute)
    }
    #expect(plans[1].weights == model.weightBytes && plans[1].packed < plans[0].packed)
    #expect(plans[1].trainedWeights == plans[0].trainedWeights)
  }
}
