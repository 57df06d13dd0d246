import ComdBasics
import ComdFormats
import ComdKernels

/// A stack of pre-norm layers with bidirectional attention. Vision towers and SigLIP's text tower
/// differ only before and after these layers.
protocol TransformerEncoder {
  var config: VisionConfig { get }
  var compute: Compute { get }
  var arena: Arena { get }
  /// Whether attention is quantized too, in a layer whose matmuls are W8A8.
  var allowsInt8Attention: Bool { get }
}

extension TransformerEncoder {
  var columns: Int { config.hiddenSize }
  var epsilon: Float { Float(config.normEpsilon) }
  var activation: Activation { config.activation }
  var shape: AttentionShape {
    AttentionShape(
      heads: config.headCount, keyValueHeads: config.headCount,
      headSize: config.hiddenSize / config.headCount)
  }

  /// Replaces tokens, (T, hiddenSize), by a layer's output. Nothing is kept for a backward pass.
  func apply(
    _ layer: VisionLayerTensors<FloatBuffer>, to tokens: FloatBuffer, _ layout: AttentionLayout,
    _ rotary: RotaryTable? = nil
  ) {
    // A layer has finished reading its input when it writes its output.
    arena.scope { _ = forward(layer, tokens, into: tokens, layout, rotary, isKept: false) }
  }

  func rotate(_ query: FloatBuffer, _ key: FloatBuffer, _ rotary: RotaryTable?, inverse: Bool) {
    guard let rotary else { return }
    let positions = Array(0..<Int32(rotary.positions))
    for x in [query, key] {
      ComdKernels.rotate(x, positions: positions, rotary, inverse: inverse, on: compute)
    }
  }

  /// One layer: `m = x + s₁ · attention(norm(x))`, `y = m + s₂ · feedForward(norm(m))`; without
  /// LayerScale both s are 1.
  ///
  /// - Parameter isKept: whether the returned state is needed; otherwise parts are overwritten.
  func forward(
    _ layer: VisionLayerTensors<FloatBuffer>, _ x: FloatBuffer, into y: FloatBuffer,
    _ layout: AttentionLayout, _ rotary: RotaryTable?, isKept: Bool
  ) -> VisionLayerState {
    let rows = layout.rows
    func floats(_ width: Int) -> FloatBuffer { arena.floats(rows * width) }
    let query = floats(columns)
    let key = floats(columns)
    let value = floats(columns)
    let attentionValues = floats(columns)
    let logSumExp = floats(shape.heads)
    let attentionOutput = floats(columns)
    let attentionResidual = floats(columns)
    let hidden = floats(config.intermediateSize)
    let feedForwardOutput = floats(columns)
    arena.scope {
      let normed = floats(columns)
      norm(layer.attentionNorm, x, into: normed)
      if layer.queryKeyValue.count == 1 {
        let fused = floats(3 * columns)
        layer.queryKeyValue[0].apply(normed, into: fused, rows: rows, on: compute)
        for (part, y) in [query, key, value].enumerated() {
          gatherRows(
            into: y, fused, ids: interleavedRows(part, of: 3, count: rows), columns: columns)
        }
      } else {
        for (linear, y) in zip(layer.queryKeyValue, [query, key, value]) {
          linear.apply(normed, into: y, rows: rows, on: compute)
        }
      }
      rotate(query, key, rotary, inverse: false)
      let isW8A8 = layer.output.packed?.isW8A8 == true
      if isW8A8, allowsInt8Attention {
        int8Attention(into: attentionValues, q: query, k: key, v: value, layout, shape, on: compute)
      } else {
        attention(
          into: attentionValues, logSumExp: logSumExp, q: query, k: key, v: value, layout, shape,
          on: isW8A8 ? compute.with(matmul: .f32) : compute)
      }
      layer.output.apply(attentionValues, into: attentionOutput, rows: rows, on: compute)
      addResidual(x, attentionOutput, scales: layer.attentionScale, into: attentionResidual)
      norm(layer.feedForwardNorm, attentionResidual, into: normed)
      layer.first.apply(normed, into: hidden, rows: rows, on: compute)
      let activated = isKept ? floats(config.intermediateSize) : hidden
      activate(into: activated, hidden, activation, on: compute)
      layer.second.apply(activated, into: feedForwardOutput, rows: rows, on: compute)
      addResidual(attentionResidual, feedForwardOutput, scales: layer.feedForwardScale, into: y)
    }
    return VisionLayerState(
      input: x, query: query, key: key, value: value, attentionValues: attentionValues,
      logSumExp: logSumExp,
      attentionOutput: attentionOutput, attentionResidual: attentionResidual, hidden: hidden,
      feedForwardOutput: feedForwardOutput)
  }

  func norm(_ norm: NormTensors<FloatBuffer>, _ x: FloatBuffer, into y: FloatBuffer) {
    layerNorm(into: y, x, weight: norm.weight, bias: norm.bias, eps: epsilon, on: compute)
  }

  /// `y = x + s · branch`.
  private func addResidual(
    _ x: FloatBuffer, _ branch: FloatBuffer, scales: FloatBuffer?, into y: FloatBuffer
  ) {
    guard let scales else { return add(branch, x, into: y, on: compute) }
    layerScale(into: y, branch, scales: scales, on: compute)
    add(into: y, x, on: compute)
  }
}
