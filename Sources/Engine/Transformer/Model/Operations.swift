public import Formats

// FLOP counts cover matmuls only, at two per multiply-add.

extension DecoderConfig {
  /// FLOPs of a forward pass over a sequence.
  ///
  /// - Parameter logits: the number of tokens whose logits are computed.
  public func forwardOperations(length: Int, logits: Int) -> Double {
    layerOperations(0..<length) + headOperations * Double(logits)
  }

  /// FLOPs of all layers for some positions of a sequence. Sliding windows are ignored.
  func layerOperations(_ positions: Range<Int>) -> Double {
    let (queries, keys) = (headCount * headSize, keyValueHeadCount * headSize)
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
    let (rows, width) = (Double(patches), Double(hiddenSize))
    let layer = 4 * width * width + 2 * width * Double(intermediateSize) + 2 * rows * width
    let embedding = Double(channelCount * patchSize * patchSize) * width
    return 2 * rows * (Double(layers) * layer + embedding)
  }
}
