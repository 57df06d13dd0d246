import ComdBasics
import ComdFormats
import ComdKernels

/// The attention shape and the rotary angles of one layer.
struct LayerAttention {
  let shape: AttentionShape
  let rotary: RotaryTable
}

/// Everything that a decoder needs to run: config, weights, rotary tables and scratch memory.
///
/// Use an instance from one thread only: its arena is not synchronised.
struct Decoder {
  let config: DecoderConfig
  let weights: DecoderTensors<FloatBuffer>
  /// LoRA adapters; nil for a model without them.
  let adapters: DecoderAdapters<FloatBuffer>?
  /// The embedding, if it is packed or quantised.
  private let codedEmbedding: PackedMatrix?
  /// The embedding, if it is read from its file.
  private let embeddingRows: TensorRows?
  /// The attention of the layers with full causal attention.
  private var whole: LayerAttention
  /// The attention of the layers with a sliding window.
  private var windowed: LayerAttention
  private let windowedLayers: Set<Int>
  /// Added to norm weights: 1 in architectures that store them minus one, otherwise 0.
  let normPlus: Float
  let gate: GateActivation
  let compute: Compute
  let arena: Arena

  /// - Parameters:
  ///   - positions: the longest expected sequence.
  ///   - isPacked: pack the weights, which then must not change during the decoder's life.
  init(_ model: Model, positions: Int, isPacked: Bool, compute: Compute, arena: Arena) {
    config = model.text
    precondition(isPacked || model.isTrainable, "an inference-only model cannot be trained")
    var tensors = model.decoderTensors()
    let packing = Packing(coded: model.coded, compute: compute)
    if isPacked, !model.frozen.isEmpty {
      tensors.head.packed = PackedMatrix(
        .w16a16, of: tensors.head.weight, outputs: tensors.head.outputs, in: packing.memory,
        on: compute)
    }
    weights = isPacked ? tensors.packed(packing) : tensors
    adapters = model.adapterTensors()
    codedEmbedding = model.coded[weights.embeddingName]
    embeddingRows = model.embeddingRows
    (whole, windowed) = Self.attentions(config, positions: positions)
    windowedLayers = Set(config.window?.layers ?? [])
    normPlus = config.traits.normsAddOne ? 1 : 0
    gate = config.traits.gate
    self.compute = compute
    self.arena = arena
  }

  private static func attentions(
    _ config: DecoderConfig, positions: Int
  ) -> (whole: LayerAttention, windowed: LayerAttention) {
    func attention(_ window: Int?, base: Double, _ scaling: RopeScaling) -> LayerAttention {
      LayerAttention(
        shape: AttentionShape(
          heads: config.headCount, keyValueHeads: config.keyValueHeadCount,
          headSize: config.headSize,
          scale: config.queryScalar.map { Float(1 / $0.squareRoot()) }, window: window),
        rotary: RotaryTable(
          headSize: config.headSize, base: Float(base),
          divisors: scaling.divisors(headSize: config.headSize, base: base).map { Float($0) },
          positions: positions))
    }
    let whole = attention(nil, base: config.ropeBase, config.ropeScaling)
    guard let window = config.window else { return (whole, whole) }
    guard let base = window.ropeBase else {
      return (whole, attention(window.size, base: config.ropeBase, config.ropeScaling))
    }
    return (whole, attention(window.size, base: base, .none))
  }

  func attention(in layer: Int) -> LayerAttention {
    windowedLayers.contains(layer) ? windowed : whole
  }

  /// The number and size of heads, which are the same in all layers.
  var shape: AttentionShape { whole.shape }
  /// The longest sequence that the rotary tables cover.
  var positions: Int { whole.rotary.positions }

  /// Extends the rotary tables to longer sequences.
  mutating func reach(positions: Int) {
    (whole, windowed) = Self.attentions(config, positions: positions)
  }

  /// The scale factor of the token embeddings; nil: none.
  var embeddingScale: Float? {
    config.traits.scalesEmbedding ? Float(Double(columns).squareRoot()) : nil
  }

  /// Looks up token embeddings: `x` is (ids, hiddenSize).
  func embed(_ ids: [Int32], into x: FloatBuffer) {
    if let codedEmbedding {
      codedEmbedding.gatherRows(into: x, ids: ids, on: compute)
    } else if let embeddingRows {
      for (place, id) in ids.enumerated() {
        x[place * columns..<(place + 1) * columns].withUnsafeMutableBufferPointer {
          embeddingRows.read(Int(id), into: $0)
        }
      }
      embeddingRows.release()
    } else {
      gatherRows(into: x, weights.embedding, ids: ids, columns: columns)
    }
    if let embeddingScale { scale(x, by: embeddingScale, on: compute) }
  }

