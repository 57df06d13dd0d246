import ComdBasics

/// The text tower of SigLIP 2, which embeds a text in the space of the pooled image features.
///
/// - Source: Tschannen et al. 2025, arXiv 2502.14786; transformers, `SiglipTextConfig`.
public struct TextTowerConfig: Hashable, Sendable {
  /// The sizes of the layers, which are built like a vision tower's. Those of images are unused.
  public let layers: VisionConfig
  public let vocabularySize: Int
  /// The number of tokens to which every text is padded.
  public let positions: Int
  public let embeddingSize: Int

  /// Reads the config of a model folder.
  ///
  /// - Returns: nil unless the model is a SigLIP dual encoder.
  /// - Throws: `FormatError` if config.json is missing or invalid.
  public static func find(in folder: String) throws(FormatError) -> TextTowerConfig? {
    let config = try ConfigObject(path: folder + "/config.json")
    guard try config.string("model_type") == VisionFamily.siglip.dualEncoderType else { return nil }
    let text = try config.objectOrEmpty("text_config")
    let layers = try visionConfig(text, defaults: siglipDefaults)
    return TextTowerConfig(
      layers: layers,
      vocabularySize: try text.integer("vocab_size", default: 32_000, in: SizeLimits.rows),
      positions: try text.integer("max_position_embeddings", default: 64, in: 2...512),
      embeddingSize: try text.integer(
        "projection_size", default: layers.hiddenSize, in: SizeLimits.hidden))
  }
}
