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

  /// The activations of a forward pass; all in the arena.
  struct State {
    let tower: VisionState
    let pooling: PoolingState?
    /// (images, featureCount).
    let features: FloatBuffer
  }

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
      _ = pool(tokens, into: features, range)
      return features.split(into: count).map { $0[range].array }
    }
  }

  /// Runs all layers, and keeps their activations for `backward`.
  func forward(_ images: [PixelValues]) -> State {
    requireInputSize(of: images)
    let grids = images.map { _ in ImageGrid(patches: grid, tileCount: 1) }
    let state = tower.forward(images, grids: grids, keepsLayers: true)
    let features = tower.arena.floats(images.count * config.featureCount)
    var pooled: PoolingState?
    for (output, range) in levels(of: state.output) { pooled = pool(output, into: features, range) }
    return State(tower: state, pooling: pooled, features: features)
  }

  /// Computes a feature layer's `range` of the features, (images, featureCount), from its output.
  ///
  /// - Returns: the activations of attention pooling, if this layer has it.
  private func pool(_ output: FloatBuffer, into features: FloatBuffer, _ range: Range<Int>)
    -> PoolingState?
  {
    let images = features.count / config.featureCount
    let normed = tower.arena.floats(output.count)
    tower.norm(outputNorm(tower.weights), output, into: normed)
    var pooled: PoolingState?
    if let pooling, range.upperBound == config.featureCount {
      pooled = tower.pool(normed, images: images, pooling)
    }
    let summaries = pooled?.output.split(into: images)
    for (index, image) in parts(of: normed, features, range).enumerated() {
      image.summary.copy(from: summaries?[index] ?? image.classToken)
      image.mean.fill(0)
      addColumnSums(into: image.mean, image.patches, on: tower.compute)
      scale(image.mean, by: 1 / Float(grid.count), on: tower.compute)
    }
    return pooled
  }

  private var grid: PatchGrid { PatchGrid(rows: tower.side, columns: tower.side) }

  private func requireInputSize(of images: [PixelValues]) {
    let side = config.encoder.imageSize
    precondition(
      images.allSatisfy { $0.values.count == 3 * side * side }, "\(side) pixels expected")
  }

  /// - Parameters:
  ///   - d: the gradient of `state.features`.
  ///   - gradient: views of the gradient of the model's parameters, which is added to.
  func backward(_ d: FloatBuffer, _ state: State, gradient: TakeTensor<FloatBuffer>) {
    let arena = tower.arena
    let compute = tower.compute
    let encoder = config.encoder
    let dTower = VisionTensors(encoder.family.tensorNames.baseModel, encoder, gradient)
    let dOutput = arena.floats(state.tower.output.count)
    dOutput.fill(0)
    for ((output, range), (dLevel, _)) in zip(levels(of: state.tower.output), levels(of: dOutput)) {
      let dNormed = arena.floats(output.count)
      dNormed.fill(0)
      let images = parts(of: dNormed, d, range)
      for image in images {
        for patch in image.patches.split(into: encoder.patchCount) {
          addScaled(into: patch, image.mean, by: 1 / Float(encoder.patchCount), on: compute)
        }
      }
      if let pooling, let pooled = state.pooling, let dPooling = PoolingTensors(config, gradient),
        range.upperBound == config.featureCount
      {
        let dSummaries = FloatBuffer(images.flatMap(\.summary.array))
        tower.poolBackward(dSummaries, pooled, pooling, dx: dNormed, gradient: dPooling)
      } else {
        for image in images { image.classToken.copy(from: image.summary) }
      }
      tower.normBackward(
        outputNorm(tower.weights), output, dy: dNormed, addingTo: dLevel, outputNorm(dTower))
    }
    tower.backward(dOutput, state.tower, gradient: dTower)
  }

  private func outputNorm(_ tensors: VisionTensors<FloatBuffer>) -> NormTensors<FloatBuffer> {
    guard let norm = tensors.outputNorm else { preconditionFailure("a final norm expected") }
    return norm
  }

  /// The output of each feature layer, with its part of the features. The tower has the last first.
  private func levels(of output: FloatBuffer) -> [(FloatBuffer, Range<Int>)] {
    let outputs = output.split(into: config.featureLayers.count)
    return Array(zip(outputs.dropFirst() + [outputs[0]], config.featureRanges))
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
