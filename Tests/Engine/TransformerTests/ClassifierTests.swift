import ComdBasics
import ComdFormats
import ComdKernels
import ComdTransformer
import Foundation
import TestSupport
import Testing

/// The golden values are from `make_classifiers.py`.
@Suite("A classifier")
struct ClassifierTests {
  static let names = ["dinov2", "clip", "siglip"]

  private let golden: TensorStore
  private let compute: Compute

  init() throws {
    golden = try TensorStore(safetensors: "\(fixtures)/encoders/classifiers.safetensors")
    compute = try Compute()
  }

  private func images(_ name: String) throws -> [PixelValues] {
    let (side, values) = try (golden.shape(of: name)[2], golden.floats(name))
    return [values.prefix(values.count / 2), values.suffix(values.count / 2)].map {
      PixelValues(channels: 3, height: side, width: side, values: Array($0))
    }
  }

  /// Both layers are feature layers.
  private func config(_ name: String, side: Int? = nil) throws -> ClassifierConfig {
    let config = try ClassifierConfig(
      encoderAt: "\(fixtures)/encoders/\(name)", side: side, layers: nil)
    #expect(config.featureLayers == [1, 2] && config.hasAttentionPooling == (name == "siglip"))
    return config
  }

  private func model(_ name: String, _ config: ClassifierConfig) throws -> Model {
    try Model.classifier(config, from: "\(fixtures)/encoders/\(name)", heads: nil)
  }

  private func withHeads(_ name: String) throws -> Model {
    var config = try config(name)
    (config.headSizes, config.labels) = ([3, 2], ["a", "b", "c", "d", "e"])
    let heads = try LinearHeads(
      sizes: [3, 2], weight: FloatBuffer(golden.floats("\(name)/weight")),
      bias: FloatBuffer(golden.floats("\(name)/bias")))
    return try Model.classifier(config, from: "\(fixtures)/encoders/\(name)", heads: heads)
  }

