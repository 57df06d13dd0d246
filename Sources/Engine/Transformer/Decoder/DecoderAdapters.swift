import ComdBasics
import ComdKernels

/// Views of one layer's part of the gradient; nil for frozen parameters.
struct LayerGradient {
  let tensors: DecoderLayerTensors<FloatBuffer>?
  let adapters: [AdaptedLayer: AdapterTensors<FloatBuffer>]?

  /// Whether anything here is trained, so that the backward pass needs the layers' inputs.
  var isTrained: Bool { tensors != nil || adapters != nil }
}

// LoRA matrices are narrow: one dimension is only `rank`. The gradient of the frozen base weight is
// not computed.

extension Decoder {
  /// A linear layer of a block, with its adapter: `Y = X·Wᵀ + b + s·(X·Aᵀ)·Bᵀ`.
  ///
  /// - Parameters:
  ///   - index: the block.
  ///   - x: (tokens, in).
  ///   - y: (tokens, out), overwritten.
  func apply(
    _ target: AdaptedLayer, of index: Int, _ x: FloatBuffer, into y: FloatBuffer, rows: Int
  ) {
    weights.layers[index][target].apply(x, into: y, rows: rows, on: compute)
    guard rows > 0, let adapters, let adapter = adapters.layers[index][target] else { return }
    arena.scope {
      let narrow = narrowed(x, by: adapter, adapters.scale, rows: rows)
      let outputs = y.count / rows
      matmul(
        into: y, narrow, adapter.b,
        MatMulShape(
          m: rows, n: outputs, k: narrow.count / rows, transposeB: true, accumulate: true),
        on: compute)
    }
  }

  /// The gradients of `apply`: `dX = dY·W + s·(dY·B)·A`, `dB += dYᵀ·(s·X·Aᵀ)`,
  /// `dA += (s·dY·B)ᵀ·X`, and those of weight and bias.
  ///
  /// - Parameters:
  ///   - x: (tokens, in), the layer's input; read only if something is trained.
  ///   - dy: (tokens, out).
  ///   - dx: (tokens, in), overwritten, or added to with `accumulate`.
  func back(
    _ target: AdaptedLayer, of index: Int, _ x: FloatBuffer, dy: FloatBuffer, dx: FloatBuffer,
    _ gradient: LayerGradient, rows: Int, accumulate: Bool = false
  ) {
    let own = gradient.tensors?[target]
    let layer = weights.layers[index][target]
    if let transposed = layer.transposed {
      let shape = MatMulShape(m: rows, n: transposed.n, k: transposed.k, accumulate: accumulate)
      matmul(into: dx, dy, transposed, shape, on: compute)
    } else {
      linearBackward(
        dx: dx, dWeight: own?.weight, dBias: own?.bias, dy: dy, x, weight: layer.weight,
        rows: rows, accumulateInput: accumulate, on: compute)
    }
    guard rows > 0, let adapters, let adapter = adapters.layers[index][target] else { return }
    let dAdapter = gradient.adapters?[target]
    arena.scope {
      // Only the gradient of B needs these values; without it they are not computed.
      let narrow =
        dAdapter.map { _ in narrowed(x, by: adapter, adapters.scale, rows: rows) }
        ?? arena.floats(rows * (adapter.b.count / (dy.count / rows)))
      let dNarrow = arena.floats(narrow.count)
      linearBackward(
        dx: dNarrow, dWeight: dAdapter?.b, dBias: nil, dy: dy, narrow, weight: adapter.b,
        rows: rows, on: compute)
      scale(dNarrow, by: adapters.scale, on: compute)
      linearBackward(
        dx: dx, dWeight: dAdapter?.a, dBias: nil, dy: dNarrow, x, weight: adapter.a, rows: rows,
        accumulateInput: true, on: compute)
    }
  }

  /// `s·X·Aᵀ`: (tokens, rank), in the arena.
  private func narrowed(
    _ x: FloatBuffer, by adapter: AdapterTensors<FloatBuffer>, _ factor: Float, rows: Int
  ) -> FloatBuffer {
    let narrow = arena.floats(rows * (adapter.a.count / (x.count / rows)))
    linear(into: narrow, x, weight: adapter.a, bias: nil, rows: rows, on: compute)
    scale(narrow, by: factor, on: compute)
    return narrow
  }
}

extension DecoderLayerTensors {
  subscript(target: AdaptedLayer) -> LinearTensors<Tensor> {
    switch target {
    case .query: query
    case .key: key
    case .value: value
    case .output: output
    case .gate: gate
    case .up: up
    case .down: down
    }
  }
}
