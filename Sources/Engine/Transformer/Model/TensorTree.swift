import ComdBasics
import ComdFormats
import ComdKernels

/// The tensors of a model by role, for any kind of handle: ranges of the parameter vector while the
/// layout is made, views of weights or gradients when it is used.
///
/// One traversal (`init`) names every tensor, so names, shapes and order are defined in one place.
/// `take` is called once per tensor, in layout order, with the name in Hugging Face's files.
typealias TakeTensor<Tensor> = (_ name: String, _ shape: [Int]) -> Tensor

/// A linear layer. weight: (out, in); bias: (out).
struct LinearTensors<Tensor> {
  /// The name of the weight in Hugging Face's files.
  let name: String
  let weight: Tensor
  let bias: Tensor?
  let outputs: Int
  /// The weight packed for fast matmuls, if it is frozen.
  var packed: PackedMatrix?
  /// The transposed weight for the gradient of the input, if `weight` is a `FrozenMatrix`.
  var transposed: PackedMatrix?
}

/// A LayerNorm. Both: (hiddenSize).
struct NormTensors<Tensor> {
  let weight: Tensor
  let bias: Tensor

  init(_ name: String, columns: Int, _ take: TakeTensor<Tensor>) {
    weight = take("\(name).weight", [columns])
    bias = take("\(name).bias", [columns])
  }
}

/// One block of a decoder.
struct DecoderLayerTensors<Tensor> {
  let inputNorm: Tensor
  var query, key, value, output: LinearTensors<Tensor>
  /// (headSize); nil for architectures without.
  let queryNorm, keyNorm: Tensor?
  /// For attention's output before it is added to the residual; nil for architectures without.
  let attentionOutputNorm: Tensor?
  let feedForwardNorm: Tensor
  var gate, up, down: LinearTensors<Tensor>
  /// The same for the output of the feed-forward.
  let feedForwardOutputNorm: Tensor?

  init(_ name: String, _ config: DecoderConfig, _ take: TakeTensor<Tensor>) {
    func linear(_ layer: AdaptedLayer, bias: Bool) -> LinearTensors<Tensor> {
      let (outputs, inputs) = layer.size(in: config)
      return LinearTensors("\(name).\(layer.path)", out: outputs, in: inputs, bias: bias, take)
    }
    let columns = config.hiddenSize
    inputNorm = take("\(name).input_layernorm.weight", [columns])
    query = linear(.query, bias: config.queryKeyValueBias)
    key = linear(.key, bias: config.queryKeyValueBias)
    value = linear(.value, bias: config.queryKeyValueBias)
    output = linear(.output, bias: config.attentionOutputBias)
    let traits = config.traits
    func norm(_ part: String, _ columns: Int, if exists: Bool) -> Tensor? {
      exists ? take("\(name).\(part).weight", [columns]) : nil
    }
    queryNorm = norm("self_attn.q_norm", config.headSize, if: traits.normsQueriesAndKeys)
    keyNorm = norm("self_attn.k_norm", config.headSize, if: traits.normsQueriesAndKeys)
    attentionOutputNorm = norm("post_attention_layernorm", columns, if: traits.normsOutputs)
    // With output norms, Hugging Face's usual name of this norm belongs to attention's output norm.
    let middle = traits.normsOutputs ? "pre_feedforward_layernorm" : "post_attention_layernorm"
    feedForwardNorm = take("\(name).\(middle).weight", [columns])
    gate = linear(.gate, bias: config.feedForwardBias)
    up = linear(.up, bias: config.feedForwardBias)
    down = linear(.down, bias: config.feedForwardBias)
    feedForwardOutputNorm = norm("post_feedforward_layernorm", columns, if: traits.normsOutputs)
  }
}

