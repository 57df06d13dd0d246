import ComdBasics

// DINOv2, without registers and without the SwiGLU of its largest model.
// Source: Oquab et al. 2023; transformers, `Dinov2Config` and `BitImageProcessor`.

extension VisionFamily {
  public static let dinov2 = VisionFamily(
    name: "dinov2", modelType: "dinov2", className: "Dinov2Model",
    classifierClassName: "Dinov2ForImageClassification",
    traits: VisionTraits(hasLayerScale: true, takesAnySize: true),
    tensorNames: VisionTensorNames(
      baseModel: "dinov2.", classEmbedding: "embeddings.cls_token",
      patches: "embeddings.patch_embeddings.projection",
      positions: "embeddings.position_embeddings", layers: "encoder.layer",
      outputNorm: "layernorm", attentionNorm: "norm1",
      queryKeyValue: ["query", "key", "value"].map { "attention.attention.\($0)" },
      output: "attention.output.dense", attentionScale: "layer_scale1.lambda1",
      feedForwardNorm: "norm2", feedForwardScale: "layer_scale2.lambda1", hasBatchAxis: true),
    imageProcessor: ImageProcessor(kind: .bit, resize: .none, crop: nil, normalization: .imageNet),
    read: readEncoder, members: encoderMembers)
}

private func readEncoder(_ config: ConfigObject) throws(FormatError) -> VisionConfig {
  if try config.bool("use_swiglu_ffn", default: false) {
    throw config.failure(
      "use_swiglu_ffn", .unsupported(found: "true"), expected: "a two-layer MLP")
  }
  let hidden = try config.integer("hidden_size", default: 768, in: SizeLimits.hidden)
  let vision = VisionConfig(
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
    layerScaleInitial: try config.number("layerscale_value", default: 1, in: -1e6...1e6))
  try checkDimensions(of: vision, in: config)
  return vision
}

private func encoderMembers(_ vision: VisionConfig) -> ConfigMembers {
  vision.usualMembers + [
    ("mlp_ratio", .int(vision.intermediateSize / vision.hiddenSize)),
    ("qkv_bias", .bool(vision.queryKeyValueBias)),
    ("layerscale_value", .number(vision.layerScaleInitial)),
    ("use_swiglu_ffn", .bool(false)),
    // Only a tower in training has the tensor; without the key, transformers creates a new one.
    ("use_mask_token", .bool(false)),
  ]
}

extension ImageProcessor.Kind {
  public static let bit = ImageProcessor.Kind(
    name: "BitImageProcessor", crops: true, normalization: .clip)
}
