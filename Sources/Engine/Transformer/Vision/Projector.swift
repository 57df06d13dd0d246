import ComdBasics
import ComdFormats
import ComdKernels

/// Turns image features into embeddings: `W x + b`, or `W₂ f(W₁ x + b₁) + b₂`. Some
/// architectures normalise x first.
struct Projector {
  let vlm: VisionLanguageConfig
  let weights: ProjectorTensors<FloatBuffer>
  let inputs: Int
  let outputs: Int
  /// Between the two layers; nil when there is only one.
  let activation: Activation?
  let compute: Compute
  let arena: Arena

  /// - Parameter isPacked: as for `Decoder`.
  init?(_ model: Model, isPacked: Bool, compute: Compute, arena: Arena) {
    guard let vlm = model.vlm, let tensors = model.projectorTensors() else { return nil }
    self.vlm = vlm
    inputs = vlm.featureSize
    outputs = vlm.decoder.hiddenSize
    weights = isPacked ? tensors.packed(Packing(coded: model.coded, compute: compute)) : tensors
    switch vlm.projector.kind {
    case .linear: activation = nil
    case .mlp(let chosen): activation = chosen
    }
    self.compute = compute
    self.arena = arena
  }

  var levels: Int { weights.levels.count }
  /// The size of one feature, over all levels.
  var featureColumns: Int { levels * inputs }

  /// The activations of one level that are saved for the backward pass; all in the arena.
  struct State {
    /// (P, inputs), before and after the norm.
    let input, normed: FloatBuffer
    /// (P, hiddenSize), before the activation.
    let hidden: FloatBuffer
  }

  /// - Parameters:
  ///   - features: (P, levels, inputs).
  ///   - projected: (levels, P, outputs), overwritten.
  func forward(_ features: FloatBuffer, into projected: FloatBuffer) -> [State] {
    let rows = features.count / (levels * inputs)
    return projected.split(into: levels).enumerated().map { level, y in
      var x = features
      if levels > 1 {
        x = arena.floats(rows * inputs)
        gatherRows(
          into: x, features, ids: interleavedRows(level, of: levels, count: rows), columns: inputs)
      }
      return forward(weights.levels[level], x, into: y)
    }
  }

  private func forward(
    _ layers: ProjectorLayers<FloatBuffer>, _ x: FloatBuffer, into y: FloatBuffer
  ) -> State {
    let rows = x.count / inputs
    let normed = layers.norm == nil ? x : arena.floats(x.count)
    if let norm = layers.norm, let bias = norm.bias {
      layerNorm(into: normed, x, weight: norm.weight, bias: bias, eps: norm.epsilon, on: compute)
    } else if let norm = layers.norm {
      rmsNorm(into: normed, x, weight: norm.weight, plus: 1, eps: norm.epsilon, on: compute)
    }
    let hidden = layers.second == nil ? y : arena.floats(rows * layers.first.outputs)
    if layers.isTransposed {
      let shape = MatMulShape(m: rows, n: layers.first.outputs, k: inputs)
      matmul(into: hidden, normed, layers.first.weight, shape, on: compute)
    } else {
      layers.first.apply(normed, into: hidden, rows: rows, on: compute)
    }
    if let second = layers.second, let activation {
      arena.scope {
        let activated = arena.floats(hidden.count)
        activate(into: activated, hidden, activation, on: compute)
        second.apply(activated, into: y, rows: rows, on: compute)
      }
    }
    return State(input: x, normed: normed, hidden: hidden)
  }

  /// - Parameters:
  ///   - dProjected: (levels, P, outputs).
  ///   - states: what `forward` returned.
  ///   - dFeatures: (P, levels, inputs), added to; nil: the tower is frozen.
  ///   - gradient: added to.
  func backward(
    _ dProjected: FloatBuffer, _ states: [State], dFeatures: FloatBuffer?,
    gradient: ProjectorTensors<FloatBuffer>
  ) {
    for (level, dy) in dProjected.split(into: levels).enumerated() {
      let layers = weights.levels[level]
      let state = states[level]
      let target = gradient.levels[level]
      arena.scope {
        guard let norm = layers.norm else {
          precondition(levels == 1, "projectors with several levels have norms")
          return layersBackward(layers, state, dy: dy, dx: dFeatures, target)
        }
        let dNormed = arena.floats(state.input.count)
        let dx = arena.floats(state.input.count)
        dNormed.fill(0)
        layersBackward(layers, state, dy: dy, dx: dNormed, target)
        if norm.bias == nil {
          rmsNormBackward(
            dx: dx, dWeight: target.norm?.weight, dy: dNormed, state.input, weight: norm.weight,
            plus: 1, eps: norm.epsilon, on: compute)
        } else {
          layerNormBackward(
            dx: dx, dWeight: target.norm?.weight, dBias: target.norm?.bias, dy: dNormed,
            state.input, weight: norm.weight, eps: norm.epsilon, on: compute)
        }
        guard let dFeatures else { return }
        let ids = interleavedRows(level, of: levels, count: dx.count / inputs)
        scatterAddRows(into: dFeatures, dx, ids: ids, columns: inputs, on: compute)
      }
    }
  }

