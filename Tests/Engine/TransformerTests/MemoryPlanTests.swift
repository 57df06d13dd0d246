import ComdBasics
import ComdFormats
import ComdKernels
import Foundation
import ModelTools
import TestSupport
import Testing

@testable import ComdTransformer

@Suite("A memory plan")
struct MemoryPlanTests {
  /// LLaVA-1.5 on Vicuna-13B, as its config.json has it.
  static let large = ModelConfig.visionLanguage(
    VisionLanguageConfig(
      tower: VisionConfig(
        family: .clip, hiddenSize: 1_024, intermediateSize: 4_096, layerCount: 24, headCount: 16,
        imageSize: 336, patchSize: 14, normEpsilon: 1e-5, activation: .quickGELU),
      decoder: DecoderConfig(
        architecture: .llama, vocabularySize: 32_064, hiddenSize: 5_120, intermediateSize: 13_824,
        layerCount: 40, headCount: 40, keyValueHeadCount: 40, headSize: 128, contextLength: 4_096,
        normEpsilon: 1e-5, ropeBase: 1e4, queryKeyValueBias: false, tiedEmbedding: false),
      imageToken: 32_000, imageTokenCount: 576))

  @Test(
    "counts exactly the weights that loading takes",
    arguments: ["llama", "qwen2", "llava-clip", "llava-dinov2", "llava-linear"])
  func weights(name: String) throws {
    let compute = try Compute()
    let path = "\(fixtures)/\(name)"
    let model = try Model.load(path, for: .generation(.f32, on: compute))
    let plan = try ModelOutline(path).generationMemory(GenerationLimits(), on: compute)
    let packed = model.coded.values.reduce(0) { $0 + $1.bytes }
    #expect(packed > 0 && plan.weights == 4 * model.parameters.count + packed)
    #expect(try ModelOutline(path).parameterCount == Model.load(path).parameters.count)
  }

  @Test("bounds the peak that a generator measures, which grows with the batch")
  func measured() throws {
    let (compute, path) = (try Compute(), "\(fixtures)/llama")
    let model = try Model.load(path, for: .generation(.f32, on: compute))
    let plan = try ModelOutline(path).generationMemory(GenerationLimits(), on: compute)
    let peaks = try [1, 8].map { (batch: Int32) -> Int in
      let generator = Generator(model: model, compute: compute)
      _ = try generator.run(
        (1...batch).map { token in
          let input = ModelInput(tokens: Array(repeating: token, count: 20))
          return GenerationInput(input, maxTokens: 2)
        })
      return generator.peakBytes
    }
    #expect(plan.weights < peaks[0] && peaks[0] < peaks[1] && peaks[1] <= plan.total)
  }

  @Test("counts the quantized weights of a GGUF file at their in-memory size")
  func codes() throws {
    let compute = try Compute()
    let folder = "\(fixtures)/gguf"
    for name in try FileManager.default.contentsOfDirectory(atPath: folder)
    where name.hasSuffix(".gguf") {
      let file = folder + "/" + name
      let model = try Model.load(file, for: .generation(.f32, on: compute))
      let plan = try ModelOutline(file).generationMemory(GenerationLimits(), on: compute)
      let packed = model.coded.values.reduce(0) { $0 + $1.bytes }
      // Codes are kept in whole f32 words.
      #expect(abs(plan.weights - 4 * model.parameters.count - packed) < 4 * model.coded.count + 4)
    }
  }

  @Test("fits a 4-bit 13B teacher in under 10 GiB")
  func thirteenBillion() throws {
    let outline = ModelOutline(.decoder(ModelOutline(Self.large).text))
    #expect(outline.parameterCount > 13_000_000_000)
    let compute = try Compute()
    let limits = outline.limits(batch: 1, context: 1_024)
    for encoding in [TensorEncoding.q40, .q4K] {
      let plan = outline.quantised(encoding).generationMemory(limits, on: compute)
      #expect(plan.total < 10 << 30 && plan.weights > 13 << 29, "\(plan)")
      // 40 layers, keys and values of size 5120, 4 bytes.
      #expect(plan.keyValuesPerToken == 40 * 2 * 5_120 * 4)
      #expect(plan.keyValues == 1_024 * plan.keyValuesPerToken)
    }
    // With its tower in f32 there is room for fewer tokens.
    let seeing = ModelOutline(Self.large).quantised(.q40)
    let few = seeing.limits(batch: 1, context: 640)
    #expect(seeing.generationMemory(few, on: compute).total < 11 << 30)
    #expect(outline.generationMemory(limits, on: compute).weights > 47 << 30)
  }

  @Test("counts a bf16 KV cache at 2 bytes per value, with heads padded to multiples of 32")
  func halfKeyValues() throws {
    for precision in [Precision.bf16, .int8] {
      let outline = try ModelOutline("\(fixtures)/llama", precision)
      let text = outline.text
      let numbers = 2 * text.layerCount * text.keyValueHeadCount * ((text.headSize + 31) / 32 * 32)
      let plan = try outline.generationMemory(GenerationLimits(), on: Compute())
      #expect(plan.keyValuesPerToken == 2 * numbers)
    }
  }

  @Test("for training includes all weights, and grows with the trainable parameters")
  func training() throws {
    let outline = ModelOutline(Self.large)
    let compute = try Compute()
    let all = outline.trainingMemory(.all, rows: 1_024, on: compute)
    #expect(all.weights == 4 * outline.parameterCount)
    #expect(all.trainedWeights == 4 * outline.layout.range(of: .all).count)
    let some = outline.trainingMemory(.projectorAndLanguage, rows: 2_048, on: compute)
    #expect(some.trainedWeights < all.trainedWeights && some.activations > all.activations)
  }

  @Test("gives the KV cache the remaining memory, and reports what is needed if nothing fits")
  func fitting() throws {
    let outline = ModelOutline(Self.large).quantised(.q40)
    let compute = try Compute()
    let limits = GenerationLimits(keyValueBytesMax: 8 << 30)
    let whole = outline.generationMemory(limits, on: compute)
    #expect(try outline.fitting(limits, into: nil, on: compute) == limits)
    #expect(try outline.fitting(limits, into: whole.total, on: compute) == limits)
    let tight = try outline.fitting(limits, into: whole.total - (3 << 30), on: compute)
    #expect(tight.keyValueBytesMax < 6 << 30 && tight.keyValueBytesMax > 4 << 30)
    #expect(outline.generationMemory(tight, on: compute).total <= whole.total - (3 << 30))
    let shortage = #expect(throws: MemoryShortage.self) {
      try outline.fitting(limits, into: 8 << 30, on: compute)
    }
    #expect(shortage?.needed.keyValues == 1_024 * whole.keyValuesPerToken)
    #expect(shortage?.description.contains("the limit is 8.0 GiB") == true)
  }

  @Test("reads this machine's available memory")
  func machine() throws {
    #expect(try #require(availableMemoryBytes()) > 1 << 20)
  }
}
