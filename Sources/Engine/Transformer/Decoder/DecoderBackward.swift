import ComdBasics
import ComdFormats
import ComdKernels

extension Decoder {
  /// The backward pass through all layers.
  ///
  /// - Parameters:
  ///   - d: (T, hiddenSize), the gradient of the last layer's output; replaced by that of the first
  ///     layer's input.
  ///   - dAdditions: the gradients of `pass.additions`, overwritten.
  ///   - gradient: added to; nil: the decoder's own weights are frozen.
  ///   - adapters: added to; nil: they are frozen, or there are none.
  ///   - finished: called with the index of each layer whose gradient is complete.
  func backward(
    _ d: FloatBuffer, dAdditions: [FloatBuffer], _ layers: [KeptLayer], _ layout: AttentionLayout,
    _ pass: DecoderRows,
    gradient: DecoderTensors<FloatBuffer>?, adapters: DecoderAdapters<FloatBuffer>?,
    finished: (Int) -> Void = { _ in }
  ) {
    for index in layers.indices.reversed() {
      if index < dAdditions.count { dAdditions[index].copy(from: d) }
      arena.scope {
        let (state, logSumExp) =
          switch layers[index] {
          case .state(let state, let logSumExp): (state, logSumExp)
          case .input(let x): forward(index, x, into: nil, layout, pass)
          }
        let target = LayerGradient(
          tensors: gradient?.layers[index], adapters: adapters?.layers[index])
        feedForwardBackward(d, index, state, target)
        attentionBackward(d, index, state, logSumExp, layout, pass, target)
      }
      finished(index)
    }
  }

  /// Replaces `d`, the gradient of the layer's output, by that of `attentionResidual`.
  private func feedForwardBackward(
    _ d: FloatBuffer, _ index: Int, _ state: DecoderLayerState, _ gradient: LayerGradient
  ) {
    let layer = weights.layers[index]
    let rows = d.count / columns
    let dHidden = arena.floats(rows * config.intermediateSize)
    let hidden = arena.floats(rows * config.intermediateSize)
    let normed = arena.floats(d.count)
    let dNormed = arena.floats(d.count)
    if gradient.isTrained {
      gated(into: hidden, gate: state.gate, up: state.up, gate, on: compute)
      norm(state.attentionResidual, layer.feedForwardNorm, into: normed)
    }
    let dOutput = furtherNormBackward(
      d, state.feedForwardOutput, layer.feedForwardOutputNorm,
      gradient.tensors?.feedForwardOutputNorm)
    back(.down, of: index, hidden, dy: dOutput, dx: dHidden, gradient, state.narrow)
    let dGate = dHidden
    let dUp = hidden
    gatedBackward(
      dGate: dGate, dUp: dUp, dh: dHidden, gate: state.gate, up: state.up, gate, on: compute)
    back(.gate, of: index, normed, dy: dGate, dx: dNormed, gradient, state.narrow)
    back(.up, of: index, normed, dy: dUp, dx: dNormed, gradient, state.narrow, accumulate: true)
    rmsNormBackward(
      dx: d, dWeight: gradient.tensors?.feedForwardNorm, dy: dNormed, state.attentionResidual,
      weight: layer.feedForwardNorm, plus: normPlus, eps: epsilon, accumulateInput: true,
      on: compute)
  }

  /// Replaces `d`, the gradient of `attentionResidual`, by that of the layer's input.
  private func attentionBackward(
    _ d: FloatBuffer, _ index: Int, _ state: DecoderLayerState, _ logSumExp: FloatBuffer,
    _ layout: AttentionLayout, _ pass: DecoderRows, _ gradient: LayerGradient
  ) {
    let layer = weights.layers[index]
    let shape = attention(in: index).shape
    let rotary = pass.rotary ?? attention(in: index).rotary
    let rows = pass.count
    let dAttended = arena.floats(rows * shape.columns)
    let dQuery = arena.floats(rows * shape.columns)
    let dKey = arena.floats(rows * shape.keyValueColumns)
    let dValue = arena.floats(rows * shape.keyValueColumns)
    let normed = arena.floats(d.count)
    let dNormed = arena.floats(d.count)
    let dOutput = furtherNormBackward(
      d, state.attentionOutput, layer.attentionOutputNorm, gradient.tensors?.attentionOutputNorm)
    back(
      .output, of: index, state.attentionValues, dy: dOutput, dx: dAttended, gradient, state.narrow)
    let key = inKeyRows(state.key, pass)
    let value = inKeyRows(state.value, pass)
    let dRepeated = [dKey, dValue].map { pass.keyTokens == nil ? $0 : arena.floats(key.count) }
    ComdKernels.attentionBackward(
      dq: dQuery, dk: dRepeated[0], dv: dRepeated[1], dOut: dAttended, out: state.attentionValues,
      logSumExp: logSumExp, q: state.query, k: key, v: value, layout, shape, on: compute)
    if let tokens = pass.keyTokens {
      for (sum, repeated) in zip([dKey, dValue], dRepeated) {
        sum.fill(0)
        scatterAddRows(
          into: sum, repeated, ids: tokens, columns: shape.keyValueColumns, on: compute)
      }
    }
    rotate(dQuery, positions: pass.positions, rotary, inverse: true, on: compute)
    rotate(dKey, positions: pass.positions, rotary, inverse: true, on: compute)
    let dRawQuery = furtherNormBackward(
      dQuery, state.rawQuery, layer.queryNorm, gradient.tensors?.queryNorm)
    let dRawKey = furtherNormBackward(
      dKey, state.rawKey, layer.keyNorm, gradient.tensors?.keyNorm)
    if gradient.isTrained { norm(state.input, layer.inputNorm, into: normed) }
    back(.query, of: index, normed, dy: dRawQuery, dx: dNormed, gradient, state.narrow)
    back(
      .key, of: index, normed, dy: dRawKey, dx: dNormed, gradient, state.narrow, accumulate: true)
    back(
      .value, of: index, normed, dy: dValue, dx: dNormed, gradient, state.narrow, accumulate: true)
    rmsNormBackward(
      dx: d, dWeight: gradient.tensors?.inputNorm, dy: dNormed, state.input,
      weight: layer.inputNorm, plus: normPlus, eps: epsilon, accumulateInput: true, on: compute)
  }

