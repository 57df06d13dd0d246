import Formats
import Kernels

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
  /// The weight packed for fast matmuls, if it is frozen.
  var packed: PackedMatrix?

  /// Without a bias.
  init(name: String, weight: Tensor) {
    self.name = name
    self.weight = weight
    bias = nil
  }

  init(_ name: String, out: Int, in inputs: Int, bias: Bool, _ take: TakeTensor<Tensor>) {
    self.name = "\(name).weight"
    weight = take(self.name, [out, inputs])
    self.bias = bias ? take("\(name).bias", [out]) : nil
  }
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
    let (columns, hidden) = (config.hiddenSize, config.intermediateSize)
    let queries = config.headCount * config.headSize
    let keys = config.keyValueHeadCount * config.headSize
    let attention = "\(name).self_attn"
    inputNorm = take("\(name).input_layernorm.weight", [columns])
    query = LinearTensors(
      "\(attention).q_proj", out: queries, in: columns, bias: config.queryKeyValueBias, take)
    key = LinearTensors(
      "\(attention).k_proj", out: keys, in: columns, bias: config.queryKeyValueBias, take)
    value = LinearTensors(
      "\(attention).v_proj", out: keys, in: columns, bias: config.queryKeyValueBias, take)
    output = LinearTensors(
      "\(attention).o_proj", out: columns, in: queries, bias: config.attentionOutputBias, take)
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
    let bias = config.feedForwardBias
    gate = LinearTensors("\(name).mlp.gate_proj", out: hidden, in: columns, bias: bias, take)
    up = LinearTensors("\(name).mlp.up_proj", out: hidden, in: columns, bias: bias, take)
    down = LinearTensors("\(name).mlp.down_proj", out: columns, in: hidden, bias: bias, take)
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
      name: headName, weight: config.tiedEmbedding ? embedding : take(headName, table))
  }
}

/// The names of a vision family's tensors in Hugging Face's files.
struct VisionTensorNames {
  var classEmbedding, patches, positions, inputNorm, layers, outputNorm: String
  /// Within a layer.
  var attentionNorm: String
  /// Three layers, or one that computes all three.
  var queryKeyValue: [String]
  var output, attentionScale: String
  var feedForwardNorm, feedForwardScale: String
  /// Followed by 1 and 2.
  var feedForward = "mlp.fc"
  /// Leading dimensions of 1 in the shapes of the class embedding and the position table.
  var leading: (classEmbedding: [Int], positions: [Int])
}

