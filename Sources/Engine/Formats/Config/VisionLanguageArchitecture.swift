import ComdBasics

/// All that distinguishes one kind of vision-language model, beyond its tower and its decoder. The
/// values are in `Families/`.
public struct VisionLanguageArchitecture: FamilyMember {
  /// The `model_type` of its config.json.
  public let name: String
  /// How the names of its classes begin in `transformers`.
  let classPrefix: String
  public let traits: VisionLanguageTraits
  public let prefixes: TensorPrefixes
  /// The projector of the feature layer (level 0), or of one of `deepstackLayers` (from 1).
  let projector: @Sendable (VisionLanguageConfig, _ level: Int) -> ProjectorLayout
  /// Reads config.json. Absent keys have the defaults of `transformers`.
  let read: @Sendable (ConfigObject) throws(FormatError) -> VisionLanguageConfig
  /// What a config.json without `vision_config` describes; nil: a model with the default tower.
  var decoderWithoutTower: DecoderArchitecture?
  /// Its own keys of config.json.
  let members: @Sendable (VisionLanguageConfig) -> ConfigMembers
  /// The keys of `vision_config`.
  var towerMembers: @Sendable (VisionLanguageConfig) -> ConfigMembers = { $0.tower.members() }
  /// The keys of processor_config.json, which give `transformers` the number of tokens per image.
  var processorMembers: @Sendable (VisionLanguageConfig, Tokenizer) -> ConfigMembers = { _, _ in []
  }
  /// llama.cpp's `clip.projector_type`; nil: the model is not exported to GGUF.
  var ggufProjectorType: String?

  static let all = families.flatMap(\.models)
}

/// How vision-language models differ. The model code checks these traits, never the architecture.
public struct VisionLanguageTraits: Sendable {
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
  /// Published chat templates may omit the end-of-sequence token that the model was trained with.
  public var mayLackStopToken = false
  /// The LM head is tied if the files lack its tensor, whatever config.json says.
  public var infersTiedEmbedding = false
}

/// Tokens that the decoder reads with an image's features.
/// - Source: transformers, `replace_image_token` of the processors.
public struct ImageMarkers: Sendable {
  /// The text before each tile of a grid, before the whole image, and after it. An image without
  /// tiles has 0 rows and columns.
  public let texts: @Sendable (_ rows: Int, _ columns: Int) -> [String]
  /// The maximum tokens of all texts, for this many tiles including the whole image.
  let countMax: @Sendable (_ tiles: Int) -> Int

  /// One token before all features of an image, and one after them.
  public static func around(_ begin: String, _ end: String) -> ImageMarkers {
    ImageMarkers(
      texts: { rows, columns in [begin] + [String](repeating: "", count: rows * columns) + [end] },
      countMax: { _ in 2 })
  }
}

/// Where the parts of a model are in Hugging Face's files.
public struct TensorPrefixes: Hashable, Sendable {
  public var tower = ""
  public var decoder = "model."
  public var head = "lm_head.weight"

  /// The prefixes of a decoder or a vision encoder on its own.
  public static let standalone = TensorPrefixes()
  /// The language model is stored with its head. `transformers` also writes these models with
  /// other names, which `canonicalName` translates.
  public static let nested = TensorPrefixes(
    tower: "vision_tower.", decoder: "language_model.model.", head: "language_model.lm_head.weight")
}

/// The tensors of a projector: a norm or none; then one linear layer, or two with an activation
/// between.
public struct ProjectorLayout: Sendable {
  public struct Layer: Sendable {
    /// The name of its weight in Hugging Face's files. That of a bias ends in `bias` instead.
    public let weight: String
    /// Its name in GGUF files, before `.weight` and `.bias`.
    public let gguf: String
    init(_ weight: String, gguf: String) {
      self.weight = weight
      self.gguf = gguf
    }

    public var bias: String { weight.dropLast("weight".count) + "bias" }
  }

  public struct Norm: Sendable {
    public let layer: Layer
    public let epsilon: Float
    /// An RMS norm that adds 1 to its weight, instead of a LayerNorm.
    public var isRMS = false
    /// Normalizes each patch of a feature on its own.
    public var isPerPatch = false
  }

  /// Its name in PEFT's `modules_to_save`.
  public let module: String
  public var norm: Norm?
  public let first: Layer
  /// The weight of `first` is (in, out).
  public var isTransposed = false
  public var second: Layer?
  /// Outputs of `first`; nil: the decoder's hidden size.
  public var hiddenSize: Int?
  /// A second layer that `transformers` requires in the files, and that is stored as the identity.
  public var identityLayer: String?
}