  @Test("has the features of transformers at another resolution", arguments: names)
  func features(name: String) throws {
    let found = try PooledEncoder(model(name, config(name, side: 17)), on: compute)
      .features(of: images("\(name)/resized/pixel_values"))
    #expect(
      try relativeDifference(Array(found.joined()), golden.floats("\(name)/resized/features"))
        < 1e-5)
  }

  @Test("has the logprobs of transformers", arguments: names)
  func logprobs(name: String) throws {
    let (model, images) = try (withHeads(name), images("\(name)/pixel_values"))
    let heads = try #require(LinearHeads(model))
    let logprobs = PooledEncoder(model, on: compute).features(of: images)
      .flatMap { heads.logprobs($0, on: compute).joined() }.map { Float($0) }
    #expect(try relativeDifference(logprobs, golden.floats("\(name)/logprobs")) < 1e-5)
  }

  @Test(
    "gives bit-identical features alone, in a batch, on more threads and with fewer layers",
    arguments: names, [Precision.f32, .bf16, .w8a8])
  func reproducible(name: String, precision: Precision) throws {
    let (config, images) = try (config(name), images("\(name)/pixel_values"))
    func features(_ config: ClassifierConfig, _ images: [PixelValues], threads: Int = 1) throws
      -> [[Float]]
    {
      let (folder, compute) = try (TemporaryFolder(), Compute(threads: threads))
      try model(name, config).save(folder: folder.path, precision: .f16)
      let loaded = try Model.load(folder.path, for: .generation(precision, on: compute))
      return PooledEncoder(loaded, on: compute).features(of: images)
    }
    let all = try features(config, images)
    #expect(try features(config, [images[1]], threads: 3) == [all[1]])
    for (level, range) in config.featureRanges.enumerated() {
      #expect(try features(config.keeping(level...level), images) == all.map { Array($0[range]) })
    }
  }

  @Test(
    "gives the same features to the images that stay, whichever others leave the batch",
    arguments: names, [0, 1])
  func leaving(name: String, leaver: Int) throws {
    let config = try config(name)
    let images = try images("\(name)/pixel_values")
    let encoder = try PooledEncoder(model(name, config), on: compute)
    var expected = encoder.features(of: images)
    expected[leaver] = Array(expected[leaver][config.featureRanges[0]])
    let found = encoder.features(of: images + images) { $0 == expected[leaver] }
    #expect(found == expected + expected)
  }

  @Test("answers at an early exit only if all of its heads are sure", arguments: [2.5, 3.5])
  func earlyExit(margin: Double) throws {
    let plain = try withHeads("siglip")
    var config = try #require(plain.config.classifier)
    var heads = try #require(LinearHeads(plain))
    let features = try PooledEncoder(plain, on: compute)
      .features(of: images("siglip/pixel_values"))[0]
    let early = Array(features[config.featureRanges[0]])
    // The margins of these heads are 9 and 3.
    let exit = LinearHeads(
      sizes: [3, 2], weight: FloatBuffer(zeros: 5 * early.count),
      bias: FloatBuffer([0, 9, 0, 3, 0]))
    let leaves = margin < 3
    let expected =
      leaves ? exit.logprobs(early, on: compute) : heads.logprobs(features, on: compute)

    config.earlyExits = [.init(level: 0, margin: margin)]
    heads.earlyExits = [.init(exit, margin: margin)]
    let folder = try TemporaryFolder()
    try Model.classifier(config, from: "\(fixtures)/encoders/siglip", heads: heads)
      .save(folder: folder.path)
    for loaded in try [LinearHeads(Model.load(folder.path)), LinearHeads(ModelFiles(folder.path))] {
      #expect(loaded?.exits(after: early, on: compute) == leaves)
      #expect(loaded?.logprobs(features, on: compute) == expected)
    }
  }

  @Test("keeps its config, and its heads in f32, when it is saved in f16", arguments: names)
  func saving(name: String) throws {
    let (model, folder) = try (withHeads(name), TemporaryFolder())
    try model.save(folder: folder.path, precision: .f16)
    let loaded = try Model.load(folder.path)
    #expect(loaded.config == model.config && loaded.imageProcessor == model.imageProcessor)
    #expect(loaded.tensor("classifier.weight")?.array == model.tensor("classifier.weight")?.array)
  }

  @Test(
    "with an invalid config is refused",
    arguments: [
      ("config.json", #""feature_layers"#, #""feature_layers": [2, 1], "x"#),
      ("config.json", #""feature_layers"#, #""feature_layers": [1], "x"#),
      ("config.json", #""head_sizes"#, #""head_sizes": [4, 2], "x"#),
      ("config.json", #""attention_pooling": false"#, #""attention_pooling": true"#),
      ("config.json", #""format_version": 1"#, #""format_version": 2"#),
      ("config.json", #""head_sizes"#, #""early_exits": {"2": 1}, "head_sizes"#),
      ("config.json", #""head_sizes"#, #""early_exits": {"1": 1}, "head_sizes"#),
      ("preprocessor_config.json", #""height": 20"#, #""height": 24"#),
    ])
  func invalid(file: String, old: String, new: String) throws {
    let folder = try TemporaryFolder()
    try withHeads("dinov2").save(folder: folder.path)
    let text = try String(contentsOfFile: folder.path(file), encoding: .utf8)
    try folder.write(file, text.replacing(old, with: new))
    #expect(throws: FormatError.self) { try Model.load(folder.path) }
  }

  @Test("cannot be made of a text model, of too many layers, or of less than a patch")
  func refusals() {
    for (name, side, layers) in [
      ("llama", 16, 1), ("encoders/clip", 16, 3), ("encoders/clip", 3, 1),
    ] {
      #expect(throws: FormatError.self) {
        try ClassifierConfig(encoderAt: "\(fixtures)/\(name)", side: side, layers: layers)
      }
    }
  }
}
