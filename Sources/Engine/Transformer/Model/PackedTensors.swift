import ComdBasics
import ComdFormats
import ComdKernels

// Frozen weights are packed once, so that matmuls read them sequentially instead of repacking them
// on every call. This doubles their memory; the results are bit-identical.

extension LinearTensors<FloatBuffer> {
  /// - Parameters:
  ///   - x: (tokens, in).
  ///   - y: (tokens, out), overwritten.
  func apply(
    _ x: FloatBuffer, into y: FloatBuffer, adding update: LowRankProduct? = nil, rows: Int,
    on compute: Compute
  ) {
    linear(
      into: y, x, weight: weight, packed: packed, bias: bias, adding: update, rows: rows,
      on: compute)
  }

  fileprivate mutating func pack(_ packing: Packing) {
    packed =
      packed ?? packing.coded[name]
      ?? packLinear(weight, outputs: outputs, in: packing.memory, on: packing.compute)
  }
}

/// Where and how the weights of a model are packed.
struct Packing {
  /// Weights that the model has packed, by name.
  let coded: [String: PackedMatrix]
  let memory = Arena()
  let compute: Compute
}

extension DecoderTensors<FloatBuffer> {
  func packed(_ packing: Packing) -> Self {
    var tensors = updatingLayers { $0.pack(packing) }
    tensors.head.pack(packing)
    return tensors
  }

  func with(_ frozen: [String: FrozenMatrix]) -> Self {
    updatingLayers { linear in
      linear.packed = frozen[linear.name]?.forward
      linear.transposed = frozen[linear.name]?.backward
    }
  }

  private func updatingLayers(_ update: (inout LinearTensors<FloatBuffer>) -> Void) -> Self {
    var tensors = self
    for index in layers.indices {
      update(&tensors.layers[index].query)
      update(&tensors.layers[index].key)
      update(&tensors.layers[index].value)
      update(&tensors.layers[index].output)
      update(&tensors.layers[index].gate)
      update(&tensors.layers[index].up)
      update(&tensors.layers[index].down)
    }
    return tensors
  }
}

extension VisionTensors<FloatBuffer> {
  /// - Parameter layersUsed: how many layers are packed, from the first.
  func packed(layersUsed: Int, _ packing: Packing) -> Self {
    var tensors = self
    tensors.patches.pack(packing)
    for index in layers.indices.prefix(layersUsed) {
      tensors.layers[index] = layers[index].packed(packing)
    }
    return tensors
  }
}

extension VisionLayerTensors<FloatBuffer> {
  func packed(_ packing: Packing) -> Self {
    var tensors = self
    for part in queryKeyValue.indices { tensors.queryKeyValue[part].pack(packing) }
    for layer in [\Self.output, \.first, \.second] { tensors[keyPath: layer].pack(packing) }
    return tensors
  }
}

extension PoolingTensors<FloatBuffer> {
  func packed(_ packing: Packing) -> Self {
    var tensors = self
    for layer in [\Self.queryKeyValue, \.output, \.first, \.second] {
      tensors[keyPath: layer].pack(packing)
    }
    return tensors
  }
}

extension ProjectorTensors<FloatBuffer> {
  func packed(_ packing: Packing) -> Self {
    var tensors = self
    for (index, level) in levels.enumerated() where !level.isTransposed {
      tensors.levels[index].first.pack(packing)
      tensors.levels[index].second?.pack(packing)
    }
    return tensors
  }
}

extension ParameterLayout {
  /// Training packs the frozen weights unless the model exceeds 1 GiB, where memory matters more
  /// than the time that packing saves.
  func isPacked(_ part: Part, whenTraining trained: Trainable) -> Bool {
    !isTrained(part, under: trained) && count <= 1 << 28
  }
}

extension ParameterLayout.Parameter {
  package var isPositionTable: Bool {
    name.contains("position_embedding") || name.contains("pos_embed")
  }

  /// Whether matmuls read this tensor, in which case an inference-only model packs it. Position
  /// embeddings are only added, and a classifier's heads stay in f32.
  func isPacked(_ config: ModelConfig) -> Bool {
    shape.count >= 2 && [".weight", ".in_proj_weight"].contains(where: name.hasSuffix)
      && !isPositionTable && !isLookedUp(config)
      && part != .heads
  }

  /// Whether this is the weight of a linear layer in a decoder's block, which LoRA can adapt.
  var isAdaptable: Bool {
    part == .language && AdaptedLayer.allCases.contains { name.hasSuffix(".\($0.path).weight") }
  }

  /// Whether this is an untied embedding. An inference-only model leaves it in its file and reads
  /// single rows.
  func isLookedUp(_ config: ModelConfig) -> Bool {
    name.hasSuffix("embed_tokens.weight") && config.decoder?.tiedEmbedding == false
  }
}
