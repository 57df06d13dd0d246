import JSON
import ModelTypes

/// Absent keys have the defaults of the architecture's configuration class in `transformers`.
func visionLanguageConfig(
  _ config: ConfigObject, _ architecture: VisionLanguageArchitecture
) throws(FormatError) -> VisionLanguageConfig {
  let vision = try config.objectOrEmpty("vision_config")
  var vlm =
    switch architecture {
    case .llava: try llavaConfig(config)
    case .idefics3, .smolvlm: try idefics3Config(config, vision)
    case .gemma3: try gemma3Config(config, vision)
    case .internvl: try internVLConfig(config, vision)
    case .qwen3VL: try qwen3VLConfig(config, vision)
    }
  vlm.architecture = architecture
  for key in [
    "boi_token_index", "eoi_token_index", "video_token_id", "vision_start_token_id",
    "vision_end_token_id",
  ] {
    vlm.otherTokens[key] = try config.token(key)
  }
  return vlm
}

private func textConfig(
  _ config: ConfigObject, default fallback: DecoderArchitecture
) throws(FormatError) -> DecoderConfig {
  let object = try config.objectOrEmpty("text_config")
  var text = try decoderConfig(
    object, object.word("model_type", default: fallback, DecoderArchitecture.names))
  if try config.bool("tie_word_embeddings", default: false) { text.tiedEmbedding = true }
  return text
}

private func imageToken(
  _ config: ConfigObject, default fallback: Int, _ text: DecoderConfig
) throws(FormatError) -> Int32 {
  let key = config.value("image_token_index") == nil ? "image_token_id" : "image_token_index"
  return Int32(try config.integer(key, default: fallback, in: 0...text.vocabularySize - 1))
}

/// A model that merges the patches of its tower's last layer.
private func mergingConfig(
  _ config: ConfigObject, _ tower: VisionConfig, _ projector: ProjectorConfig,
  text architecture: DecoderArchitecture, imageToken token: Int
) throws(FormatError) -> VisionLanguageConfig {
  let (side, merged) = (tower.imageSize / tower.patchSize, projector.mergeSide)
  guard tower.traits.takesAnySize || side % merged == 0 else {
    throw config.failure(
      "vision_config.image_size", .unsupported(found: "\(side) patches per side"),
      expected: "a multiple of \(merged), the projector's merge factor")
  }
  var text = try textConfig(config, default: architecture)
  text.tiedEmbedding = try config.bool("tie_word_embeddings", default: text.tiedEmbedding)
  return VisionLanguageConfig(
    tower: tower, projector: projector, decoder: text,
    imageToken: try imageToken(config, default: token, text), featureLayer: -1,
    featureSelection: tower.traits.classRows == 0 ? .all : .patches,
    imageTokenCount: tower.patchCount / (merged * merged))
}

private let mergeSides = 1...16

private func idefics3Config(
  _ config: ConfigObject, _ vision: ConfigObject
) throws(FormatError) -> VisionLanguageConfig {
  var defaults = siglipDefaults
  (defaults.hiddenSize, defaults.headCount, defaults.patchSize) = (1152, 16, 32)
  let side = try config.integer("scale_factor", default: 2, in: mergeSides)
  return try mergingConfig(
    config, visionConfig(vision, defaults: defaults),
    ProjectorConfig(.linear, hasBias: false, mergeSide: side), text: .llama, imageToken: 128_257)
}

private func gemma3Config(
  _ config: ConfigObject, _ vision: ConfigObject
) throws(FormatError) -> VisionLanguageConfig {
  let tower = try visionConfig(vision, defaults: siglipDefaults)
  let tokens = try config.integer("mm_tokens_per_image", default: 256)
  guard let side = mergeSides.first(where: { $0 * $0 * tokens == tower.patchCount }) else {
    throw config.failure(
      "mm_tokens_per_image", .unsupported(found: "\(tokens)"),
      expected: "the tower's \(tower.patchCount) patches, divided by a square number")
  }
  return try mergingConfig(
    config, tower, ProjectorConfig(.linear, hasBias: false, mergeSide: side), text: .gemma3,
    imageToken: 262_144)
}

private func internVLConfig(
  _ config: ConfigObject, _ vision: ConfigObject
) throws(FormatError) -> VisionLanguageConfig {
  // The tower of 6 billion parameters, in the models from 38B on, has other norms.
  try vision.require("use_qk_norm", .bool(false))
  try vision.require("norm_type", .string("layer_norm"))
  try vision.require("use_mean_pooling", .bool(true))
  try vision.require("use_absolute_position_embeddings", .bool(true))
  try config.require("vision_feature_layer", .integer(-1))
  try config.require("vision_feature_select_strategy", .string("default"))
  try config.require("downsample_ratio", .number(0.5))
  var tower = try visionConfig(
    vision,
    defaults: VisionConfig(
      family: .internViT, hiddenSize: 1024, intermediateSize: 4096, layerCount: 24, headCount: 16,
      imageSize: 448, patchSize: 14, normEpsilon: 1e-6, activation: .gelu))
  tower.queryKeyValueBias = try vision.bool("attention_bias", default: false)
  let activation = try config.word("projector_hidden_act", default: Activation.gelu, activations)
  return try mergingConfig(
    config, tower, ProjectorConfig(.mlp(activation), mergeSide: 2), text: .qwen2,
    imageToken: 151_667)
}