  /// The backward pass of `embed`.
  ///
  /// - Parameters:
  ///   - d: (ids, hiddenSize).
  ///   - dEmbedding: (vocabulary, hiddenSize), added to.
  func embedBackward(_ d: FloatBuffer, _ ids: [Int32], into dEmbedding: FloatBuffer) {
    arena.scope {
      var scaled = d
      if let embeddingScale {
        scaled = arena.floats(d.count)
        scaled.copy(from: d)
        scale(scaled, by: embeddingScale, on: compute)
      }
      scatterAddRows(into: dEmbedding, scaled, ids: ids, columns: columns, on: compute)
    }
  }

  /// RMSNorm over vectors of the weight's size.
  func norm(_ x: FloatBuffer, _ weight: FloatBuffer, into y: FloatBuffer) {
    rmsNorm(into: y, x, weight: weight, plus: normPlus, eps: epsilon, on: compute)
  }

  var columns: Int { config.hiddenSize }
  var epsilon: Float { Float(config.normEpsilon) }
}

/// The activations of one layer that are saved for the backward pass; all in the arena.
struct DecoderLayerState {
  /// (T, hiddenSize), the layer's input.
  let input: FloatBuffer
  /// (T, heads · headSize), rotated.
  let query: FloatBuffer
  /// (T, keyValueHeads · headSize), rotated.
  let key: FloatBuffer
  /// (T, keyValueHeads · headSize).
  let value: FloatBuffer
  /// (T, heads · headSize), the output of attention.
  let attentionValues: FloatBuffer
  /// (T, hiddenSize), between attention and feed-forward.
  let attentionResidual: FloatBuffer
  /// (T, intermediate).
  let gate: FloatBuffer
  /// (T, intermediate).
  let up: FloatBuffer
  let narrow: NarrowActivations
  /// Inputs of norms that only some architectures have; nil without them.
  /// `rawQuery`: (T, heads · headSize); `rawKey`: (T, keyValueHeads · headSize); the outputs of
  /// attention and feed-forward: (T, hiddenSize), before they are added to the residual.
  let rawQuery, rawKey, attentionOutput, feedForwardOutput: FloatBuffer?
}

/// The activations of a layer that the forward pass saves for the backward pass, in the arena.
enum KeptLayer {
  /// All activations, and attention's log-sum-exps, (T, heads).
  case state(DecoderLayerState, logSumExp: FloatBuffer)
  /// Only the layer's input, (T, hiddenSize): the backward pass recomputes the rest.
  case input(FloatBuffer)
}

extension Decoder {
  /// One layer: `m = x + O(attend(rotate(QKV(norm(x)))))`, `y = m + down(f(gate) · up)`, where gate
  /// and up read `norm(m)`. Some architectures have further norms.
  ///
  /// - Parameters:
  ///   - index: the layer.
  ///   - x: (T, hiddenSize).
  ///   - y: (T, hiddenSize), overwritten; nil: only the state is needed.
  ///   - attend: fills `attentionValues` from query, key and value; the first two are rotated.
  func forward(
    _ index: Int, _ x: FloatBuffer, into y: FloatBuffer?, _ pass: DecoderRows,
    attend: (
      _ attentionValues: FloatBuffer, _ query: FloatBuffer, _ key: FloatBuffer, _ value: FloatBuffer
    ) -> Void
  ) -> DecoderLayerState {
    let layer = weights.layers[index]
    let rotary = pass.rotary ?? attention(in: index).rotary
    let rows = pass.count
    let query = arena.floats(rows * shape.columns)
    let key = arena.floats(rows * shape.keyValueColumns)
    let value = arena.floats(rows * shape.keyValueColumns)
    let attentionValues = arena.floats(rows * shape.columns)
    let attentionResidual = arena.floats(rows * columns)
    let gate = arena.floats(rows * config.intermediateSize)
    let up = arena.floats(rows * config.intermediateSize)
    let narrow = NarrowActivations(rows: rows, rank: adapters?.rank ?? 0, in: arena)
    let rawQuery = layer.queryNorm.map { _ in arena.floats(query.count) }
    let rawKey = layer.keyNorm.map { _ in arena.floats(key.count) }
    let attentionOutput = layer.attentionOutputNorm.map { _ in arena.floats(x.count) }
    let feedForwardOutput = layer.feedForwardOutputNorm.map { _ in arena.floats(x.count) }
    arena.scope {
      let normed = arena.floats(rows * columns)
      norm(x, layer.inputNorm, into: normed)
      apply(.query, of: index, normed, into: rawQuery ?? query, narrow)
      apply(.key, of: index, normed, into: rawKey ?? key, narrow)
      apply(.value, of: index, normed, into: value, narrow)
      optionalNorm(rawQuery, layer.queryNorm, into: query)
      optionalNorm(rawKey, layer.keyNorm, into: key)
      rotate(query, positions: pass.positions, rotary, on: compute)
      rotate(key, positions: pass.positions, rotary, on: compute)
      attend(attentionValues, query, key, value)
      apply(
        .output, of: index, attentionValues, into: attentionOutput ?? attentionResidual, narrow)
      optionalNorm(attentionOutput, layer.attentionOutputNorm, into: attentionResidual)
      add(into: attentionResidual, x, on: compute)
      norm(attentionResidual, layer.feedForwardNorm, into: normed)
      apply(.gate, of: index, normed, into: gate, narrow)
      apply(.up, of: index, normed, into: up, narrow)
      let hidden = arena.floats(rows * config.intermediateSize)
      gated(into: hidden, gate: gate, up: up, self.gate, on: compute)
      apply(.down, of: index, hidden, into: feedForwardOutput ?? y, narrow)
      guard let y else { return }
      optionalNorm(feedForwardOutput, layer.feedForwardOutputNorm, into: y)
      add(into: y, attentionResidual, on: compute)
      if index < pass.additions.count { add(into: y, pass.additions[index], on: compute) }
    }
    return DecoderLayerState(
      input: x, query: query, key: key, value: value, attentionValues: attentionValues,
      attentionResidual: attentionResidual,
      gate: gate, up: up, narrow: narrow, rawQuery: rawQuery, rawKey: rawKey,
      attentionOutput: attentionOutput,
      feedForwardOutput: feedForwardOutput)
  }

