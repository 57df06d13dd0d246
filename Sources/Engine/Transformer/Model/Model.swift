public import ComdBasics
public import ComdFormats
public import ComdKernels

/// A model in memory: its config, and one f32 vector with all its parameters.
///
/// It has a decoder, a vision encoder, or both with a projector between them; or it is a
/// classifier. `load` refuses a bare vision encoder.
///
/// Copies share the vector, so a trainer's steps show in every copy. Rotary embeddings always
/// rotate halves, as in Hugging Face's files.
public struct Model: Sendable {
  public private(set) var config: ModelConfig
  /// LoRA adapters of the language model; nil for a model without them.
  public let adapters: LoRAConfig?
  public let layout: ParameterLayout
  /// All parameters that are not in `coded`, `frozen` or `embeddingRows`, in the order of `layout`.
  public let parameters: FloatBuffer
  /// Matrices in the kernels' format, by name: packed or quantized. A model that has any is
  /// inference-only; it cannot be trained, sliced or saved.
  private(set) var coded: [String: PackedMatrix] = [:]
  /// The matrices of the decoder's layers, by name, if the model is loaded to train in integers.
  private(set) var frozen: [String: FrozenMatrix] = [:]
  /// The embedding, if an inference-only model leaves it in its file.
  private(set) var embeddingRows: TensorRows?
  public internal(set) var tokenizer: Tokenizer?
  public var imageProcessor: ImageProcessor?
  /// The sampling settings that came with the model, which are saved with it.
  public package(set) var generationConfig = GenerationConfig()
  /// The number format of matmuls with the weights, in inference and training.
  public private(set) var matmulFormat = FloatFormat.f32
  /// The cache of the vision tower's outputs, used while the tower is frozen.
  var cachedTower: CachedTower?
  /// The tower's matrices and matmul format for inference, in which training runs it while frozen.
  var frozenTower: (coded: [String: PackedMatrix], matmulFormat: FloatFormat)?
}

extension Model {
  /// - Precondition: `parameters` has the layout's count.
  public init(
    config: ModelConfig, adapters: LoRAConfig? = nil, parameters: FloatBuffer,
    tokenizer: Tokenizer? = nil, imageProcessor: ImageProcessor? = nil
  ) {
    let layout = ParameterLayout(config, adapters: adapters)
    precondition(parameters.count == layout.count, "\(layout.count) parameters expected")
    self.init(
      config: config, adapters: adapters, layout: layout, parameters: parameters,
      tokenizer: tokenizer, imageProcessor: imageProcessor)
  }

  /// Whether the model can be trained and saved, which an inference-only model cannot.
  public var isTrainable: Bool { coded.isEmpty }

  /// The memory that its weights take, without an embedding that stays in its file.
  public var weightBytes: Int {
    let matrices = Array(coded.values) + frozen.values.flatMap { [$0.forward, $0.backward] }
    return matrices.reduce(4 * parameters.count) { $0 + $1.bytes }
  }

  /// The decoder's config; all its sizes are 0 if the model is only a vision encoder.
  public var text: DecoderConfig { config.text }
  /// The config of a vision-language model; nil for other models.
  public var vlm: VisionLanguageConfig? { config.vlm }

  public var imageToken: Int32? { vlm?.imageToken }
  /// The most positions that an image takes; 0 without a tower.
  public var imageTokensMax: Int { vlm?.imageTokensMax(imageProcessor) ?? 0 }
  public var endTokens: [Int32] { text.endTokens }
  public var contextLength: Int { text.contextLength }

  /// The same parameters with a different matmul format.
  /// - Precondition: `isTrainable`; an inference-only model is loaded for one format.
  public func with(matmul matmulFormat: FloatFormat) -> Model {
    precondition(isTrainable, "an inference-only model keeps its matmul format")
    var model = self
    model.matmulFormat = matmulFormat
    return model
  }

  /// The same parameters with additional end-of-sequence tokens, which are also saved.
  public func endingGeneration(at tokens: [Int32]) -> Model {
    var model = self
    model.config.endGeneration(at: tokens)
    return model
  }

  /// The values of one tensor; nil when `parameters` has none of that name.
  public func tensor(_ name: String) -> FloatBuffer? { layout[name].map { parameters[$0.range] } }
}

extension ModelConfig {
  /// As `Model.text`.
  var text: DecoderConfig {
    decoder
      ?? DecoderConfig(
        architecture: .llama, vocabularySize: 0, hiddenSize: 0, intermediateSize: 0, layerCount: 0,
        headCount: 0, keyValueHeadCount: 0, headSize: 0, contextLength: 0, normEpsilon: 0,
        ropeBase: 1, queryKeyValueBias: false, tiedEmbedding: false)
  }
}

extension Model {
  func decoderTensors() -> DecoderTensors<FloatBuffer> {
    DecoderTensors(config.prefixes, text, layout.taker(of: parameters)).with(frozen)
  }

  func adapterTensors() -> DecoderAdapters<FloatBuffer>? {
    adapters.map {
      DecoderAdapters(config.prefixes, text, $0, layout.taker(of: parameters))
    }
  }

  func visionTensors() -> VisionTensors<FloatBuffer>? {
    config.tower.map { VisionTensors(config.prefixes.tower, $0, layout.taker(of: parameters)) }
  }

  func projectorTensors() -> ProjectorTensors<FloatBuffer>? {
    vlm.map { ProjectorTensors($0, layout.taker(of: parameters)) }
  }
}
