import ComdBasics

func visionLanguageConfig(
  _ config: ConfigObject, _ architecture: VisionLanguageArchitecture
) throws(FormatError) -> VisionLanguageConfig {
  var vlm = try architecture.read(config)
  vlm.architecture = architecture
  for key in [
    "boi_token_index", "eoi_token_index", "video_token_id", "vision_start_token_id",
    "vision_end_token_id",
  ] {
    vlm.otherTokens[key] = try config.token(key)
  }
  return vlm
}

func textConfig(
  _ config: ConfigObject, default fallback: DecoderArchitecture
) throws(FormatError) -> DecoderConfig {
  let object = try config.objectOrEmpty("text_config")
  var text = try decoderConfig(
    object, object.modelType(among: DecoderArchitecture.all, \.name, default: fallback))
  if try config.bool("tie_word_embeddings", default: false) { text.tiedEmbedding = true }
  return text
}

func imageToken(
  _ config: ConfigObject, default fallback: Int, _ text: DecoderConfig
) throws(FormatError) -> Int32 {
  let key = config.value("image_token_index") == nil ? "image_token_id" : "image_token_index"
  return Int32(try config.integer(key, default: fallback, in: 0...text.vocabularySize - 1))
}

/// A model that merges the patches of its tower's last layer.
func mergingConfig(
  _ config: ConfigObject, _ tower: VisionConfig, _ projector: ProjectorConfig,
  text architecture: DecoderArchitecture, imageToken token: Int
) throws(FormatError) -> VisionLanguageConfig {
  let side = tower.imageSize / tower.patchSize
  let merged = projector.mergeSide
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