  /// The backward pass of a norm that only some architectures have; without it, returns `dy`.
  private func furtherNormBackward(
    _ dy: FloatBuffer, _ raw: FloatBuffer?, _ weight: FloatBuffer?, _ gradient: FloatBuffer?
  ) -> FloatBuffer {
    guard let raw, let weight else { return dy }
    let dx = arena.floats(dy.count)
    rmsNormBackward(
      dx: dx, dWeight: gradient, dy: dy, raw, weight: weight, plus: normPlus, eps: epsilon,
      on: compute)
    return dx
  }
}

/// A token that counts toward the loss, and the position that predicts it.
struct LossTarget {
  let row: Int32
  let token: Int32
}

extension DecoderConfig {
  /// The number of positions whose logits are in memory at once: about 128 MiB. The loss is
  /// computed in chunks of this size; the LM head is repacked for each chunk.
  var headRowsMax: Int { min(512, max(64, (1 << 25) / vocabularySize)) }
}

extension Decoder {
  /// The summed cross-entropy of the counted tokens, and its gradient.
  ///
  /// A position may count more than once: the end of a prefix predicts the start of every branch.
  /// - Parameters:
  ///   - x: (T, hiddenSize), the last layer's output.
  ///   - dx: (T, hiddenSize), overwritten; nil: only the loss is needed.
  ///   - gradient: added to; nil: the decoder is frozen.
  func loss(
    _ x: FloatBuffer, _ targets: [LossTarget], dx: FloatBuffer?,
    gradient: DecoderTensors<FloatBuffer>?
  ) -> Double {
    dx?.fill(0)
    var loss = 0.0
    for start in stride(from: 0, to: targets.count, by: config.headRowsMax) {
      let part = targets[start..<min(start + config.headRowsMax, targets.count)]
      arena.scope { loss += lossOfPart(x, Array(part), dx: dx, gradient: gradient) }
    }
    return loss
  }

  private func lossOfPart(
    _ x: FloatBuffer, _ targets: [LossTarget], dx: FloatBuffer?,
    gradient: DecoderTensors<FloatBuffer>?
  ) -> Double {
    let rows = targets.count
    let ids = targets.map(\.row)
    let gathered = arena.floats(rows * columns)
    gatherRows(into: gathered, x, ids: ids, columns: columns)
    let normed = arena.floats(rows * columns)
    norm(gathered, weights.norm, into: normed)
    let logits = arena.floats(rows * config.vocabularySize)
    weights.head.apply(normed, into: logits, rows: rows, on: compute)
    let loss = softmaxCrossEntropy(
      dLogits: dx == nil ? nil : logits, logits, targets: targets.map(\.token),
      counted: Array(repeating: true, count: rows), on: compute)
    guard let dx else { return loss }
    let dNormed = arena.floats(rows * columns)
    linearBackward(
      dx: dNormed, dWeight: gradient?.head.weight, dBias: nil, dy: logits, normed,
      weight: weights.head.weight, rows: rows, on: compute)
    let dGathered = arena.floats(rows * columns)
    rmsNormBackward(
      dx: dGathered, dWeight: gradient?.norm, dy: dNormed, gathered, weight: weights.norm,
      plus: normPlus, eps: epsilon, on: compute)
    scatterAddRows(into: dx, dGathered, ids: ids, columns: columns, on: compute)
    return loss
  }
}