extension VisionFamily {
  var names: VisionTensorNames {
    switch self {
    case .clip, .siglip:
      VisionTensorNames(
        classEmbedding: "embeddings.class_embedding", patches: "embeddings.patch_embedding",
        positions: "embeddings.position_embedding.weight", inputNorm: "pre_layrnorm",
        layers: "encoder.layers", outputNorm: "post_layernorm", attentionNorm: "layer_norm1",
        queryKeyValue: ["q", "k", "v"].map { "self_attn.\($0)_proj" },
        output: "self_attn.out_proj", attentionScale: "", feedForwardNorm: "layer_norm2",
        feedForwardScale: "", leading: ([], []))
    case .dinov2:
      VisionTensorNames(
        classEmbedding: "embeddings.cls_token", patches: "embeddings.patch_embeddings.projection",
        positions: "embeddings.position_embeddings", inputNorm: "", layers: "encoder.layer",
        outputNorm: "layernorm", attentionNorm: "norm1",
        queryKeyValue: ["query", "key", "value"].map { "attention.attention.\($0)" },
        output: "attention.output.dense", attentionScale: "layer_scale1.lambda1",
        feedForwardNorm: "norm2", feedForwardScale: "layer_scale2.lambda1",
        leading: ([1, 1], [1]))
    case .internViT:
      VisionTensorNames(
        classEmbedding: "embeddings.cls_token", patches: "embeddings.patch_embeddings.projection",
        positions: "embeddings.position_embeddings", inputNorm: "", layers: "encoder.layer",
        outputNorm: "", attentionNorm: "layernorm_before",
        queryKeyValue: ["q", "k", "v"].map { "attention.\($0)_proj" },
        output: "attention.projection_layer", attentionScale: "lambda_1",
        feedForwardNorm: "layernorm_after", feedForwardScale: "lambda_2", leading: ([1, 1], [1]))
    case .qwen3VL:
      VisionTensorNames(
        classEmbedding: "", patches: "patch_embed.proj", positions: "pos_embed.weight",
        inputNorm: "", layers: "blocks", outputNorm: "", attentionNorm: "norm1",
        queryKeyValue: ["attn.qkv"], output: "attn.proj", attentionScale: "",
        feedForwardNorm: "norm2", feedForwardScale: "", feedForward: "mlp.linear_fc",
        leading: ([], []))
    }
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
    let (columns, hidden) = (config.hiddenSize, config.intermediateSize)
    let (names, bias) = (config.family.names, config.queryKeyValueBias)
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
  /// Before the first layer; nil without one.
  let inputNorm: NormTensors<Tensor>?
  var layers: [VisionLayerTensors<Tensor>]
  /// After the last layer; nil without one.
  let outputNorm: NormTensors<Tensor>?

  /// - Parameter prefix: what precedes the tower's own tensor names, like `vision_tower.`.
  init(_ prefix: String, _ config: VisionConfig, _ take: TakeTensor<Tensor>) {
    let (columns, names, traits) = (config.hiddenSize, config.family.names, config.traits)
    let side = config.imageSize / config.patchSize
    let frames = traits.frames > 1 ? [traits.frames] : []
    classEmbedding =
      traits.classRows > 0
      ? take(prefix + names.classEmbedding, names.leading.classEmbedding + [columns]) : nil
    patches = LinearTensors(
      prefix + names.patches,
      shape: [columns, config.channelCount] + frames + [config.patchSize, config.patchSize],
      bias: traits.hasPatchBias, take)
    positions = take(
      prefix + names.positions, names.leading.positions + [traits.classRows + side * side, columns])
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
  /// A convolution whose stride equals its kernel size: weight (out, channels, patch, patch).
  init(_ name: String, shape: [Int], bias: Bool, _ take: TakeTensor<Tensor>) {
    self.name = "\(name).weight"
    weight = take(self.name, shape)
    self.bias = bias ? take("\(name).bias", [shape[0]]) : nil
  }
}

/// Projects image features to embeddings.
struct ProjectorTensors<Tensor> {
  /// For the feature layer, then for each of `deepstackLayers`.
  var levels: [ProjectorLayers<Tensor>]
  /// The embedding after each row of image features in LLaVA-NeXT, (hiddenSize); otherwise nil.
  let newline: Tensor?

  init(_ config: VisionLanguageConfig, _ take: TakeTensor<Tensor>) {
    levels = (0..<config.featureLevels).map { ProjectorLayers(config, level: $0, take) }
    newline = config.resolutions == nil ? nil : take("image_newline", [config.decoder.hiddenSize])
  }
}

/// A norm or none; then one linear layer, or two with an activation between.
struct ProjectorLayers<Tensor> {
  /// A LayerNorm or, without a bias, an RMS norm that adds 1 to its weight. The weight is as wide
  /// as a feature, or as each of its patches.
  var norm: (weight: Tensor, bias: Tensor?, epsilon: Float)?
  var first: LinearTensors<Tensor>
  /// The weight of `first` is (in, out).
  var isTransposed = false
  var second: LinearTensors<Tensor>?
  /// Outputs of `first`.
  var hiddenSize: Int

  init(_ config: VisionLanguageConfig, level: Int, _ take: TakeTensor<Tensor>) {
    let (inputs, outputs) = (config.featureSize, config.decoder.hiddenSize)
    func linear(_ name: String, _ inputs: Int, _ outputs: Int) -> LinearTensors<Tensor> {
      LinearTensors(name, out: outputs, in: inputs, bias: config.projector.hasBias, take)
    }
    func layerNorm(_ name: String, _ columns: Int, epsilon: Float) -> (Tensor, Tensor?, Float) {
      (take("\(name).weight", [columns]), take("\(name).bias", [columns]), epsilon)
    }
    let name = "multi_modal_projector"
    hiddenSize = outputs
    switch config.architecture {
    case .llava, .internvl:
      if config.architecture == .internvl {
        norm = layerNorm("\(name).layer_norm", inputs, epsilon: 1e-5)
      }
      first = linear("\(name).linear_1", inputs, outputs)
      if config.projector.kind != .linear { second = linear("\(name).linear_2", outputs, outputs) }
    case .idefics3, .smolvlm:
      first = linear("model.connector.modality_projection.proj", inputs, outputs)
    case .gemma3:
      norm = (
        take("\(name).mm_soft_emb_norm.weight", [inputs]), nil, Float(config.tower.normEpsilon)
      )
      let matrix = "\(name).mm_input_projection_weight"
      first = LinearTensors(name: matrix, weight: take(matrix, [inputs, outputs]))
      isTransposed = true
    case .qwen3VL:
      let name = "model.visual." + (level == 0 ? "merger" : "deepstack_merger_list.\(level - 1)")
      norm = layerNorm("\(name).norm", level == 0 ? config.tower.hiddenSize : inputs, epsilon: 1e-6)
      first = linear("\(name).linear_fc1", inputs, inputs)
      second = linear("\(name).linear_fc2", inputs, outputs)
      hiddenSize = inputs
    }
  }
}