  /// Applies a norm that only some architectures have; without it, `y` already holds the result.
  private func optionalNorm(_ raw: FloatBuffer?, _ weight: FloatBuffer?, into y: FloatBuffer) {
    if let raw, let weight { norm(raw, weight, into: y) }
  }

  /// Runs all layers over packed sequences and saves the activations for the backward pass.
  ///
  /// - Parameters:
  ///   - x: (T, hiddenSize), the embeddings.
  ///   - gradientCheckpointing: keep only each layer's input.
  /// - Returns: each layer's saved activations, and the last one's output, (T, hiddenSize).
  func forwardKeeping(
    _ x: FloatBuffer, _ layout: AttentionLayout, _ pass: DecoderRows, gradientCheckpointing: Bool
  ) -> (layers: [KeptLayer], output: FloatBuffer) {
    var layers: [KeptLayer] = []
    var current = x
    for index in weights.layers.indices {
      let next = arena.floats(x.count)
      if gradientCheckpointing {
        arena.scope { _ = forward(index, current, into: next, layout, pass) }
        layers.append(.input(current))
      } else {
        let (state, logSumExp) = forward(
          index, current, into: next, layout, pass)
        layers.append(.state(state, logSumExp: logSumExp))
      }
      current = next
    }
    return (layers, current)
  }

  /// Runs all layers over packed sequences, in place, without saving activations.
  func forward(_ x: FloatBuffer, _ layout: AttentionLayout, _ pass: DecoderRows) {
    for index in weights.layers.indices {
      arena.scope {
        let next = arena.floats(x.count)
        _ = forward(index, x, into: next, layout, pass)
        x.copy(from: next)
      }
    }
  }

  /// Runs one layer over packed sequences.
  ///
  /// - Parameter y: (T, hiddenSize), overwritten; nil: only the state is needed.
  func forward(
    _ index: Int, _ x: FloatBuffer, into y: FloatBuffer?, _ layout: AttentionLayout,
    _ pass: DecoderRows
  ) -> (state: DecoderLayerState, logSumExp: FloatBuffer) {
    let logSumExp = arena.floats(pass.count * shape.heads)
    let shape = attention(in: index).shape
    let state = forward(index, x, into: y, pass) { out, q, k, v in
      ComdKernels.attention(
        into: out, logSumExp: logSumExp, q: q, k: inKeyRows(k, pass), v: inKeyRows(v, pass),
        layout, shape, on: compute)
    }
    return (state, logSumExp)
  }

  /// Repeats the keys or values of shared tokens for each branch that has them, in the arena.
  func inKeyRows(_ x: FloatBuffer, _ pass: DecoderRows) -> FloatBuffer {
    guard let tokens = pass.keyTokens else { return x }
    let repeated = arena.floats(tokens.count * shape.keyValueColumns)
    gatherRows(into: repeated, x, ids: tokens, columns: shape.keyValueColumns)
    return repeated
  }

  /// The final norm and the LM head: computes logits from the last layer's hidden states.
  ///
  /// - Parameters:
  ///   - logits: (R, vocabulary), overwritten.
  ///   - x: (R, hiddenSize).
  func head(_ x: FloatBuffer, into logits: FloatBuffer, rows: Int) {
    arena.scope {
      let normed = arena.floats(x.count)
      norm(x, weights.norm, into: normed)
      weights.head.apply(normed, into: logits, rows: rows, on: compute)
    }
  }
}