/// A decoder.
struct DecoderTensors<Tensor> {
  /// (vocabulary, hiddenSize)
  let embedding: Tensor
  /// Its name in Hugging Face's files.
  let embeddingName: String
  var layers: [DecoderLayerTensors<Tensor>]
  let norm: Tensor
  /// (vocabulary, hiddenSize), without bias; the embedding itself when tied.
  var head: LinearTensors<Tensor>

  init(_ names: TensorPrefixes, _ config: DecoderConfig, _ take: TakeTensor<Tensor>) {
    let table = [config.vocabularySize, config.hiddenSize]
    embeddingName = "\(names.decoder)embed_tokens.weight"
    let headName = config.tiedEmbedding ? embeddingName : names.head
    embedding = take(embeddingName, table)
    layers = (0..<config.layerCount).map {
      DecoderLayerTensors("\(names.decoder)layers.\($0)", config, take)
    }
    norm = take("\(names.decoder)norm.weight", [config.hiddenSize])
    head = LinearTensors(
      name: headName, weight: config.tiedEmbedding ? embedding : take(headName, table), bias: nil,
      outputs: config.vocabularySize)
  }
}

/// One block of a vision tower.
struct VisionLayerTensors<Tensor> {
  let attentionNorm: NormTensors<Tensor>
  /// Three layers, or one with the outputs of all three.
  var queryKeyValue: [LinearTensors<Tensor>]
  var output: LinearTensors<Tensor>
  /// LayerScale, (hiddenSize); nil without it.
  let attentionScale: Tensor?
  let feedForwardNorm: NormTensors<Tensor>
  var first, second: LinearTensors<Tensor>
  /// As `attentionScale`.
  let feedForwardScale: Tensor?

  init(_ name: String, _ config: VisionConfig, _ take: TakeTensor<Tensor>) {
    let columns = config.hiddenSize
    let hidden = config.intermediateSize
    let names = config.family.tensorNames
    let bias = config.queryKeyValueBias
    func scale(_ part: String) -> Tensor? {
      config.traits.hasLayerScale ? take("\(name).\(part)", [columns]) : nil
    }
    attentionNorm = NormTensors("\(name).\(names.attentionNorm)", columns: columns, take)
    queryKeyValue = names.queryKeyValue.map {
      LinearTensors(
        "\(name).\($0)", out: 3 * columns / names.queryKeyValue.count, in: columns, bias: bias, take
      )
    }
    output = LinearTensors("\(name).\(names.output)", out: columns, in: columns, bias: true, take)
    attentionScale = scale(names.attentionScale)
    feedForwardNorm = NormTensors("\(name).\(names.feedForwardNorm)", columns: columns, take)
    first = LinearTensors(
      "\(name).\(names.feedForward)1", out: hidden, in: columns, bias: true, take)
    second = LinearTensors(
      "\(name).\(names.feedForward)2", out: columns, in: hidden, bias: true, take)
    feedForwardScale = scale(names.feedForwardScale)
  }
}

/// A vision tower.
struct VisionTensors<Tensor> {
  /// (hiddenSize); nil without a class token.
  let classEmbedding: Tensor?
  /// weight: (hiddenSize, channels · frames · patch · patch)
  var patches: LinearTensors<Tensor>
  /// (classRows + side², hiddenSize), the class token first.
  let positions: Tensor
  /// The norm before the first layer, if the tower has one.
  let inputNorm: NormTensors<Tensor>?
  var layers: [VisionLayerTensors<Tensor>]
  /// The norm after the last layer, if the tower has one.
  let outputNorm: NormTensors<Tensor>?

