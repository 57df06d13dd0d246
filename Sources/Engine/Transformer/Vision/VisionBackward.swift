import ComdFormats
import ComdKernels

extension VisionTower {
  /// The backward pass from the features to the patch embedding.
  ///
  /// - Parameters:
  ///   - dOutput: the gradient of `state.output`; overwritten with scratch values.
  ///   - gradient: added to.
  func backward(_ dOutput: FloatBuffer, _ state: VisionState, gradient: VisionTensors<FloatBuffer>)
  {
    guard let kept = state.kept else { preconditionFailure("the layers were not kept") }
    let layout = AttentionLayout.full(state.tiles.map(rows))
    let rotary = rotary(state.tiles)
    let levels = dOutput.split(into: outputs.levels)
    var d = levels[0]
    if let outputNorm, let target = gradient.outputNorm {
      d = arena.floats(d.count)
      d.fill(0)
      normBackward(outputNorm, kept.last, dy: levels[0], addingTo: d, target)
    }
    for (index, layer) in kept.layers.enumerated().reversed() {
      if let level = outputs.intermediate.firstIndex(of: index) {
        add(into: d, levels[1 + level], on: compute)
      }
      arena.scope {
        feedForwardBackward(d, weights.layers[index], layer, gradient.layers[index])
        attentionBackward(d, weights.layers[index], layer, layout, rotary, gradient.layers[index])
      }
    }
    arena.scope {
      var dEmbedded = d
      if let norm = weights.inputNorm, let target = gradient.inputNorm {
        dEmbedded = arena.floats(d.count)
        layerNormBackward(
          dx: dEmbedded, dWeight: target.weight, dBias: target.bias, dy: d, kept.embedded,
          weight: norm.weight, eps: epsilon, on: compute)
      }
      embeddingBackward(dEmbedded, state.tiles, unfolded: kept.unfolded, gradient)
    }
  }

  private func feedForwardBackward(
    _ d: FloatBuffer, _ layer: VisionLayerTensors<FloatBuffer>, _ state: VisionLayerState,
    _ gradient: VisionLayerTensors<FloatBuffer>
  ) {
    let rows = d.count / columns
    let dBranch = arena.floats(d.count)
    let dHidden = arena.floats(rows * config.intermediateSize)
    let activated = arena.floats(rows * config.intermediateSize)
    let normed = arena.floats(d.count)
    scaleBackward(
      d, state.feedForwardOutput, scales: layer.feedForwardScale, into: dBranch,
      gradient.feedForwardScale)
    activate(into: activated, state.hidden, activation, on: compute)
    back(layer.second, activated, dy: dBranch, dx: dHidden, gradient.second, rows: rows)
    activateBackward(dx: dHidden, dy: dHidden, state.hidden, activation, on: compute)
    norm(layer.feedForwardNorm, state.attentionResidual, into: normed)
    let dNormed = dBranch
    back(layer.first, normed, dy: dHidden, dx: dNormed, gradient.first, rows: rows)
    normBackward(
      layer.feedForwardNorm, state.attentionResidual, dy: dNormed, addingTo: d,
      gradient.feedForwardNorm)
  }

  private func attentionBackward(
    _ d: FloatBuffer, _ layer: VisionLayerTensors<FloatBuffer>, _ state: VisionLayerState,
    _ layout: AttentionLayout, _ rotary: RotaryTable?, _ gradient: VisionLayerTensors<FloatBuffer>
  ) {
    let rows = layout.rows
    let dBranch = arena.floats(d.count)
    let dAttended = arena.floats(d.count)
    let dQuery = arena.floats(d.count)
    let dKey = arena.floats(d.count)
    let dValue = arena.floats(d.count)
    let normed = arena.floats(d.count)
    scaleBackward(
      d, state.attentionOutput, scales: layer.attentionScale, into: dBranch,
      gradient.attentionScale)
    back(
      layer.output, state.attentionValues, dy: dBranch, dx: dAttended, gradient.output, rows: rows)
    ComdKernels.attentionBackward(
      dq: dQuery, dk: dKey, dv: dValue, dOut: dAttended, out: state.attentionValues,
      logSumExp: state.logSumExp, q: state.query, k: state.key, v: state.value, layout, shape,
      on: compute)
    norm(layer.attentionNorm, state.input, into: normed)
    let dNormed = dBranch
    rotate(dQuery, dKey, rotary, inverse: true)
    var parts = [dQuery, dKey, dValue]
    if layer.queryKeyValue.count == 1 {
      let fused = arena.floats(3 * d.count)
      fused.fill(0)
      for (part, dy) in parts.enumerated() {
        scatterAddRows(
          into: fused, dy, ids: interleavedRows(part, of: 3, count: rows), columns: columns,
          on: compute)
      }
      parts = [fused]
    }
    for (part, dy) in parts.enumerated() {
      back(
        layer.queryKeyValue[part], normed, dy: dy, dx: dNormed, gradient.queryKeyValue[part],
        rows: rows, accumulate: part > 0)
    }
    normBackward(
      layer.attentionNorm, state.input, dy: dNormed, addingTo: d, gradient.attentionNorm)
  }

  private func embeddingBackward(
    _ d: FloatBuffer, _ tiles: [PatchGrid], unfolded: FloatBuffer,
    _ gradient: VisionTensors<FloatBuffer>
  ) {
    let patches = unfolded.count / pixelColumns
    let dPatches = arena.floats(patches * columns)
    var row = 0
    var first = 0
    for grid in tiles {
      let image = d[row * columns..<(row + rows(grid)) * columns]
      if let classEmbedding = gradient.classEmbedding {
        add(into: classEmbedding, image[0..<columns], on: compute)
      }
      dPatches[first * columns..<(first + grid.count) * columns]
        .copy(from: image[config.traits.classRows * columns..<image.count])
      table(grid).resizeBackward(
        dTable: gradient.positions, image, columns: columns, on: compute)
      row += rows(grid)
      first += grid.count
    }
    linearBackward(
      dx: nil, dWeight: gradient.patches.weight, dBias: gradient.patches.bias, dy: dPatches,
      unfolded, weight: weights.patches.weight, rows: patches, on: compute)
  }

  func back(
    _ layer: LinearTensors<FloatBuffer>, _ x: FloatBuffer, dy: FloatBuffer, dx: FloatBuffer,
    _ gradient: LinearTensors<FloatBuffer>, rows: Int, accumulate: Bool = false
  ) {
    linearBackward(
      dx: dx, dWeight: gradient.weight, dBias: gradient.bias, dy: dy, x, weight: layer.weight,
      rows: rows, accumulateInput: accumulate, on: compute)
  }

  func normBackward(
    _ norm: NormTensors<FloatBuffer>, _ x: FloatBuffer, dy: FloatBuffer, addingTo d: FloatBuffer,
    _ gradient: NormTensors<FloatBuffer>
  ) {
    layerNormBackward(
      dx: d, dWeight: gradient.weight, dBias: gradient.bias, dy: dy, x, weight: norm.weight,
      eps: epsilon, accumulateInput: true, on: compute)
  }

  /// The backward pass of LayerScale; without LayerScale, `dBranch` is a copy of `d`.
  private func scaleBackward(
    _ d: FloatBuffer, _ branch: FloatBuffer, scales: FloatBuffer?, into dBranch: FloatBuffer,
    _ gradient: FloatBuffer?
  ) {
    if let scales {
      layerScaleBackward(
        dx: dBranch, dScales: gradient, dy: d, branch, scales: scales, on: compute)
    } else {
      dBranch.copy(from: d)
    }
  }
}
