import JSON
import ModelTypes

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
    switch self {
    case .decoder(var decoder):
      decoder.endTokens = union(decoder.endTokens, tokens)
      self = .decoder(decoder)
    case .visionLanguage(var vlm):
      vlm.decoder.endTokens = union(vlm.decoder.endTokens, tokens)
      self = .visionLanguage(vlm)
    case .vision: break
    }
  }

  /// Reads the bytes of a `config.json`; errors show `name` as the file.
  public init(json bytes: [UInt8], name: String) throws(FormatError) {
    self = try modelConfig(ConfigObject(file: name, json: parseJSON(bytes, file: name)))
  }
}

private func union(_ tokens: [Int32], _ more: [Int32]) -> [Int32] {
  tokens + more.filter { !tokens.contains($0) }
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
      var error = object.failure(
        key, .unsupported(found: "weights quantized with \(method)"),
        expected: "weights in f32, f16 or bf16")
      error.remedy =
        "use the unquantized model or a GGUF file of it, or serve this one as a teacher through "
        + "an `endpoint:`; if the weights have been dequantized, remove the key"
      throw error
    }
  }
}

private func modelConfig(_ config: ConfigObject) throws(FormatError) -> ModelConfig {
  try checkUnquantized(config)
  let seeing = VisionLanguageArchitecture.allCases.map(\.rawValue).joined(separator: ", ")
  let supported = "\(DecoderArchitecture.names), llava_next, \(seeing), \(towers), clip or siglip"
  let type = try config.string("model_type")
  if let architecture = type.flatMap(DecoderArchitecture.init) {
    return .decoder(try decoderConfig(config, architecture))
  }
  if type == "gemma3", config.value("vision_config") == nil {
    // Saved without its tower.
    return .decoder(try decoderConfig(config.objectOrEmpty("text_config"), .gemma3))
  }
  if let architecture = type.flatMap(VisionLanguageArchitecture.init) {
    return .visionLanguage(try visionLanguageConfig(config, architecture))
  }
  switch type {
  case "clip_vision_model", "dinov2", "siglip_vision_model":
    return .vision(try visionConfig(config))
  case "clip":
    return .vision(try clipConfig(config.objectOrEmpty("vision_config")))
  case "siglip":
    return .vision(try clipConfig(config.objectOrEmpty("vision_config"), isSigLIP: true))
  case "llava_next":
    var vlm = try visionLanguageConfig(config, .llava)
    let patches = vlm.tower.patchCount
    guard vlm.tower.featureCount(patches: patches, vlm.featureSelection) == patches else {
      throw config.failure(
        "vision_feature_select_strategy",
        .unsupported(found: "\"\(vlm.featureSelection.rawValue)\""),
        expected: "patch features only: default, or full for a tower without a class token")
    }
    vlm.resolutions = try imageResolutions(config, tile: vlm.tower.imageSize)
    return .visionLanguage(vlm)
  case nil: throw config.failure("model_type", .missing, expected: supported)
  case .some(let other):
    var error = config.failure(
      "model_type", .unsupported(found: "\"\(other)\""), expected: supported)
    error.remedy =
      "any model can be the teacher through an `endpoint:`, and an external `engine:` can "
      + "run and fine-tune it; see docs/endpoints.md"
    throw error
  }
}

/// The sizes that a model may have, in config.json and in GGUF. Within them, no count of its
/// parameters overflows.
enum SizeLimits {
  static let hidden = 1...1 << 16
  /// The vocabulary, and the inner size of the feed-forward.
  static let rows = 1...1 << 24
  static let heads = 1...1_024
  static let headSize = 1...4_096
}

private let towers = "clip_vision_model, siglip_vision_model, dinov2"

func visionConfig(_ config: ConfigObject) throws(FormatError) -> VisionConfig {
  switch try config.string("model_type") {
  case "dinov2": return try dinov2Config(config)
  case "siglip_vision_model": return try clipConfig(config, isSigLIP: true)
  case nil, "clip_vision_model": return try clipConfig(config)
  case .some(let other):
    throw config.failure(
      "model_type", .unsupported(found: "\"\(other)\""), expected: towers)
  }
}

/// SigLIP's pooling head is ignored: language models do not read its output.
/// - Source: transformers, `CLIPVisionConfig` and `SiglipVisionConfig`.
private func clipConfig(_ config: ConfigObject, isSigLIP: Bool = false) throws(FormatError)
  -> VisionConfig
{
  var defaults = siglipDefaults
  if !isSigLIP {
    (defaults.family, defaults.patchSize) = (.clip, 32)
    (defaults.normEpsilon, defaults.activation) = (1e-5, .quickGELU)
  }
  return try visionConfig(config, defaults: defaults)
}

let siglipDefaults = VisionConfig(
  family: .siglip, hiddenSize: 768, intermediateSize: 3072, layerCount: 12, headCount: 12,
  imageSize: 224, patchSize: 16, normEpsilon: 1e-6, activation: .geluTanh)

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
  return try checkedVision(
    config,
    VisionConfig(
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
      projectionSize: try config.integer("projection_dim", default: 512)))
}

/// - Source: transformers, `Dinov2Config`.
private func dinov2Config(_ config: ConfigObject) throws(FormatError) -> VisionConfig {
  if try config.bool("use_swiglu_ffn", default: false) {
    throw config.failure(
      "use_swiglu_ffn", .unsupported(found: "true"), expected: "a two-layer MLP")
  }
  let hidden = try config.integer("hidden_size", default: 768, in: SizeLimits.hidden)
  return try checkedVision(
    config,
    VisionConfig(
      family: .dinov2, hiddenSize: hidden,
      intermediateSize: hidden * (try config.integer("mlp_ratio", default: 4, in: 1...64)),
      layerCount: try config.integer("num_hidden_layers", default: 12, in: 1...10_000),
      headCount: try config.integer("num_attention_heads", default: 12),
      channelCount: try config.integer("num_channels", default: 3, in: 3...3),
      imageSize: try config.integer("image_size", default: 224, in: 1...65_536),
      patchSize: try config.integer("patch_size", default: 14, in: 1...65_536),
      normEpsilon: try config.number("layer_norm_eps", default: 1e-6, in: 0...1),
      activation: try config.word("hidden_act", default: .gelu, activations),
      queryKeyValueBias: try config.bool("qkv_bias", default: true),
      layerScaleInitial: try config.number("layerscale_value", default: 1, in: -1e6...1e6)))
}

let activations = "quick_gelu, gelu or gelu_pytorch_tanh"

private func checkedVision(
  _ config: ConfigObject, _ vision: VisionConfig
) throws(FormatError) -> VisionConfig {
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
  return vision
}
