import ComdBasics
import ComdKernels

/// Views of one layer's part of the gradient; nil for frozen parameters.
struct LayerGradient {
  let tensors: DecoderLayerTensors<FloatBuffer>?
  let adapters: [AdaptedLayer: AdapterTensors<FloatBuffer>]?

  /// Whether anything here is trained, so that the backward pass needs the layers' inputs.
  var isTrained: Bool { tensors != nil || adapters != nil }
}

/// `s·X·Aᵀ` of each adapter of a layer, which the forward pass saves for the backward pass.
struct NarrowActivations {
  /// The number of tokens.
  let rows: Int
  private let parts: [FloatBuffer]

  init(rows: Int, rank: Int, in arena: Arena) {
    self.rows = rows
    parts = rank == 0 ? [] : AdaptedLayer.allCases.map { _ in arena.floats(rows * rank) }
  }

  /// (tokens, rank).
  subscript(target: AdaptedLayer) -> FloatBuffer {
    parts[AdaptedLayer.allCases.prefix { $0 != target }.count]
  }
}

extension Decoder {
  /// A linear layer of a block, with its adapter: `Y = X·Wᵀ + b + s·(X·Aᵀ)·Bᵀ`.
  ///
  /// - Parameters:
  ///   - index: the block.
  ///   - x: (tokens, in).
  ///   - y: (tokens, out), overwritten; nil: only `narrow` is needed.
  ///   - narrow: the target's part is overwritten.
  func apply(
    _ target: AdaptedLayer, of index: Int, _ x: FloatBuffer, into y: FloatBuffer?,
    _ narrow: NarrowActivations
  ) {
    var update: LowRankProduct?
    if let adapters, let adapter = adapters.layers[index][target] {
      let own = narrow[target]
      linear(into: own, x, weight: adapter.a, bias: nil, rows: narrow.rows, on: compute)
      scale(own, by: adapters.scale, on: compute)
      update = LowRankProduct(own, adapter.b, rank: adapters.rank, transposesRight: true)
    }
    guard let y else { return }
    weights.layers[index][target].apply(x, into: y, adding: update, rows: narrow.rows, on: compute)
  }

  /// The gradients of `apply`: `dX = dY·W + s·(dY·B)·A`, `dB += dYᵀ·(s·X·Aᵀ)`,
  /// `dA += (s·dY·B)ᵀ·X`, and those of weight and bias unless they are frozen.
  ///
  /// - Parameters:
  ///   - x: (tokens, in), the layer's input; read only if something is trained.
  ///   - dy: (tokens, out).
  ///   - dx: (tokens, in), overwritten, or added to with `accumulate`.
  func back(
    _ target: AdaptedLayer, of index: Int, _ x: FloatBuffer, dy: FloatBuffer, dx: FloatBuffer,
    _ gradient: LayerGradient, _ narrow: NarrowActivations, accumulate: Bool = false
  ) {
    let rows = narrow.rows
    arena.scope {
      var update: LowRankProduct?
      if let adapters, let adapter = adapters.layers[index][target] {
        let dAdapter = gradient.adapters?[target]
        let dNarrow = arena.floats(rows * adapters.rank)
        linearBackward(
          dx: dNarrow, dWeight: dAdapter?.b, dBias: nil, dy: dy, narrow[target], weight: adapter.b,
          rows: rows, on: compute)
        scale(dNarrow, by: adapters.scale, on: compute)
        linearBackward(
          dx: nil, dWeight: dAdapter?.a, dBias: nil, dy: dNarrow, x, weight: adapter.a, rows: rows,
          on: compute)
        update = LowRankProduct(dNarrow, adapter.a, rank: adapters.rank, transposesRight: false)
      }
      let layer = weights.layers[index][target]
      if let transposed = layer.transposed {
        let shape = MatMulShape(m: rows, n: transposed.n, k: transposed.k, accumulate: accumulate)
        return matmul(into: dx, dy, transposed, shape, adding: update, on: compute)
      }
      let own = gradient.tensors?[target]
      linearBackward(
        dx: dx, dWeight: own?.weight, dBias: own?.bias, dy: dy, x, weight: layer.weight,
        rows: rows, accumulateInput: accumulate, on: compute)
      update?.add(to: dx, on: compute)
    }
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
