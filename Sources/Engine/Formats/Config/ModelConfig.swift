public import ComdBasics

/// What a `config.json` describes.
public enum ModelConfig: Hashable, Sendable {
  /// One of `DecoderArchitecture`: text only.
  case decoder(DecoderConfig)
  /// One of `VisionFamily`: a vision encoder on its own, or the vision half of a dual encoder.
  case vision(VisionConfig)
  /// One of `VisionLanguageArchitecture`: a vision tower, a projector and a decoder.
  case visionLanguage(VisionLanguageConfig)
  /// A vision encoder with pooling and linear heads.
  case classifier(ClassifierConfig)

  /// Nil for a vision encoder and a classifier.
  public var decoder: DecoderConfig? {
    switch self {
    case .decoder(let decoder): decoder
    case .visionLanguage(let vlm): vlm.decoder
    case .vision, .classifier: nil
    }
  }

  /// The vision tower's config, or nil for a text-only model.
  public var tower: VisionConfig? {
    if case .vision(let tower) = self { tower } else { vlm?.tower ?? classifier?.encoder }
  }

  public var vlm: VisionLanguageConfig? {
    if case .visionLanguage(let vlm) = self { vlm } else { nil }
  }

  public var classifier: ClassifierConfig? {
    if case .classifier(let classifier) = self { classifier } else { nil }
  }

  public var prefixes: TensorPrefixes {
    vlm?.architecture.prefixes
      ?? TensorPrefixes(tower: classifier?.encoder.family.tensorNames.baseModel ?? "")
  }

  /// Changes the decoder's config, if the model has a decoder.
  public mutating func updateDecoder(_ update: (inout DecoderConfig) -> Void) {
    switch self {
    case .decoder(var decoder):
      update(&decoder)
      self = .decoder(decoder)
    case .visionLanguage(var vlm):
      update(&vlm.decoder)
      self = .visionLanguage(vlm)
    case .vision, .classifier: break
    }
  }
}

/// The shape of a vision transformer.
public struct VisionConfig: Hashable, Sendable {
  public var family: VisionFamily
  public var hiddenSize: Int
  public var intermediateSize: Int
  public var layerCount: Int
  public var headCount: Int
  public var channelCount: Int
  /// Edge in pixels of the square for which the position table was made.
  public var imageSize: Int
  /// Edge of a patch in pixels.
  public var patchSize: Int
  public var normEpsilon: Double
  public var activation: Activation
  public var queryKeyValueBias: Bool
  /// The initial value of LayerScale.
  public var layerScaleInitial: Double
  /// Width of the space shared with a text encoder; only kept to be saved again.
  public var projectionSize: Int

  public var traits: VisionTraits { family.traits }

  public init(
    family: VisionFamily, hiddenSize: Int, intermediateSize: Int, layerCount: Int, headCount: Int,
    channelCount: Int = 3, imageSize: Int, patchSize: Int, normEpsilon: Double,
    activation: Activation, queryKeyValueBias: Bool = true, layerScaleInitial: Double = 1,
    projectionSize: Int = 512
  ) {
    self.family = family
    self.hiddenSize = hiddenSize
    self.intermediateSize = intermediateSize
    self.layerCount = layerCount
    self.headCount = headCount
    self.channelCount = channelCount
    self.imageSize = imageSize
    self.patchSize = patchSize
    self.normEpsilon = normEpsilon
    self.activation = activation
    self.queryKeyValueBias = queryKeyValueBias
    self.layerScaleInitial = layerScaleInitial
    self.projectionSize = projectionSize
  }
}

/// Which rows of a vision layer's output become image tokens.
public enum FeatureSelection: String, Hashable, Sendable {
  /// All but the first row: the class token or, in a tower without one, the first patch.
  case patches = "default"
  case all = "full"
}

/// The layers between the vision tower and the decoder.
public enum ProjectorKind: Hashable, Sendable {
  /// One linear layer.
  case linear
  /// Linear, activation, linear.
  case mlp(Activation)
}

/// The part between tower and decoder.
public struct ProjectorConfig: Hashable, Sendable {
  public var kind: ProjectorKind
  public var hasBias: Bool
  /// A square of patches with this side becomes one feature, and so one token.
  public var mergeSide: Int

  public init(_ kind: ProjectorKind = .mlp(.gelu), hasBias: Bool = true, mergeSide: Int = 1) {
    self.kind = kind
    self.hasBias = hasBias
    self.mergeSide = mergeSide
  }
}

