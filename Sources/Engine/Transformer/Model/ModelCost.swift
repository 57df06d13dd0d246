public import ComdFormats

/// A model's FLOPs for a sample with one image. Forecasts and the report of a run count them in the
/// same way: matmuls only, at two per multiply-add.
public struct ModelCost: Sendable {
  /// The tiles of the image, including the whole image.
  public let tiles: Int
  /// The image's positions in the decoder.
  public let imageTokens: Int
  /// FLOPs of the vision tower's forward pass over all tiles.
  public let tower: Double
  private let text: DecoderConfig

  init(_ config: ModelConfig, _ input: (tiles: Int, patches: Int), imageTokens: Int) {
    tiles = input.tiles
    self.imageTokens = imageTokens
    text = config.text
    let layers = config.towerOutputs?.layers ?? 0
    let tile = config.tower?.forwardOperations(patches: input.patches, layers: layers)
    tower = Double(input.tiles) * (tile ?? 0)
  }

  /// FLOPs of the decoder's forward pass over the image and this many tokens of text. A training
  /// step takes three times as many, and with LoRA twice as many.
  public func decoder(tokens: Int) -> Double {
    text.forwardOperations(length: imageTokens + tokens, logits: tokens)
  }

  /// FLOPs of the whole forward pass.
  public func forward(tokens: Int = 0) -> Double { tower + decoder(tokens: tokens) }
}

extension DecoderConfig {
  /// FLOPs of a forward pass over a sequence.
  ///
  /// - Parameter logits: the number of tokens whose logits are computed.
  public func forwardOperations(length: Int, logits: Int) -> Double {
    layerOperations(0..<length) + headOperations * Double(logits)
  }

  /// FLOPs of all layers for some positions of a sequence. Sliding windows are ignored.
  func layerOperations(_ positions: Range<Int>) -> Double {
    let queries = headCount * headSize
    let keys = keyValueHeadCount * headSize
    let matrices = Double(hiddenSize) * Double(2 * queries + 2 * keys + 3 * intermediateSize)
    let meanKeys = Double(positions.lowerBound + positions.upperBound + 1) / 2
    return 2 * Double(layerCount * positions.count) * (matrices + 2 * Double(queries) * meanKeys)
  }

  /// FLOPs of the LM head for one token.
  var headOperations: Double { 2 * Double(hiddenSize) * Double(vocabularySize) }
}

extension VisionConfig {
  /// FLOPs of a forward pass over one image or tile, without its class token.
  public func forwardOperations(patches: Int, layers: Int) -> Double {
    let rows = Double(patches)
    let width = Double(hiddenSize)
    let layer = 4 * width * width + 2 * width * Double(intermediateSize) + 2 * rows * width
    let embedding = Double(channelCount * patchSize * patchSize) * width
    return 2 * rows * (Double(layers) * layer + embedding)
  }
}
