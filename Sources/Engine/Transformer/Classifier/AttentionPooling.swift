import ComdFormats
import ComdKernels

/// Multihead attention pooling: one learned query attends to an image's patches, and a feed-forward
/// block follows.
///
/// - Source: Lee et al. 2019 (Set Transformer); transformers,
///   `SiglipMultiheadAttentionPoolingHead`.
struct PoolingTensors<Tensor> {
  /// (hiddenSize): the learned input of the query, which `transformers` calls `probe`.
  let queryInput: Tensor
  var queryKeyValue, output: LinearTensors<Tensor>
  let norm: NormTensors<Tensor>
  var first, second: LinearTensors<Tensor>

  /// Nil if the classifier has no attention pooling.
  init?(_ config: ClassifierConfig, _ take: TakeTensor<Tensor>) {
    let names = config.encoder.family.tensorNames
    guard config.hasAttentionPooling, let pooling = names.pooling else { return nil }
    let name = names.baseModel + pooling
    let columns = config.encoder.hiddenSize
    let hidden = config.encoder.intermediateSize
    queryInput = take("\(name).probe", [1, 1, columns])
    let fused = "\(name).attention.in_proj_"
    queryKeyValue = LinearTensors(
      name: fused + "weight", weight: take(fused + "weight", [3 * columns, columns]),
      bias: take(fused + "bias", [3 * columns]), outputs: 3 * columns)
    output = LinearTensors(
      "\(name).attention.out_proj", out: columns, in: columns, bias: true, take)
    norm = NormTensors("\(name).layernorm", columns: columns, take)
    first = LinearTensors("\(name).mlp.fc1", out: hidden, in: columns, bias: true, take)
    second = LinearTensors("\(name).mlp.fc2", out: columns, in: hidden, bias: true, take)
  }
}

/// The activations of attention pooling, for B images with T tokens in all; all in the arena.
///
/// The kernels have a query for each key. So every token of an image gets the learned query, and
/// the first one's result is used. That adds about 1 % to the encoder's FLOPs.
struct PoolingState {
  let layout: AttentionLayout
  /// The first token of each image.
  let firstRows: [Int32]
  /// (T + 1, hiddenSize): the tokens, then the input of the query.
  let input: FloatBuffer
  /// The rows of the fused projection that are the queries, the keys and the values.
  let sources: [[Int32]]
  /// (T, hiddenSize) each; `logSumExp` (T, heads).
  let queryKeyValue: [FloatBuffer]
  let values, logSumExp: FloatBuffer
  /// (B, hiddenSize) each; `hidden` and `activated` (B, intermediateSize).
  let pooled, attended, normed, hidden, activated, output: FloatBuffer
}

extension VisionTower {
  /// - Parameter x: (T, hiddenSize), the same number of tokens for each image.
  func pool(_ x: FloatBuffer, images: Int, _ weights: PoolingTensors<FloatBuffer>) -> PoolingState {
    let rows = x.count / columns
    let inner = config.intermediateSize
    func floats(_ count: Int) -> FloatBuffer { arena.floats(count * columns) }
    let state = PoolingState(
      layout: .full(Array(repeating: rows / images, count: images)),
      firstRows: (0..<images).map { Int32($0 * rows / images) }, input: floats(rows + 1),
      sources: [Array(repeating: Int32(3 * rows), count: rows)]
        + [1, 2].map { interleavedRows($0, of: 3, count: rows) },
      queryKeyValue: (0..<3).map { _ in floats(rows) }, values: floats(rows),
      logSumExp: arena.floats(rows * shape.heads), pooled: floats(images), attended: floats(images),
      normed: floats(images), hidden: arena.floats(images * inner),
      activated: arena.floats(images * inner), output: floats(images))
    state.input[0..<x.count].copy(from: x)
    state.input[x.count..<state.input.count].copy(from: weights.queryInput)
    let fused = floats(3 * (rows + 1))
    let parts = state.queryKeyValue
    weights.queryKeyValue.apply(state.input, into: fused, rows: rows + 1, on: compute)
    for (part, ids) in zip(parts, state.sources) {
      gatherRows(into: part, fused, ids: ids, columns: columns)
    }
    attention(
      into: state.values, logSumExp: state.logSumExp, q: parts[0], k: parts[1], v: parts[2],
      state.layout, shape, on: compute)
    gatherRows(into: state.pooled, state.values, ids: state.firstRows, columns: columns)
    weights.output.apply(state.pooled, into: state.attended, rows: images, on: compute)
    norm(weights.norm, state.attended, into: state.normed)
    weights.first.apply(state.normed, into: state.hidden, rows: images, on: compute)
    activate(into: state.activated, state.hidden, activation, on: compute)
    weights.second.apply(state.activated, into: state.output, rows: images, on: compute)
    add(into: state.output, state.attended, on: compute)
    return state
  }

  /// - Parameters:
  ///   - d: the gradient of `state.output`; overwritten with scratch values.
  ///   - dx: the gradient of the tokens, added to.
  ///   - gradient: added to.
  func poolBackward(
    _ d: FloatBuffer, _ state: PoolingState, _ weights: PoolingTensors<FloatBuffer>,
    dx: FloatBuffer, gradient: PoolingTensors<FloatBuffer>
  ) {
    let images = state.firstRows.count
    let rows = state.layout.rows
    let dHidden = arena.floats(state.hidden.count)
    let dBranch = arena.floats(d.count)
    back(weights.second, state.activated, dy: d, dx: dHidden, gradient.second, rows: images)
    activateBackward(dx: dHidden, dy: dHidden, state.hidden, activation, on: compute)
    back(weights.first, state.normed, dy: dHidden, dx: dBranch, gradient.first, rows: images)
    normBackward(weights.norm, state.attended, dy: dBranch, addingTo: d, gradient.norm)
    back(weights.output, state.pooled, dy: d, dx: dBranch, gradient.output, rows: images)
    let dValues = arena.floats(dx.count)
    let dFused = arena.floats(3 * state.input.count)
    for buffer in [dValues, dFused] { buffer.fill(0) }
    scatterAddRows(into: dValues, dBranch, ids: state.firstRows, columns: columns, on: compute)
    let parts = state.queryKeyValue
    let dParts = (0..<3).map { _ in arena.floats(dx.count) }
    ComdKernels.attentionBackward(
      dq: dParts[0], dk: dParts[1], dv: dParts[2], dOut: dValues, out: state.values,
      logSumExp: state.logSumExp, q: parts[0], k: parts[1], v: parts[2], state.layout, shape,
      on: compute)
    for (part, ids) in zip(dParts, state.sources) {
      scatterAddRows(into: dFused, part, ids: ids, columns: columns, on: compute)
    }
    let dInput = arena.floats(state.input.count)
    back(
      weights.queryKeyValue, state.input, dy: dFused, dx: dInput, gradient.queryKeyValue,
      rows: rows + 1)
    add(into: dx, dInput[0..<dx.count], on: compute)
    add(into: gradient.queryInput, dInput[dx.count..<dInput.count], on: compute)
  }
}
