import ComdBasics

// Qwen3-VL: a tower for images at their native resolution, a projector for each of several of its
// layers (DeepStack), and a Qwen3 decoder whose positions have three axes (M-RoPE).
// Source: transformers, `Qwen3VLTextConfig`, `Qwen3VLVisionConfig`, `Qwen3VLConfig` and
// `Qwen2VLImageProcessor`.

// MARK: - Decoder

extension DecoderArchitecture {
  public static let qwen3VL = DecoderArchitecture(
    name: "qwen3_vl_text", className: "Qwen3VLTextModel",
    traits: DecoderTraits(normsQueriesAndKeys: true),
    defaults: DecoderDefaults(
      vocabulary: 151_936, intermediate: 22_016, keyValueHeads: 32, headSize: 128,
      context: 128_000, ropeBase: 500_000),
    read: readDecoder, members: { [$0.headSizeMember, $0.biasMember] },
    gguf: GGUFArchitecture(name: "qwen3vl", read: readGGUF))
}

private func readDecoder(
  _ config: ConfigObject, _ decoder: inout DecoderConfig
) throws(FormatError) {
  try decoder.readAttentionBias(config)
  decoder.ropeSections = try config.objectOrEmpty(ropeKey(config)).integers(
    "mrope_section", default: [24, 20, 20], in: 0...65_536, count: 3...3)
}

private func readGGUF(_ file: GGUFFile, _ decoder: inout DecoderConfig) throws(FormatError) {
  let key = "qwen3vl.rope.dimension_sections"
  guard case .integers(let sections) = file.metadata[key], sections.count >= 3,
    sections.allSatisfy({ $0 >= 0 && $0 <= 65_536 })
  else {
    throw file.unexpected(key, expected: "the numbers of frequencies for time, row and column")
  }
  decoder.ropeSections = sections.prefix(3).map { Int($0) }
}

// MARK: - Vision tower

extension VisionFamily {
  public static let qwen3VL = VisionFamily(
    name: "qwen3VL", modelType: "qwen3_vl", className: "Qwen3VLVisionModel",
    traits: VisionTraits(
      classRows: 0, hasOutputNorm: false, takesAnySize: true, interpolatesLinearly: true,
      frames: 2, ropeBase: 10_000),
    tensorNames: VisionTensorNames(
      patches: "patch_embed.proj", positions: "pos_embed.weight", layers: "blocks",
      attentionNorm: "norm1", queryKeyValue: ["attn.qkv"], output: "attn.proj",
      feedForwardNorm: "norm2", feedForward: "mlp.linear_fc"),
    read: readTower, members: encoderMembers)
}

private func readTower(_ config: ConfigObject) throws(FormatError) -> VisionConfig {
  try config.require("temporal_patch_size", .integer(2))
  try config.require("in_channels", .integer(3))
  _ = try config.objectOrEmpty("rope_parameters").number("rope_theta", default: 1e4, in: 1e4...1e4)
  let patch = try config.integer("patch_size", default: 16, in: 1...256)
  let positions = try config.integer("num_position_embeddings", default: 2304, in: 1...65_536)
  let tower = VisionConfig(
    family: .qwen3VL,
    hiddenSize: try config.integer("hidden_size", default: 1152, in: SizeLimits.hidden),
    intermediateSize: try config.integer("intermediate_size", default: 4304, in: SizeLimits.rows),
    layerCount: try config.integer("depth", default: 27, in: 1...10_000),
    headCount: try config.integer("num_heads", default: 16),
    imageSize: Int(Double(positions).squareRoot()) * patch, patchSize: patch, normEpsilon: 1e-6,
    activation: try config.word("hidden_act", default: .geluTanh, activations))
  guard tower.hiddenSize % (4 * tower.headCount) == 0 else {
    throw config.failure(
      "num_heads", .malformed(found: "\(tower.headCount)"),
      expected: "a head size that is a multiple of 4")
  }
  return tower
}

