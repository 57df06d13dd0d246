/// The families of vision-language models, by the `model_type` of their config.json.
public enum VisionLanguageArchitecture: String, Hashable, Sendable, CaseIterable {
  /// With `VisionLanguageConfig.resolutions`, it is `llava_next`.
  case llava
  /// The same model under two names. The first SmolVLM is an `idefics3`.
  case idefics3, smolvlm
  case gemma3, internvl
  case qwen3VL = "qwen3_vl"

  public var traits: VisionLanguageTraits {
    switch self {
    case .llava: VisionLanguageTraits()
    case .idefics3, .smolvlm: VisionLanguageTraits(normsTowerOutput: true, markers: .namedTiles)
    case .gemma3:
      VisionLanguageTraits(
        normsTowerOutput: true, poolsPatches: true, isBidirectionalInImages: true,
        markers: .around("<start_of_image>", "<end_of_image>"), placeholder: "<start_of_image>",
        textAroundImage: "\n\n")
    case .internvl: VisionLanguageTraits(markers: .around("<img>", "</img>"))
    case .qwen3VL:
      VisionLanguageTraits(
        markers: .around("<|vision_start|>", "<|vision_end|>"),
        placeholder: "<|vision_start|><|image_pad|><|vision_end|>")
    }
  }
}

/// How vision-language models differ, beyond their three parts; LLaVA has the defaults.
public struct VisionLanguageTraits: Hashable, Sendable {
  /// Features are taken after the tower's last norm, not before.
  public var normsTowerOutput = false
  /// The patches of a feature are averaged, not concatenated (pixel shuffle).
  public var poolsPatches = false
  /// In the decoder, attention is bidirectional among an image's tokens.
  public var isBidirectionalInImages = false
  public var markers: ImageMarkers?
  /// What the chat template writes for an image; nil: the image token.
  public var placeholder: String?
  /// The text that the model's processor adds before and after an image. It is tokenized together
  /// with the adjacent text, so it is part of the chat template.
  public var textAroundImage = ""
}

/// Tokens that the decoder reads with an image's features.
public enum ImageMarkers: Hashable, Sendable {
  case around(String, String)
  /// Each tile is preceded by a tag with its row and column, and the whole image by its own tag.
  case namedTiles

  /// The text before each tile, and the one after the last.
  ///
  /// - Parameter grid: as `PixelValues.tileGrid`.
  /// - Source: transformers, `replace_image_token` of the processors.
  public func texts(grid: ImageProcessor.Size?) -> [String] {
    let (lines, columns) = (grid?.height ?? 0, grid?.width ?? 0)
    switch self {
    case .around(let begin, let end):
      return [begin] + repeatElement("", count: lines * columns) + [end]
    case .namedTiles:
      let mark = "<fake_token_around_image>"
      let tiles = (0..<lines * columns).map { tile in
        let (line, column) = tile.quotientAndRemainder(dividingBy: columns)
        return (line > 0 && column == 0 ? "\n" : "") + "\(mark)<row_\(line + 1)_col_\(column + 1)>"
      }
      return tiles + [(tiles.isEmpty ? "" : "\n\n") + mark + "<global-img>", mark]
    }
  }

  /// The maximum tokens of all markers. Some vocabularies need nine for a tile's tag.
  func countMax(tiles: Int) -> Int { self == .namedTiles ? 11 * tiles : 2 }
}