  /// - Parameter dx: the gradient of `state.normed`, added to; nil: not needed.
  private func layersBackward(
    _ layers: ProjectorLayers<FloatBuffer>, _ state: State, dy: FloatBuffer, dx: FloatBuffer?,
    _ gradient: ProjectorLayers<FloatBuffer>
  ) {
    let rows = dy.count / outputs
    let hidden = layers.first.outputs
    var dFirst = dy
    if let second = layers.second, let target = gradient.second, let activation {
      let activated = arena.floats(state.hidden.count)
      activate(into: activated, state.hidden, activation, on: compute)
      dFirst = arena.floats(state.hidden.count)
      linearBackward(
        dx: dFirst, dWeight: target.weight, dBias: target.bias, dy: dy, activated,
        weight: second.weight, rows: rows, on: compute)
      activateBackward(dx: dFirst, dy: dFirst, state.hidden, activation, on: compute)
    }
    guard layers.isTransposed else {
      return linearBackward(
        dx: dx, dWeight: gradient.first.weight, dBias: gradient.first.bias, dy: dFirst,
        state.normed, weight: layers.first.weight, rows: rows, accumulateInput: true, on: compute)
    }
    let toWeight = MatMulShape(m: inputs, n: hidden, k: rows, transposeA: true, accumulate: true)
    matmul(into: gradient.first.weight, state.normed, dFirst, toWeight, on: compute)
    let toInput = MatMulShape(m: rows, n: inputs, k: hidden, transposeB: true, accumulate: true)
    if let dx { matmul(into: dx, dFirst, layers.first.weight, toInput, on: compute) }
  }
}

// MARK: - From the tower's output to features

extension Projector {
  private var patchColumns: Int { vlm.tower.hiddenSize }

  /// Selects the features from the tower's output.
  ///
  /// - Returns: (Σ features of the images, levels, featureSize), in the arena.
  func selectFeatures(_ state: VisionState) -> FloatBuffer {
    let ids = featureRows(state.grids)
    let features = arena.floats(ids.count / vlm.patchesPerFeature * inputs)
    if vlm.traits.poolsPatches {
      features.fill(0)
      forEachPooled(ids, features, state.output) { feature, patch, weight in
        addScaled(into: feature, patch, by: weight, on: compute)
      }
    } else {
      gatherRows(into: features, state.output, ids: ids, columns: patchColumns)
    }
    return features
  }

  /// The backward pass of `selectFeatures`.
  ///
  /// - Returns: the gradient of `state.output`, in the arena.
  func selectFeaturesBackward(_ dFeatures: FloatBuffer, _ state: VisionState) -> FloatBuffer {
    let ids = featureRows(state.grids)
    let dOutput = arena.floats(state.output.count)
    dOutput.fill(0)
    if vlm.traits.poolsPatches {
      forEachPooled(ids, dFeatures, dOutput) { feature, patch, weight in
        addScaled(into: patch, feature, by: weight, on: compute)
      }
    } else {
      scatterAddRows(into: dOutput, dFeatures, ids: ids, columns: patchColumns, on: compute)
    }
    return dOutput
  }

  private func forEachPooled(
    _ ids: [Int32], _ features: FloatBuffer, _ output: FloatBuffer,
    _ body: (_ feature: FloatBuffer, _ patch: FloatBuffer, _ weight: Float) -> Void
  ) {
    for (index, id) in ids.enumerated() {
      let feature = index / vlm.patchesPerFeature
      let patch = Int(id)
      body(
        features.rows(feature..<feature + 1, of: patchColumns),
        output.rows(patch..<patch + 1, of: patchColumns),
        1 / Float(vlm.patchesPerFeature))
    }
  }

  /// The output positions for all images: (features, levels, patches of a feature).
  private func featureRows(_ grids: [ImageGrid]) -> [Int32] {
    var total = 0
    let patches = grids.flatMap { grid in
      defer { total += grid.tileCount * (vlm.tower.traits.classRows + grid.patches.count) }
      return vlm.featureRows(of: grid).map { total + $0 }
    }
    let levels = vlm.featureLevels
    let each = vlm.patchesPerFeature
    return (0..<levels * patches.count).map { index in
      let (feature, level) = (index / each).quotientAndRemainder(dividingBy: levels)
      return Int32(level * total + patches[feature * each + index % each])
    }
  }
}
