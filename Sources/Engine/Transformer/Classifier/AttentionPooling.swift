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

extension VisionTower {
  /// The kernels have a query for each key. So every token of an image gets the learned query, and
  /// the first one's result is used. That adds about 1 % to the encoder's FLOPs.
  ///
  /// - Parameter x: (T, hiddenSize), the same number of tokens for each image.
  /// - Returns: (images, hiddenSize), in the arena.
  func pool(_ x: FloatBuffer, images: Int, _ weights: PoolingTensors<FloatBuffer>) -> FloatBuffer {
    let rows = x.count / columns
    func floats(_ count: Int) -> FloatBuffer { arena.floats(count * columns) }
    func gather(_ ids: [Int32], from source: FloatBuffer) -> FloatBuffer {
      let gathered = floats(ids.count)
      gatherRows(into: gathered, source, ids: ids, columns: columns)
      return gathered
    }

    // The tokens and the input of the query pass through the fused projection together.
    let input = floats(rows + 1)
    input[0..<x.count].copy(from: x)
    input[x.count..<input.count].copy(from: weights.queryInput)
    let fused = floats(3 * (rows + 1))
    weights.queryKeyValue.apply(input, into: fused, rows: rows + 1, on: compute)

    let values = floats(rows)
    attention(
      into: values, logSumExp: arena.floats(rows * shape.heads),
      q: gather(Array(repeating: Int32(3 * rows), count: rows), from: fused),
      k: gather(interleavedRows(1, of: 3, count: rows), from: fused),
      v: gather(interleavedRows(2, of: 3, count: rows), from: fused),
      .full(Array(repeating: rows / images, count: images)), shape, on: compute)
    let pooled = gather((0..<images).map { Int32($0 * rows / images) }, from: values)
    let attended = floats(images)
    weights.output.apply(pooled, into: attended, rows: images, on: compute)

    let normed = floats(images)
    let hidden = arena.floats(images * config.intermediateSize)
    let activated = arena.floats(hidden.count)
    let output = floats(images)
    norm(weights.norm, attended, into: normed)
    weights.first.apply(normed, into: hidden, rows: images, on: compute)
    activate(into: activated, hidden, activation, on: compute)
    weights.second.apply(activated, into: output, rows: images, on: compute)
    add(into: output, attended, on: compute)
    return output
  }
}