/// A vision-language model: image and text in, text out. Its three parts can be replaced one by
/// one; docs/extending.md says how.
public struct VisionLanguageConfig: Hashable, Sendable {
  public var architecture: VisionLanguageArchitecture
  /// Turns an image into features.
  public var tower: VisionConfig
  /// Turns features into embeddings for the decoder.
  public var projector: ProjectorConfig
  /// The language model.
  public var decoder: DecoderConfig
  /// The token that stands for the image, once or once per patch.
  public var imageToken: Int32
  /// Index of the tower's hidden state that is used: 0 is the embeddings, n the output of layer n;
  /// negative numbers count from the end, −1 being the last.
  public var featureLayer: Int
  public var featureSelection: FeatureSelection
  /// Image tokens of one image; with tiles, those of one tile.
  public var imageTokenCount: Int
  /// The candidate resolutions for tiling. The tower encodes the whole image, and also the image
  /// fitted into the best of these, in tiles of the tower's native size; a newline embedding ends
  /// each row of their features. Nil: no tiling.
  public var resolutions: [ImageProcessor.Size]?
  /// DeepStack: layers of the tower, ascending, whose outputs have projectors of their own. The
  /// n-th is added to an image's rows after the n-th layer of the decoder.
  /// - Source: Meng et al. 2024.
  public var deepstackLayers: [Int] = []
  /// Ids that only other programs read, by their keys in `config.json`.
  var otherTokens: [String: Int32] = [:]

  public var traits: VisionLanguageTraits { architecture.traits }

  public init(
    architecture: VisionLanguageArchitecture = .llava,
    tower: VisionConfig, projector: ProjectorConfig = ProjectorConfig(), decoder: DecoderConfig,
    imageToken: Int32, featureLayer: Int = -2, featureSelection: FeatureSelection = .patches,
    imageTokenCount: Int
  ) {
    self.architecture = architecture
    self.tower = tower
    self.projector = projector
    self.decoder = decoder
    self.imageToken = imageToken
    self.featureLayer = featureLayer
    self.featureSelection = featureSelection
    self.imageTokenCount = imageTokenCount
  }
}

extension VisionConfig {
  /// The number of features of an image with this many patches.
  public func featureCount(patches: Int, _ selection: FeatureSelection) -> Int {
    patches + traits.classRows - (selection == .all ? 0 : 1)
  }

  /// Patches of an image of the size that the position table was made for.
  public var patchCount: Int { (imageSize / patchSize) * (imageSize / patchSize) }
}

extension VisionLanguageConfig {
  /// The architecture as `config.json` names it.
  public var modelType: String { architecture.name }
  public var prefixes: TensorPrefixes { architecture.prefixes }
  /// For the feature layer, then for each of `deepstackLayers`.
  public var projectorLayouts: [ProjectorLayout] {
    (0..<featureLevels).map { architecture.projector(self, $0) }
  }

  /// Layers of the tower whose outputs the decoder reads.
  public var featureLevels: Int { 1 + deepstackLayers.count }
  public var patchesPerFeature: Int { projector.mergeSide * projector.mergeSide }
  /// Values of one feature at one level.
  public var featureSize: Int { tower.hiddenSize * (traits.poolsPatches ? 1 : patchesPerFeature) }

  /// The most tiles that the tower computes for an image, and the most patches of one.
  public func towerInputMax(_ processor: ImageProcessor?) -> (tiles: Int, patches: Int) {
    if case .area(let pixels, _, _) = processor?.resize {
      return (1, pixels.upperBound / (tower.patchSize * tower.patchSize))
    }
    let edge = tower.imageSize
    let tiles = resolutions?.map { 1 + $0.height / edge * ($0.width / edge) }.max()
    return (tiles ?? processor?.tilesMax ?? 1, tower.patchCount)
  }

  /// The most positions that an image can take, with the tokens that mark it.
  public func imageTokensMax(_ processor: ImageProcessor?) -> Int {
    if let markers = traits.markers {
      let (tiles, patches) = towerInputMax(processor)
      return tiles * patches / patchesPerFeature + markers.countMax(tiles)
    }
    guard let resolutions else { return imageTokenCount }
    let side = tower.imageSize / tower.patchSize
    let tiled = resolutions.map { size in
      let lines = size.height / tower.imageSize * side
      return lines * (size.width / tower.imageSize * side + 1)
    }
    return tower.patchCount + (tiled.max() ?? 0)
  }
}
