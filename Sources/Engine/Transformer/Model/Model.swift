public import Formats
public import Kernels
public import ModelTypes

/// A model in memory: its config, and one f32 vector with all its parameters.
///
/// Copies share the vector, so a trainer's steps show in every copy; `copy()` returns a model with
/// its own vector. Rotary embeddings always rotate halves, as in Hugging Face's files.
public struct Model: Sendable {
  public private(set) var config: ModelConfig
  /// Low-rank adapters of the language model; nil for a model without them.
  public let adapters: LoRAConfig?
  public let layout: ParameterLayout
  /// All parameters that are neither in `coded` nor in `embeddingRows`, in the order of `layout`.
  public let parameters: FloatBuffer
  /// Matrices in the form that the kernels read, by name: packed, or quantised. A model that has
  /// any can only generate; it cannot be trained, cut or saved.
  let coded: [String: PackedMatrix]
  /// The embedding, if a model that only generates leaves it in its file.
  let embeddingRows: TensorRows?
  public let tokenizer: Tokenizer?
  public var imageProcessor: ImageProcessor?
  /// The number format of matrix products with the weights, in training as well.
  public private(set) var matmulFormat = FloatFormat.f32
  /// The number format of keys and values, in attention and in the KV cache.
  let keyValues: FloatFormat
  /// Where the outputs of its tower are kept, as long as the tower is frozen.
  var cachedTower: CachedTower?

  /// - Precondition: the config describes a model that writes text (`decoder` or `visionLanguage`),
  ///   and `parameters` has the layout's count.
  public init(
    config: ModelConfig, adapters: LoRAConfig? = nil, parameters: FloatBuffer,
    tokenizer: Tokenizer? = nil, imageProcessor: ImageProcessor? = nil
  ) {
    if case .vision = config { preconditionFailure("a vision tower alone writes no text") }
    self.config = config
    self.adapters = adapters
    layout = ParameterLayout(config, adapters: adapters)
    precondition(parameters.count == layout.count, "\(layout.count) parameters expected")
    self.parameters = parameters
    coded = [:]
    embeddingRows = nil
    keyValues = .f32
    self.tokenizer = tokenizer
    self.imageProcessor = imageProcessor
  }

  /// - Precondition: `parameters` matches `layout`, without `coded` and `embeddingRows`.
  init(
    config: ModelConfig, layout: ParameterLayout, parameters: FloatBuffer,
    coded: [String: PackedMatrix], embeddingRows: TensorRows?, purpose: ModelPurpose,
    tokenizer: Tokenizer?,
    imageProcessor: ImageProcessor? = nil
  ) {
    (self.config, self.layout, self.parameters) = (config, layout, parameters)
    (matmulFormat, keyValues) = (purpose.matmulFormat, purpose.matmulFormat)
    adapters = nil
    (self.coded, self.embeddingRows) = (coded, embeddingRows)
    (self.tokenizer, self.imageProcessor) = (tokenizer, imageProcessor)
  }

  /// Whether all parameters are floats that can be read and changed.
  public var isTrainable: Bool { coded.isEmpty }

  public var text: DecoderConfig {
    switch config {
    case .decoder(let text): text
    case .visionLanguage(let vlm): vlm.decoder
    case .vision: preconditionFailure("a vision tower alone writes no text")
    }
  }

  /// The config of a vision-language model; nil for a model that reads only text.
  public var vlm: VisionLanguageConfig? {
    switch config {
    case .visionLanguage(let vlm): vlm
    case .decoder, .vision: nil
    }
  }

  public var imageToken: Int32? { vlm?.imageToken }
  /// The most positions that an image takes; 0 without a tower.
  public var imageTokensMax: Int { vlm?.imageTokensMax(imageProcessor) ?? 0 }
  public var endTokens: [Int32] { text.endTokens }
  public var contextLength: Int { text.contextLength }

  /// The same parameters with another number format for matrix products.
  /// - Precondition: `isTrainable`; a model that only generates is loaded for one format.
  public func with(matmul matmulFormat: FloatFormat) -> Model {
    precondition(isTrainable, "a model that only generates keeps its matmul format")
    var model = self
    model.matmulFormat = matmulFormat
    return model
  }

  /// The same parameters with more tokens at which the model ends its texts. They are saved, too.
  public func endingGeneration(at tokens: [Int32]) -> Model {
    var model = self
    model.config.endGeneration(at: tokens)
    return model
  }

  /// The same model with its own parameter vector.
  /// - Precondition: `isTrainable`.
  public func copy() -> Model {
    precondition(isTrainable, "a model that only generates is not copied")
    let own = FloatBuffer(zeros: parameters.count)
    own.copy(from: parameters)
    return Model(
      config: config, adapters: adapters, parameters: own, tokenizer: tokenizer,
      imageProcessor: imageProcessor
    ).with(matmul: matmulFormat)
  }

  /// The values of one tensor; nil when the model has none of that name.
  public func tensor(_ name: String) -> FloatBuffer? { layout[name].map { parameters[$0.range] } }
}

extension Model {
  func decoderTensors() -> DecoderTensors<FloatBuffer> {
    DecoderTensors(config.prefixes, text, layout.taker(of: parameters))
  }

  func adapterTensors() -> DecoderAdapters<FloatBuffer>? {
    adapters.map {
      DecoderAdapters(config.prefixes, text, $0, layout.taker(of: parameters))
    }
  }

  func visionTensors() -> VisionTensors<FloatBuffer>? {
    vlm.map { VisionTensors($0.prefixes.tower, $0.tower, layout.taker(of: parameters)) }
  }

  func projectorTensors() -> ProjectorTensors<FloatBuffer>? {
    vlm.map { ProjectorTensors($0, layout.taker(of: parameters)) }
  }
}
