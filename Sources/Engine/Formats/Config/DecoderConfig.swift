public import ComdBasics

/// All that distinguishes one kind of decoder. The values are in `Families/`.
public struct DecoderArchitecture: FamilyMember {
  /// The `model_type` of its config.json.
  public let name: String
  /// The name of the architecture's class in `transformers`.
  let className: String
  public var traits = DecoderTraits()
  let defaults: DecoderDefaults
  /// The key of config.json that names `traits.gate`.
  var activationKey = "hidden_act"
  /// Reads its own keys of config.json, after those that all decoders have. It rejects features
  /// that would change the results and are not implemented.
  let read: @Sendable (ConfigObject, inout DecoderConfig) throws(FormatError) -> Void
  /// Writes the keys of config.json that only this architecture has.
  let members: @Sendable (DecoderConfig) -> ConfigMembers
  public let gguf: GGUFArchitecture

  static let all = families.flatMap(\.decoders)
}

/// Properties that an architecture always has, whatever its configuration; Llama has none of them.
public struct DecoderTraits: Hashable, Sendable {
  /// RMS norms multiply by 1 + weight.
  public var normsAddOne = false
  /// Each head's query and key are normalised before they are rotated.
  public var normsQueriesAndKeys = false
  /// Outputs of attention and feed-forward are normalised before they are added to the residual.
  public var normsOutputs = false
  /// Token embeddings are multiplied by √hiddenSize.
  public var scalesEmbedding = false
  public var gate = GateActivation.silu
}

/// Layers with sliding-window attention.
public struct SlidingWindow: Hashable, Sendable {
  /// The window size in tokens, including the current one.
  public var size: Int
  /// The indices of these layers, ascending; all others use full causal attention.
  public var layers: [Int]
  /// Base of the rotary angles in these layers, which then ignore `ropeScaling`; nil: the same
  /// angles as in the other layers.
  public var ropeBase: Double?
}

/// The shape of a decoder.
public struct DecoderConfig: Hashable, Sendable {
  public var architecture: DecoderArchitecture
  public var vocabularySize: Int
  public var hiddenSize: Int
  public var intermediateSize: Int
  public var layerCount: Int
  public var headCount: Int
  public var keyValueHeadCount: Int
  public var headSize: Int
  /// The model's maximum sequence length.
  public var contextLength: Int
  public var normEpsilon: Double
  public var ropeBase: Double
  public var ropeScaling: RopeScaling
  /// Interleaved M-RoPE: how many frequencies of a head encode the time, row and column. Nil:
  /// positions have one axis.
  public var ropeSections: [Int]?
  /// The sliding window. If it is nil, every layer uses full causal attention.
  public var window: SlidingWindow?
  /// Attention scores are divided by the square root of this; nil: of `headSize`.
  public var queryScalar: Double?
  public var queryKeyValueBias: Bool
  public var attentionOutputBias: Bool
  public var feedForwardBias: Bool
  /// The LM head is tied to the embedding; there is no `lm_head.weight`.
  public var tiedEmbedding: Bool
  public var beginToken: Int32?
  /// The end-of-sequence tokens.
  public var endTokens: [Int32]
  public var padToken: Int32?

  public init(
    architecture: DecoderArchitecture, vocabularySize: Int, hiddenSize: Int,
    intermediateSize: Int, layerCount: Int, headCount: Int, keyValueHeadCount: Int, headSize: Int,
    contextLength: Int, normEpsilon: Double, ropeBase: Double,
    ropeScaling: RopeScaling = .none, window: SlidingWindow? = nil, queryScalar: Double? = nil,
    queryKeyValueBias: Bool, attentionOutputBias: Bool = false, feedForwardBias: Bool = false,
    tiedEmbedding: Bool, beginToken: Int32? = nil, endTokens: [Int32] = [], padToken: Int32? = nil
  ) {
    self.architecture = architecture
    self.vocabularySize = vocabularySize
    self.hiddenSize = hiddenSize
    self.intermediateSize = intermediateSize
    self.layerCount = layerCount
    self.headCount = headCount
    self.keyValueHeadCount = keyValueHeadCount
    self.headSize = headSize
    self.contextLength = contextLength
    self.normEpsilon = normEpsilon
    self.ropeBase = ropeBase
    self.ropeScaling = ropeScaling
    self.window = window
    self.queryScalar = queryScalar
    self.queryKeyValueBias = queryKeyValueBias
    self.attentionOutputBias = attentionOutputBias
    self.feedForwardBias = feedForwardBias
    self.tiedEmbedding = tiedEmbedding
    self.beginToken = beginToken
    self.endTokens = endTokens
    self.padToken = padToken
  }

  public var traits: DecoderTraits { architecture.traits }

  /// The same decoder with only its first layers.
  /// - Precondition: `layers` is from 1 to `layerCount`.
  public func cut(layers: Int) -> DecoderConfig {
    precondition((1...layerCount).contains(layers), "\(layers) of \(layerCount) layers")
    var config = self
    config.layerCount = layers
    config.window?.layers.removeAll { $0 >= layers }
    if config.window?.layers.isEmpty ?? false { config.window = nil }
    return config
  }
}
