import ComdBasics

/// All that distinguishes one kind of vision encoder. The values are in `Families/`.
public struct VisionFamily: FamilyMember {
  public let name: String
  /// The `model_type` of its config.json.
  let modelType: String
  /// The `model_type` of a model that pairs it with a text encoder, and has it as `vision_config`.
  var dualEncoderType: String?
  /// The name of the family's class in `transformers`.
  let className: String
  /// Its class for a linear layer on the class token and the mean of the patches.
  var classifierClassName: String?
  /// The key of config.json that says whether the encoder has `VisionTensorNames.pooling`.
  var poolingKey: String?
  public let traits: VisionTraits
  public let tensorNames: VisionTensorNames
  /// The preprocessing, but for the size, if a folder has no settings for it. Nil for a tower that
  /// exists only within a VLM.
  public var imageProcessor: ImageProcessor?
  /// Reads config.json. Absent keys have the defaults of `transformers`.
  let read: @Sendable (ConfigObject) throws(FormatError) -> VisionConfig
  /// The keys of config.json after `model_type`.
  let members: @Sendable (VisionConfig) -> ConfigMembers

  static let all = families.flatMap(\.encoders)
}

/// How families of vision towers differ. The model code checks these traits, never the family.
public struct VisionTraits: Hashable, Sendable {
  /// Rows before the patches: 1 for the class token, or 0.
  public var classRows = 1
  /// A norm before the first layer.
  public var hasInputNorm = false
  /// A norm after the last layer.
  public var hasOutputNorm = true
  public var hasPatchBias = true
  /// The output of each sublayer is scaled by a learned vector.
  public var hasLayerScale = false
  /// Images may have other sizes than `VisionConfig.imageSize`; the position table is
  /// interpolated.
  public var takesAnySize = false
  /// That interpolation is bilinear with aligned corners, not bicubic.
  public var interpolatesLinearly = false
  /// The temporal patch size: an image is repeated for this many frames.
  public var frames = 1
  /// The base of 2D RoPE over a patch's row and column; nil: no RoPE.
  public var ropeBase: Float?
}

/// The names of a vision encoder's tensors in Hugging Face's files. The defaults are those that
/// most models of `transformers` share; names of tensors that the traits exclude are ignored.
public struct VisionTensorNames: Sendable {
  /// Precedes all names in some checkpoints, such as those with a head or a text encoder.
  public var baseModel = "vision_model."
  public var classEmbedding = "embeddings.class_embedding"
  public var patches = "embeddings.patch_embedding"
  public var positions = "embeddings.position_embedding.weight"
  public var inputNorm = ""
  public var layers = "encoder.layers"
  public var outputNorm = "post_layernorm"
  /// The attention pooling after the last layer; nil if the family has none.
  public var pooling: String?
  /// This and the following names are within a layer.
  public var attentionNorm = "layer_norm1"
  /// Three layers, or one that computes all three.
  public var queryKeyValue = ["self_attn.q_proj", "self_attn.k_proj", "self_attn.v_proj"]
  public var output = "self_attn.out_proj"
  public var attentionScale = ""
  public var feedForwardNorm = "layer_norm2"
  public var feedForwardScale = ""
  /// Followed by 1 and 2.
  public var feedForward = "mlp.fc"
  /// The class embedding and the position table have the shape (1, rows, hiddenSize).
  public var hasBatchAxis = false
}
