import ComdBasics

// LLaVA: any vision encoder and any decoder, joined by one or two linear layers. `comd model
// assemble` makes models of this family. LLaVA-NeXT also cuts an image into tiles.
// Source: transformers, `LlavaConfig` and `LlavaNextConfig`; LLaVA's own code for
// `mm_projector_type`.

extension VisionLanguageArchitecture {
  public static let llava = architecture("llava", classPrefix: "Llava", read: readLlava)
  public static let llavaNext = architecture("llava_next", classPrefix: "LlavaNext", read: readNext)

  private static func architecture(
    _ name: String, classPrefix: String,
    read: @escaping @Sendable (ConfigObject) throws(FormatError) -> VisionLanguageConfig
  ) -> VisionLanguageArchitecture {
    VisionLanguageArchitecture(
      name: name, classPrefix: classPrefix, traits: VisionLanguageTraits(mayLackStopToken: true),
      prefixes: .nested, projector: projectorLayout, read: read,
      members: { [("image_token_index", .int($0.imageToken))] + llavaMembers($0) },
      processorMembers: llavaProcessorMembers)
  }
}

extension ImageProcessor.Kind {
  public static let llavaNext = ImageProcessor.Kind(
    name: "LlavaNextImageProcessor", crops: true, normalization: .clip, padsBatches: true,
    hasResolutions: true)
}

private func projectorLayout(_ vlm: VisionLanguageConfig, level: Int) -> ProjectorLayout {
  let module = "multi_modal_projector"
  var layout = ProjectorLayout(
    module: module, first: .init("\(module).linear_1.weight", gguf: "mm.0"))
  let second = "\(module).linear_2"
  if vlm.projector.kind == .linear {
    layout.identityLayer = second
  } else {
    layout.second = .init("\(second).weight", gguf: "mm.2")
  }
  return layout
}

// MARK: - Reading

private func readLlava(_ config: ConfigObject) throws(FormatError) -> VisionLanguageConfig {
  if config.value("mm_vision_tower") != nil, config.value("text_config") == nil {
    throw config.failure(
      "mm_vision_tower", .unsupported(found: "a checkpoint for LLaVA's own code"),
      expected: "one for transformers, with text_config",
      remedy: "use its conversion, such as those of llava-hf on the Hub")
  }
  let text = try textConfig(config, default: .llama)
  var vision = defaultTower
  if let object = try config.object("vision_config") {
    vision = try object.modelType(among: VisionFamily.all, \.modelType, default: .clip).read(object)
  }
  let selection: FeatureSelection = try config.word(
    "vision_feature_select_strategy", default: .patches, "default or full")
  return VisionLanguageConfig(
    tower: vision,
    projector: ProjectorConfig(
      try projectorKind(config),
      hasBias: try config.bool("multimodal_projector_bias", default: true)),
    decoder: text, imageToken: try imageToken(config, default: 32_000, text),
    featureLayer: try featureLayer(config, layers: vision.layerCount),
    featureSelection: selection,
    imageTokenCount: try config.integer(
      "image_seq_length",
      default: vision.featureCount(patches: vision.patchCount, selection),
      in: 1...1 << 20))
}

private func readNext(_ config: ConfigObject) throws(FormatError) -> VisionLanguageConfig {
  var vlm = try readLlava(config)
  let patches = vlm.tower.patchCount
  guard vlm.tower.featureCount(patches: patches, vlm.featureSelection) == patches else {
    throw config.failure(
      "vision_feature_select_strategy",
      .unsupported(found: "\"\(vlm.featureSelection.rawValue)\""),
      expected: "patch features only: default, or full for a tower without a class token")
  }
  vlm.resolutions = try imageResolutions(config, tile: vlm.tower.imageSize)
  return vlm
}

/// CLIP ViT-L/14 at 336 pixels.
private let defaultTower = VisionConfig(
  family: .clip, hiddenSize: 1024, intermediateSize: 4096, layerCount: 24, headCount: 16,
  imageSize: 336, patchSize: 14, normEpsilon: 1e-5, activation: .quickGELU, projectionSize: 768)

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

// MARK: - Writing

func llavaMembers(_ vlm: VisionLanguageConfig) -> ConfigMembers {
  var members: ConfigMembers = [
    ("image_seq_length", .int(vlm.imageTokenCount)),
    ("vision_feature_layer", .int(vlm.featureLayer)),
    ("vision_feature_select_strategy", .string(vlm.featureSelection.rawValue)),
    ("multimodal_projector_bias", .bool(vlm.projector.hasBias)),
  ]
  switch vlm.projector.kind {
  case .linear:
    // `transformers` always has two layers: with these keys, the second one is the identity.
    members.append(("mm_projector_type", .string("linear")))
    members.append(("projector_hidden_act", .string("linear")))
  case .mlp(let activation):
    members.append(("projector_hidden_act", .string(activation.rawValue)))
  }
  if let resolutions = vlm.resolutions {
    members.append(("image_grid_pinpoints", imageResolutions(resolutions)))
  }
  return members
}

private func llavaProcessorMembers(
  _ vlm: VisionLanguageConfig, _ tokenizer: Tokenizer
) -> ConfigMembers {
  [
    ("image_token", .string(tokenizer.vocabulary.text(vlm.imageToken) ?? "<image>")),
    ("patch_size", .int(vlm.tower.patchSize)),
    ("num_additional_image_tokens", .int(vlm.tower.traits.classRows)),
    ("vision_feature_select_strategy", .string(vlm.featureSelection.rawValue)),
  ]
}
