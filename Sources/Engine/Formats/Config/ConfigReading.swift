import ComdBasics

extension ModelConfig {
  /// Reads `config.json`, and the end tokens of `generation_config.json` if that file exists.
  ///
  /// Absent keys have the defaults of `transformers`.
  /// - Throws: `FormatError` naming the key if the architecture, a quantization or a feature is not
  ///   supported.
  public init(folder: String) throws(FormatError) {
    self = try modelConfig(ConfigObject(path: folder + "/config.json"))
    let generation = folder + "/generation_config.json"
    guard isThere(generation) else { return }
    endGeneration(at: try ConfigObject(path: generation).tokens("eos_token_id") ?? [])
  }

  /// Adds end-of-sequence tokens.
  public mutating func endGeneration(at tokens: [Int32]) {
    updateDecoder { decoder in
      decoder.endTokens += tokens.filter { [known = decoder.endTokens] in !known.contains($0) }
    }
  }

  /// Reads the bytes of a `config.json`; errors show `name` as the file.
  public init(json bytes: [UInt8], name: String) throws(FormatError) {
    self = try modelConfig(ConfigObject(bytes: bytes, name: name))
  }
}

/// Rejects checkpoints whose matrices are packed by bitsandbytes, GPTQ, AWQ, MLX and their like.
private func checkUnquantized(_ config: ConfigObject) throws(FormatError) {
  for object in [config, try config.objectOrEmpty("text_config")] {
    for key in ["quantization", "quantization_config", "compression_config"] {
      guard let settings = object.value(key), settings.isEnabled else { continue }
      var method = key == "quantization" ? "MLX" : "an unnamed method"
      if settings.member("load_in_8bit") != nil || settings.member("load_in_4bit") != nil {
        method = "bitsandbytes"
      }
      if let name = settings["quant_method"] ?? settings["quant_algo"] { method = name.kind }
      throw object.failure(
        key, .unsupported(found: "weights quantized with \(method)"),
        expected: "weights in f32, f16 or bf16",
        remedy: "use the unquantized model or a GGUF file of it, or serve this one as a teacher "
          + "through an `endpoint:`; if the weights have been dequantized, remove the key")
    }
  }
}

private func modelConfig(_ config: ConfigObject) throws(FormatError) -> ModelConfig {
  try checkUnquantized(config)
  let type = try config.string("model_type")
  if let architecture = DecoderArchitecture.all.first(where: { $0.name == type }) {
    return .decoder(try decoderConfig(config, architecture))
  }
  if let architecture = VisionLanguageArchitecture.all.first(where: { $0.name == type }) {
    if let decoder = architecture.decoderWithoutTower, config.value("vision_config") == nil {
      return .decoder(try decoderConfig(config.objectOrEmpty("text_config"), decoder))
    }
    return .visionLanguage(try visionLanguageConfig(config, architecture))
  }
  let supported =
    (DecoderArchitecture.all.map(\.name) + VisionLanguageArchitecture.all.map(\.name)
    + VisionFamily.all.map(\.modelType) + VisionFamily.all.compactMap(\.dualEncoderType))
    .joined(separator: ", ")
  guard let type else { throw config.failure("model_type", .missing, expected: supported) }
  for family in VisionFamily.all {
    if type == family.modelType {
      let encoder = try family.read(config)
      if config.value(ClassifierConfig.key) == nil { return .vision(encoder) }
      return .classifier(try ClassifierConfig(config, encoder: encoder))
    }
    if type == family.dualEncoderType {
      return .vision(try family.read(config.objectOrEmpty("vision_config")))
    }
  }
  throw config.failure(
    "model_type", .unsupported(found: "\"\(type)\""), expected: supported,
    remedy: "the PyTorch engine has more families: pass --device cuda or --device torch-cpu, and "
      + "see docs/gpu.md. Any model can be the teacher through an `endpoint:`")
}

/// The sizes that a model may have, in config.json and in GGUF. Within them, no count of its
/// parameters overflows.
enum SizeLimits {
  static let hidden = 1...1 << 16
  /// The vocabulary, and the inner size of the feed-forward.
  static let rows = 1...1 << 24
  static let heads = 1...1_024
  static let headSize = 1...4_096
  static let ropeBase = 1.0...1e12
  static let mergeSide = 1...16
}

/// Reads the keys that most towers have.
func visionConfig(_ config: ConfigObject, defaults: VisionConfig) throws(FormatError)
  -> VisionConfig
{
  /// A number, or height and width of a square.
  func edge(_ key: String, _ fallback: Int) throws(FormatError) -> Int {
    if case .array(let sides) = config.value(key), sides.first == sides.last {
      return try config.integers(key, default: [], in: 1...65_536, count: 2...2)[0]
    }
    return try config.integer(key, default: fallback, in: 1...65_536)
  }
  let vision = VisionConfig(
    family: defaults.family,
    hiddenSize: try config.integer(
      "hidden_size", default: defaults.hiddenSize, in: SizeLimits.hidden),
    intermediateSize: try config.integer(
      "intermediate_size", default: defaults.intermediateSize, in: SizeLimits.rows),
    layerCount: try config.integer(
      "num_hidden_layers", default: defaults.layerCount, in: 1...10_000),
    headCount: try config.integer("num_attention_heads", default: defaults.headCount),
    channelCount: try config.integer("num_channels", default: 3, in: 3...3),
    imageSize: try edge("image_size", defaults.imageSize),
    patchSize: try edge("patch_size", defaults.patchSize),
    normEpsilon: try config.number("layer_norm_eps", default: defaults.normEpsilon, in: 0...1),
    activation: try config.word("hidden_act", default: defaults.activation, activations),
    projectionSize: try config.integer("projection_dim", default: 512))
  try checkDimensions(of: vision, in: config)
  return vision
}

let activations = "quick_gelu, gelu or gelu_pytorch_tanh"

/// It must not return `vision`. In a release build, Swift 6.3.1 compiles a function with typed
/// throws that returns its own large argument to a tail call of `memcpy`, which does not restore
/// the error register.
func checkDimensions(of vision: VisionConfig, in config: ConfigObject) throws(FormatError) {
  guard vision.hiddenSize % vision.headCount == 0 else {
    throw config.failure(
      "num_attention_heads", .malformed(found: "\(vision.headCount)"),
      expected: "a divisor of hidden_size (\(vision.hiddenSize))")
  }
  guard vision.patchSize <= vision.imageSize else {
    throw config.failure(
      "patch_size", .malformed(found: "\(vision.patchSize)"),
      expected: "at most image_size (\(vision.imageSize))")
  }
}
