import ComdBasics

// InternVL3, in the conversion for transformers. Its tower, InternViT, encodes tiles, whose patches
// are merged by pixel shuffle and an MLP.
// Source: transformers, `InternVLVisionConfig`, `InternVLConfig` and `GotOcr2ImageProcessor`.

// MARK: - Vision tower

extension VisionFamily {
  public static let internViT = VisionFamily(
    name: "internViT", modelType: "internvl_vision", className: "InternVLVisionModel",
    traits: VisionTraits(hasOutputNorm: false, hasLayerScale: true),
    tensorNames: VisionTensorNames(
      classEmbedding: "embeddings.cls_token", patches: "embeddings.patch_embeddings.projection",
      positions: "embeddings.position_embeddings", layers: "encoder.layer",
      attentionNorm: "layernorm_before",
      queryKeyValue: ["q", "k", "v"].map { "attention.\($0)_proj" },
      output: "attention.projection_layer", attentionScale: "lambda_1",
      feedForwardNorm: "layernorm_after", feedForwardScale: "lambda_2", hasBatchAxis: true),
    read: readTower,
    members: {
      $0.usualMembers + [
        ("intermediate_size", .int($0.intermediateSize)),
        ("attention_bias", .bool($0.queryKeyValueBias)),
      ]
    })
}

private func readTower(_ config: ConfigObject) throws(FormatError) -> VisionConfig {
  // The tower of 6 billion parameters, in the models from 38B on, has other norms.
  try config.require("use_qk_norm", .bool(false))
  try config.require("norm_type", .string("layer_norm"))
  try config.require("use_mean_pooling", .bool(true))
  try config.require("use_absolute_position_embeddings", .bool(true))
  var tower = try visionConfig(
    config,
    defaults: VisionConfig(
      family: .internViT, hiddenSize: 1024, intermediateSize: 4096, layerCount: 24, headCount: 16,
      imageSize: 448, patchSize: 14, normEpsilon: 1e-6, activation: .gelu))
  tower.queryKeyValueBias = try config.bool("attention_bias", default: false)
  return tower
}

// MARK: - Vision-language model

extension VisionLanguageArchitecture {
  public static let internvl = VisionLanguageArchitecture(
    name: "internvl", classPrefix: "InternVL",
    traits: VisionLanguageTraits(markers: .around("<img>", "</img>"), infersTiedEmbedding: true),
    prefixes: .nested, projector: projectorLayout, read: readModel,
    members: { [("image_token_id", .int($0.imageToken))] + llavaMembers($0) },
    processorMembers: { vlm, _ in [("image_seq_length", .int(vlm.imageTokenCount))] },
    ggufProjectorType: "internvl")
}

private func readModel(_ config: ConfigObject) throws(FormatError) -> VisionLanguageConfig {
  let tower = try readTower(config.objectOrEmpty("vision_config"))
  try config.require("vision_feature_layer", .integer(-1))
  try config.require("vision_feature_select_strategy", .string("default"))
  try config.require("downsample_ratio", .number(0.5))
  let activation = try config.word("projector_hidden_act", default: Activation.gelu, activations)
  return try mergingConfig(
    config, tower, ProjectorConfig(.mlp(activation), mergeSide: 2), text: .qwen2,
    imageToken: 151_667)
}

private func projectorLayout(_ vlm: VisionLanguageConfig, level: Int) -> ProjectorLayout {
  let module = "multi_modal_projector"
  return ProjectorLayout(
    module: module,
    norm: .init(layer: .init("\(module).layer_norm.weight", gguf: "mm.model.mlp.0"), epsilon: 1e-5),
    first: .init("\(module).linear_1.weight", gguf: "mm.model.mlp.1"),
    second: .init("\(module).linear_2.weight", gguf: "mm.model.mlp.3"))
}

// MARK: - Image processor

extension ImageProcessor.Kind {
  public static let internvl = ImageProcessor.Kind(
    name: "GotOcr2ImageProcessor", normalization: .clip, readSizes: sizeRules)
}

/// InternVL's processor cuts tiles, whatever `crop_to_patches` says.
private func sizeRules(_ config: ConfigObject) throws(FormatError) -> ImageProcessor.SizeRules {
  let edge = try config.size("height", default: 384, in: 1...1024)
  _ = try config.size("width", default: 384, in: edge...edge)
  let least = try config.integer("min_patches", default: 1, in: 1...64)
  let most = try config.integer("max_patches", default: 12, in: least...64)
  return (.none, .closestRatio(edge: edge, tiles: least...most))
}
