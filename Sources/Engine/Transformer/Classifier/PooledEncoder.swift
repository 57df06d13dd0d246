public import ComdFormats
public import ComdKernels

/// The body of a classifier: pixels in, one vector of features for each image out. See
/// `ClassifierConfig`.
///
/// Use an instance from one thread only. Those of an inference-only model share its weights.
public struct PooledEncoder {
  public let config: ClassifierConfig
  let tower: VisionTower
  private let pooling: PoolingTensors<FloatBuffer>?

  /// - Precondition: the model is a classifier.
  public init(_ model: Model, on compute: Compute) {
    let compute = compute.with(matmul: model.matmulFormat)
    let isPacked = !model.isTrainable
    guard let config = model.config.classifier,
      let tower = VisionTower(model, isPacked: isPacked, compute: compute, arena: Arena())
    else { preconditionFailure("a classifier expected") }
    let pooling = PoolingTensors(config, model.layout.taker(of: model.parameters))
    self.config = config
    self.tower = tower
    self.pooling =
      isPacked ? pooling?.packed(Packing(coded: model.coded, compute: compute)) : pooling
  }

  /// The most memory that its activations have taken so far.
  public var peakBytes: Int { 4 * tower.arena.peakCount }

  /// No image affects the result of another, and neither does the number of threads.
  ///
  /// - Parameters:
  ///   - images: from `Model.classifierInput`.
  ///   - exits: is given an image's features so far after each feature layer, and returns whether
  ///     the image skips the remaining layers.
  /// - Returns: (images, `config.featureCount`), with fewer features for an image that has left.
  public func features(of images: [PixelValues], exits: ([Float]) -> Bool = { _ in false })
    -> [[Float]]
  {
    if images.isEmpty { return [] }
    requireInputSize(of: images)
    return tower.arena.scope {
      var features = [[Float]](repeating: [], count: images.count)
      var remaining = Array(images.indices)
      var tokens = tower.inputTokens(of: images, grid: grid)
      for level in config.featureLayers.indices where !remaining.isEmpty {
        let added = advance(tokens, ofImages: remaining.count, to: level)
        for (image, values) in zip(remaining, added) { features[image] += values }

        // The images that stay move to the front of the batch.
        let slots = tokens.split(into: remaining.count)
        let staying = remaining.indices.filter { !exits(features[remaining[$0]]) }
        for (slot, source) in staying.enumerated() where slot != source {
          slots[slot].copy(from: slots[source])
        }
        tokens = tokens[0..<staying.count * slots[0].count]
        remaining = staying.map { remaining[$0] }
      }
      return features
    }
  }

  /// Runs the layers from the previous feature layer to this one, in place.
  ///
  /// - Returns: for each image, the features that this level contributes.
  private func advance(_ tokens: FloatBuffer, ofImages count: Int, to level: Int) -> [[Float]] {
    let grids = Array(repeating: grid, count: count)
    let layout = AttentionLayout.full(grids.map(tower.rows))
    let rotary = tower.rotary(grids)
    let firstLayer = level == 0 ? 0 : config.featureLayers[level - 1]
    for layer in tower.weights.layers[firstLayer..<config.featureLayers[level]] {
      tower.apply(layer, to: tokens, layout, rotary)
    }
    let range = config.featureRanges[level]
    return tower.arena.scope {
      let features = tower.arena.floats(count * config.featureCount)
      pool(tokens, into: features, range)
      return features.split(into: count).map { $0[range].array }
    }
  }

  /// Computes a feature layer's `range` of the features, (images, featureCount), from its output.
  private func pool(_ output: FloatBuffer, into features: FloatBuffer, _ range: Range<Int>) {
    let images = features.count / config.featureCount
    let normed = tower.arena.floats(output.count)
    tower.norm(outputNorm, output, into: normed)
    var summaries: [FloatBuffer]?
    if let pooling, range.upperBound == config.featureCount {
      summaries = tower.pool(normed, images: images, pooling).split(into: images)
    }
    for (index, image) in parts(of: normed, features, range).enumerated() {
      image.summary.copy(from: summaries?[index] ?? image.classToken)
      image.mean.fill(0)
      addColumnSums(into: image.mean, image.patches, on: tower.compute)
      scale(image.mean, by: 1 / Float(grid.count), on: tower.compute)
    }
  }

  private var grid: PatchGrid { PatchGrid(rows: tower.side, columns: tower.side) }

  private func requireInputSize(of images: [PixelValues]) {
    let side = config.encoder.imageSize
    precondition(
      images.allSatisfy { $0.values.count == 3 * side * side }, "\(side) pixels expected")
  }

  private var outputNorm: NormTensors<FloatBuffer> {
    guard let norm = tower.weights.outputNorm else { preconditionFailure("a final norm expected") }
    return norm
  }

  /// Views of one image's tokens after a layer, and of the features that are computed from them.
  private struct ImageViews {
    /// This is empty if the encoder has no class token.
    var classToken: FloatBuffer
    var patches: FloatBuffer
    /// The class token or the result of attention pooling. It is empty if there is neither.
    var summary: FloatBuffer
    /// The mean of the patches.
    var mean: FloatBuffer
  }

  /// Splits a layer's tokens, and its `range` of the features, into the views of each image.
  private func parts(
    of tokens: FloatBuffer, _ features: FloatBuffer, _ range: Range<Int>
  ) -> [ImageViews] {
    let images = features.count / config.featureCount
    let first = config.encoder.traits.classRows * tower.columns
    let mean = range.suffix(tower.columns)
    return zip(tokens.split(into: images), features.split(into: images)).map { tokens, features in
      ImageViews(
        classToken: tokens[0..<first], patches: tokens[first..<tokens.count],
        summary: features[range.lowerBound..<mean.lowerBound], mean: features[mean])
    }
  }
}

extension ClassifierConfig {
  /// FLOPs of the forward pass for one image, without pooling and heads.
  public var forwardOperations: Double {
    encoder.forwardOperations(patches: encoder.patchCount, layers: encoder.layerCount)
  }

  /// The same for an image that has left after this many features.
  public func forwardOperations(features count: Int) -> Double {
    let level = featureRanges.firstIndex { $0.upperBound >= count } ?? featureLayers.count - 1
    return encoder.forwardOperations(patches: encoder.patchCount, layers: featureLayers[level])
  }
}