  /// - Parameter prefix: what precedes the tower's own tensor names, like `vision_tower.`.
  init(_ prefix: String, _ config: VisionConfig, _ take: TakeTensor<Tensor>) {
    let columns = config.hiddenSize
    let names = config.family.tensorNames
    let traits = config.traits
    let side = config.imageSize / config.patchSize
    let frames = traits.frames > 1 ? [traits.frames] : []
    let batch = names.hasBatchAxis ? [1] : []
    classEmbedding =
      traits.classRows > 0
      ? take(prefix + names.classEmbedding, names.hasBatchAxis ? [1, 1, columns] : [columns]) : nil
    patches = LinearTensors(
      prefix + names.patches,
      shape: [columns, config.channelCount] + frames + [config.patchSize, config.patchSize],
      bias: traits.hasPatchBias, take)
    positions = take(prefix + names.positions, batch + [traits.classRows + side * side, columns])
    inputNorm =
      traits.hasInputNorm ? NormTensors(prefix + names.inputNorm, columns: columns, take) : nil
    layers = (0..<config.layerCount).map {
      VisionLayerTensors("\(prefix)\(names.layers).\($0)", config, take)
    }
    outputNorm =
      traits.hasOutputNorm ? NormTensors(prefix + names.outputNorm, columns: columns, take) : nil
  }
}

extension LinearTensors {
  init(_ name: String, out: Int, in inputs: Int, bias: Bool, _ take: TakeTensor<Tensor>) {
    self.init(name, shape: [out, inputs], bias: bias, take)
  }

  /// - Parameter shape: (out, in), or (out, channels, patch, patch) for a convolution whose stride
  ///   equals its kernel size.
  init(_ name: String, shape: [Int], bias: Bool, _ take: TakeTensor<Tensor>) {
    self.init(
      name: "\(name).weight", weight: take("\(name).weight", shape),
      bias: bias ? take("\(name).bias", [shape[0]]) : nil, outputs: shape[0])
  }
}

/// Projects image features to embeddings.
struct ProjectorTensors<Tensor> {
  /// For the feature layer, then for each of `deepstackLayers`.
  var levels: [ProjectorLayers<Tensor>]
  /// The embedding after each row of image features, (hiddenSize); nil without `resolutions`.
  let newline: Tensor?

  init(_ config: VisionLanguageConfig, _ take: TakeTensor<Tensor>) {
    levels = config.projectorLayouts.map { ProjectorLayers(config, $0, take) }
    newline = config.resolutions == nil ? nil : take("image_newline", [config.decoder.hiddenSize])
  }
}

/// The tensors of a `ProjectorLayout`.
struct ProjectorLayers<Tensor> {
  /// A LayerNorm or, without a bias, an RMS norm that adds 1 to its weight. The weight is as wide
  /// as a feature, or as each of its patches.
  struct Norm {
    var weight: Tensor
    var bias: Tensor?
    var epsilon: Float
  }

  var norm: Norm?
  var first: LinearTensors<Tensor>
  /// The weight of `first` is (in, out).
  let isTransposed: Bool
  var second: LinearTensors<Tensor>?

  init(_ config: VisionLanguageConfig, _ layout: ProjectorLayout, _ take: TakeTensor<Tensor>) {
    let inputs = config.featureSize
    let outputs = config.decoder.hiddenSize
    let hidden = layout.hiddenSize ?? outputs
    func linear(_ layer: ProjectorLayout.Layer, _ inputs: Int, _ outputs: Int)
      -> LinearTensors<Tensor>
    {
      LinearTensors(
        name: layer.weight,
        weight: take(layer.weight, layout.isTransposed ? [inputs, outputs] : [outputs, inputs]),
        bias: config.projector.hasBias ? take(layer.bias, [outputs]) : nil, outputs: outputs)
    }
    norm = layout.norm.map { norm in
      let shape = [norm.isPerPatch ? config.tower.hiddenSize : inputs]
      let weight = take(norm.layer.weight, shape)
      let bias = norm.isRMS ? nil : take(norm.layer.bias, shape)
      return Norm(weight: weight, bias: bias, epsilon: norm.epsilon)
    }
    first = linear(layout.first, inputs, hidden)
    second = layout.second.map { linear($0, hidden, outputs) }
    isTransposed = layout.isTransposed
  }
}
