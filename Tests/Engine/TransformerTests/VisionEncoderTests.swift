import ComdBasics
import ComdFormats
import ComdKernels
import ComdTransformer
import Foundation
import ModelTools
import TestSupport
import Testing

@Suite("A vision encoder without a decoder")
struct VisionEncoderTests {
  static let standalone = ["encoders/dinov2", "encoders/clip", "encoders/siglip"]
  static let names = standalone + ["llava-clip", "smolvlm", "internvl"]

  private func load(_ name: String, _ precision: Precision = .f32) throws -> VisionEncoder {
    try VisionEncoder.load("\(fixtures)/\(name)", precision: precision, on: Compute())
  }

  /// Two images and their features from `transformers`; see `make_encoders.py`.
  private func golden(_ name: String) throws -> (images: [PixelValues], features: [Float]) {
    let store = try TensorStore(safetensors: "\(fixtures)/encoders/golden.safetensors")
    let shape = try store.shape(of: "\(name)/pixel_values")
    let values = try store.floats("\(name)/pixel_values")
    let images = [values.prefix(values.count / 2), values.suffix(values.count / 2)].map {
      PixelValues(channels: 3, height: shape[2], width: shape[3], values: Array($0))
    }
    return (images, try store.floats("\(name)/features"))
  }

  @Test("gives the features of transformers within 1e-5", arguments: names)
  func features(name: String) throws {
    let (images, expected) = try golden(name)
    #expect(
      relativeDifference(try load(name).features(of: images).flatMap(\.array), expected) < 1e-5)
  }

  @Test("stays close to them at lower precision", arguments: names, [Precision.bf16, .int8, .w8a8])
  func rounded(name: String, precision: Precision) throws {
    let (images, expected) = try golden(name)
    let found = try load(name, precision).features(of: images).flatMap(\.array)
    #expect(relativeDifference(found, expected) < 0.1)
  }

  @Test(
    "gives an image the same features in any batch, also with other sizes and tiles",
    arguments: Golden.withProcessors)
  func batches(name: String) throws {
    let encoder = try load(name)
    let images = try Golden(name).images.map { try $0.load() }
    let alone = try images.map { try encoder.features(of: [$0])[0].array }
    #expect(try encoder.features(of: images).map(\.array) == alone)
    #expect(try encoder.features(of: []).isEmpty)
  }

  @Test("is loaded from a VLM whose tokenizer is corrupt")
  func withoutTokenizer() throws {
    let folder = try TemporaryFolder()
    try Golden("smolvlm").model.save(folder: folder.path)
    try folder.write("tokenizer.json", "corrupt")
    #expect(throws: FormatError.self) { try Model.load(folder.path) }
    #expect(try VisionEncoder.load(folder.path, on: Compute()).config == load("smolvlm").config)
  }

  @Test("is loaded from the mmproj file beside a GGUF model")
  func gguf() throws {
    let folder = try TemporaryFolder()
    try Golden("internvl").model.save(
      gguf: folder.path("a.gguf"), mmproj: folder.path("mmproj-a.gguf"), precision: .f32)
    let (images, expected) = try golden("internvl")
    let found = try VisionEncoder.load(folder.path("a.gguf"), on: Compute()).features(of: images)
    #expect(relativeDifference(found.flatMap(\.array), expected) < 1e-5)
  }

  @Test("refuses a text model, and an image of a size that it does not take")
  func refusals() throws {
    #expect(throws: FormatError.self) { try load("llama") }
    let (encoder, wide) = (try load("encoders/clip"), try golden("encoders/dinov2").images)
    #expect(throws: InputError.imageSize(channels: 3, height: 12, width: 28, expected: 12)) {
      try encoder.features(of: wide)
    }
  }

  @Test("is a model that can be initialized, saved and planned", arguments: standalone)
  func asModel(name: String) throws {
    let (config, compute) = (try ModelConfig(folder: "\(fixtures)/\(name)"), try Compute())
    let model = Model.random(config, RandomInitialisation(seed: 1))
    #expect(model.contextLength == 0 && model.endTokens.isEmpty)
    let folder = try TemporaryFolder()
    try model.save(folder: folder.path)
    #expect(try VisionEncoder.load(folder.path, on: compute).config == config.tower)
    let outline = ModelOutline(config)
    let inference = outline.generationMemory(outline.limits(batch: 1, context: 1), on: compute)
    #expect(inference.weights >= 4 * model.parameters.count && inference.keyValues == 0)
    let training = outline.trainingMemory(.all, rows: 100, on: compute)
    #expect(training.trainedWeights == 4 * model.parameters.count && training.activations > 0)
  }

  /// `dinov2-small` is the folder of `facebook/dinov2-small`.
  @Test(
    "with the real weights of DINOv2 gives the features of transformers for an image file",
    .needs(.models), .needs(.python))
  func realWeights() throws {
    let (model, folder) = (try Provision.models.path("dinov2-small"), try TemporaryFolder())
    let (image, out) = ("\(fixtures)/smolvlm/picture-0.png", folder.path("features.safetensors"))
    let python = try Process.run(
      URL(filePath: Provision.python.path()),
      arguments: ["\(fixtures)/make_encoders.py", model, image, out])
    python.waitUntilExit()
    let encoder = try VisionEncoder.load(model, on: Compute())
    let pixels = try encoder.imageProcessor.pixelValues(
      Array(Data(contentsOf: URL(filePath: image))))
    let difference = relativeDifference(
      try encoder.features(of: [pixels])[0].array,
      try TensorStore(safetensors: out).floats("features"))
    #expect(difference < 1e-4)
  }
}