private func qwen3VLConfig(
  _ config: ConfigObject, _ vision: ConfigObject
) throws(FormatError) -> VisionLanguageConfig {
  try vision.require("temporal_patch_size", .integer(2))
  try vision.require("in_channels", .integer(3))
  _ = try vision.objectOrEmpty("rope_parameters").number("rope_theta", default: 1e4, in: 1e4...1e4)
  let patch = try vision.integer("patch_size", default: 16, in: 1...256)
  let positions = try vision.integer("num_position_embeddings", default: 2304, in: 1...65_536)
  let tower = VisionConfig(
    family: .qwen3VL,
    hiddenSize: try vision.integer("hidden_size", default: 1152, in: SizeLimits.hidden),
    intermediateSize: try vision.integer("intermediate_size", default: 4304, in: SizeLimits.rows),
    layerCount: try vision.integer("depth", default: 27, in: 1...10_000),
    headCount: try vision.integer("num_heads", default: 16),
    imageSize: Int(Double(positions).squareRoot()) * patch, patchSize: patch, normEpsilon: 1e-6,
    activation: try vision.word("hidden_act", default: .geluTanh, activations))
  guard tower.hiddenSize % (4 * tower.headCount) == 0 else {
    throw vision.failure(
      "num_heads", .malformed(found: "\(tower.headCount)"),
      expected: "a head size that is a multiple of 4")
  }
  let side = try vision.integer("spatial_merge_size", default: 2, in: mergeSides)
  var vlm = try mergingConfig(
    config, tower, ProjectorConfig(mergeSide: side), text: .qwen3VL, imageToken: 151_655)
  let key = "deepstack_visual_indexes"
  vlm.deepstackLayers = try vision.integers(
    key, default: [8, 16, 24], in: 0...tower.layerCount - 1,
    count: 0...min(64, vlm.decoder.layerCount))
  try vision.require(key, .integers(Set(vlm.deepstackLayers).sorted()))
  return vlm
}

/// - Source: transformers, `LlavaConfig` and `LlavaNextConfig`; LLaVA's own code for
///   `mm_projector_type`.
private func llavaConfig(_ config: ConfigObject) throws(FormatError) -> VisionLanguageConfig {
  if config.value("mm_vision_tower") != nil, config.value("text_config") == nil {
    var error = config.failure(
      "mm_vision_tower", .unsupported(found: "a checkpoint for LLaVA's own code"),
      expected: "one for transformers, with text_config")
    error.remedy = "use its conversion, such as those of llava-hf on the Hub"
    throw error
  }
  let text = try textConfig(config, default: .llama)
  var vision = llavaDefaultVision
  if let object = try config.object("vision_config") { vision = try visionConfig(object) }
  let layers = vision.layerCount
  let selection: FeatureSelection = try config.word(
    "vision_feature_select_strategy", default: .patches, "default or full")
  return VisionLanguageConfig(
    tower: vision, projector: try projectorConfig(config), decoder: text,
    imageToken: try imageToken(config, default: 32_000, text),
    featureLayer: try featureLayer(config, layers: layers),
    featureSelection: selection,
    imageTokenCount: try config.integer(
      "image_seq_length",
      default: vision.featureCount(patches: vision.patchCount, selection),
      in: 1...1 << 20))
}

/// Reads one layer index, which may be written as a list of one.
private func featureLayer(_ config: ConfigObject, layers: Int) throws(FormatError) -> Int {
  let key = "vision_feature_layer"
  let allowed = -layers - 1...layers
  guard case .array(let list) = config.value(key) else {
    return try config.integer(key, default: -2, in: allowed)
  }
  guard list.count == 1, let layer = list[0].integerValue, allowed.contains(layer) else {
    throw config.failure(
      key, .unsupported(found: "an array of \(list.count)"),
      expected: "one layer from \(allowed.lowerBound) to \(allowed.upperBound)")
  }
  return layer
}

private func projectorConfig(_ config: ConfigObject) throws(FormatError) -> ProjectorConfig {
  ProjectorConfig(
    try projectorKind(config),
    hasBias: try config.bool("multimodal_projector_bias", default: true))
}

private func projectorKind(_ config: ConfigObject) throws(FormatError) -> ProjectorKind {
  switch try config.string("mm_projector_type") {
  case "linear": return .linear
  case nil, "mlp2x_gelu":
    return .mlp(try config.word("projector_hidden_act", default: .gelu, activations))
  case .some(let other):
    throw config.failure(
      "mm_projector_type", .unsupported(found: "\"\(other)\""), expected: "linear or mlp2x_gelu")
  }
}

/// CLIP ViT-L/14 at 336 pixels, the default of `llava` if the config names no tower.
private let llavaDefaultVision = VisionConfig(
  family: .clip, hiddenSize: 1024, intermediateSize: 4096, layerCount: 24, headCount: 16,
  imageSize: 336, patchSize: 14, normEpsilon: 1e-5, activation: .quickGELU, projectionSize: 768)