private func encoderMembers(_ vision: VisionConfig) -> ConfigMembers {
  [
    ("hidden_size", .int(vision.hiddenSize)), ("intermediate_size", .int(vision.intermediateSize)),
    ("depth", .int(vision.layerCount)), ("num_heads", .int(vision.headCount)),
    ("patch_size", .int(vision.patchSize)), ("num_position_embeddings", .int(vision.patchCount)),
    ("hidden_act", .string(vision.activation.rawValue)),
  ]
}

// MARK: - Vision-language model

extension VisionLanguageArchitecture {
  public static let qwen3VL = VisionLanguageArchitecture(
    name: "qwen3_vl", classPrefix: "Qwen3VL",
    traits: VisionLanguageTraits(
      markers: .around("<|vision_start|>", "<|vision_end|>"),
      placeholder: "<|vision_start|><|image_pad|><|vision_end|>"),
    prefixes: TensorPrefixes(tower: "model.visual.", decoder: "model.language_model."),
    projector: projectorLayout, read: readModel,
    members: { [("image_token_id", .int($0.imageToken))] }, towerMembers: visionMembers,
    ggufProjectorType: "qwen3vl_merger")
}

private func readModel(_ config: ConfigObject) throws(FormatError) -> VisionLanguageConfig {
  let vision = try config.objectOrEmpty("vision_config")
  let tower = try readTower(vision)
  let side = try vision.integer("spatial_merge_size", default: 2, in: SizeLimits.mergeSide)
  var vlm = try mergingConfig(
    config, tower, ProjectorConfig(mergeSide: side), text: .qwen3VL, imageToken: 151_655)
  let key = "deepstack_visual_indexes"
  vlm.deepstackLayers = try vision.integers(
    key, default: [8, 16, 24], in: 0...tower.layerCount - 1,
    count: 0...min(64, vlm.decoder.layerCount))
  try vision.require(key, .integers(Set(vlm.deepstackLayers).sorted()))
  return vlm
}

/// The projectors are a part of the tower in `transformers`, and so are their keys.
private func visionMembers(_ vlm: VisionLanguageConfig) -> ConfigMembers {
  vlm.tower.members() + [
    ("spatial_merge_size", .int(vlm.projector.mergeSide)),
    ("out_hidden_size", .int(vlm.decoder.hiddenSize)),
    ("deepstack_visual_indexes", .integers(vlm.deepstackLayers)),
  ]
}

private func projectorLayout(_ vlm: VisionLanguageConfig, level: Int) -> ProjectorLayout {
  let module = level == 0 ? "merger" : "deepstack_merger_list.\(level - 1)"
  let name = "model.visual." + module
  let gguf =
    level == 0
    ? ["v.post_ln", "mm.0", "mm.2"]
    : ["norm", "fc1", "fc2"].map { "v.deepstack.\(vlm.deepstackLayers[level - 1]).\($0)" }
  return ProjectorLayout(
    module: module,
    norm: .init(
      layer: .init("\(name).norm.weight", gguf: gguf[0]), epsilon: 1e-6, isPerPatch: level == 0),
    first: .init("\(name).linear_fc1.weight", gguf: gguf[1]),
    second: .init("\(name).linear_fc2.weight", gguf: gguf[2]), hiddenSize: vlm.featureSize)
}

// MARK: - Image processor

extension ImageProcessor.Kind {
  public static let qwen = ImageProcessor.Kind(
    name: "Qwen2VLImageProcessor", normalization: .clip, readSizes: sizeRules)
}

/// In spite of their names, both "edges" are numbers of pixels.
private func sizeRules(_ config: ConfigObject) throws(FormatError) -> ImageProcessor.SizeRules {
  let all = 1...Image.pixelsMax
  let most = try config.integer(
    "max_pixels", default: config.size("longest_edge", default: 1_003_520, in: all), in: all)
  let least = try config.integer(
    "min_pixels", default: config.size("shortest_edge", default: 3136, in: all), in: all)
  let patch = try config.integer("patch_size", default: 14, in: 1...256)
  let merge = try config.integer("merge_size", default: 2, in: 1...64)
  return (.area(min(least, most)...most, patch: patch, merge: merge), nil)
}
