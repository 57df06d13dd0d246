import ComdBasics
public import ComdFormats
public import ComdShapes
public import ComdTransformer
import ModelTools

/// The context length of all models: a conversation of eight turns fits.
let contextLength = 512

/// The RoPE base is so high that most frequencies barely rotate within a conversation, so attention
/// matches content regardless of position.
private let ropeBase = 1_000_000.0

/// Standard deviation of the initial weights.
let initialDeviation = 0.04

/// The sizes of a language model.
public struct LanguageSize: Hashable, Sendable {
  public var hidden: Int
  public var layers: Int
  public var heads: Int
  public var feedForward: Int

  public init(hidden: Int, layers: Int, heads: Int, feedForward: Int) {
    self.hidden = hidden
    self.layers = layers
    self.heads = heads
    self.feedForward = feedForward
  }
}

/// Converts drawings to pixel values from -2 to 2, without resizing.
public let worldImageProcessor = ImageProcessor(
  kind: .bit, resize: .exact(ImageProcessor.Size(height: Drawing.side, width: Drawing.side)),
  crop: nil,
  normalization: ImageProcessor.Normalization(
    mean: [0.5, 0.5, 0.5], deviation: [0.25, 0.25, 0.25]))

/// The vision tower: DINOv2's architecture with one patch per cell, so that an image is nine
/// tokens.
public func towerConfig(patch: Int = Drawing.cellSide) -> VisionConfig {
  VisionConfig(
    family: .dinov2, hiddenSize: 128, intermediateSize: 512, layerCount: 4, headCount: 4,
    imageSize: Drawing.side, patchSize: patch, normEpsilon: 1e-6, activation: .gelu)
}

func languageConfig(_ size: LanguageSize, _ tokenizer: Tokenizer) -> DecoderConfig {
  DecoderConfig(
    architecture: .llama, vocabularySize: tokenizer.vocabularyCount, hiddenSize: size.hidden,
    intermediateSize: size.feedForward, layerCount: size.layers, headCount: size.heads,
    keyValueHeadCount: size.heads, headSize: size.hidden / size.heads,
    contextLength: contextLength, normEpsilon: 1e-5, ropeBase: ropeBase, queryKeyValueBias: false,
    tiedEmbedding: true, beginToken: tokenizer.beginToken,
    endTokens: tokenizer.endToken.map { [$0] } ?? [], padToken: tokenizer.padToken)
}

/// A randomly initialized vision-language model.
public func worldModel(
  _ size: LanguageSize, vision: VisionConfig, projector: ProjectorKind, tokenizer: Tokenizer,
  seed: UInt64
) -> Model {
  let side = vision.imageSize / vision.patchSize
  let config = VisionLanguageConfig(
    tower: vision, projector: ProjectorConfig(projector), decoder: languageConfig(size, tokenizer),
    imageToken: tokenizer.specialToken(imageTokenName) ?? 0, featureLayer: -1,
    imageTokenCount: side * side)
  let model = Model.random(
    .visionLanguage(config),
    RandomInitialisation(seed: seed, deviation: initialDeviation, positionDeviation: 0.5),
    tokenizer: tokenizer, imageProcessor: worldImageProcessor)
  initializeMimeticAttention(model, matching: 0.05, carrying: 0.08)
  return model
}
