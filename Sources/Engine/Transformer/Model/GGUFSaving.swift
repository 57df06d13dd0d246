public import ComdFormats
import Foundation
import ComdKernels

extension Model {
  /// Writes the files that llama.cpp loads: the language model and, if the model has them, tower
  /// and projector. Matrices get the `precision`, all other tensors f32.
  ///
  /// - Throws: `FormatError` if llama.cpp cannot run the model, a weight is too large for
  ///   `precision`, or a file cannot be written. Neither file is left then.
  /// - Precondition: as for `save`.
  public func save(gguf path: String, mmproj: String, precision: TensorEncoding) throws(FormatError)
  {
    precondition(isTrainable && adapters == nil && frozen.isEmpty, "only merged floats are saved")
    guard var tokenizer, vlm == nil || imageProcessor != nil else {
      throw FormatError(
        file: path, subject: "the model's tokenizer or image processor", problem: .missing,
        expected: "tokenizer.json and, for images, preprocessor_config.json",
        remedy: "put them in the same folder as the weights")
    }
    if let vlm { tokenizer.chatTemplate = vlm.ggufChatTemplate(tokenizer) }
    let metadata = try text.ggufMetadata(
      tokenizer, deepstackLayers: vlm?.deepstackLayers.count ?? 0
    ).merging(generationConfig.ggufMetadata) { $1 }
    let take: TakeTensor<GGUFTensor> = { name, shape in
      let values = layout.taker(of: parameters)(name, shape)
      return GGUFTensor(name: name, shape: shape, encoding: .f32) { values[$0] }
    }
    if let vlm, let imageProcessor {
      var list = TensorList(precision: precision)
      list.addVision(vlm, take)
      let own = GGUFProjector.metadata(
        vlm, imageProcessor, chatTemplate: self.tokenizer?.chatTemplate)
      try writeGGUF(vlm.ggufMetadata(imageProcessor).merging(own) { $1 }, list.tensors, to: mmproj)
    }
    var list = TensorList(precision: precision)
    list.add(DecoderTensors(config.prefixes, text, take), text)
    do {
      try writeGGUF(metadata, list.tensors, to: path)
    } catch {
      if vlm != nil { try? FileManager.default.removeItem(atPath: mmproj) }
      throw error
    }
  }
}

/// Collects tensors under llama.cpp's names.
struct TensorList {
  let precision: TensorEncoding
  var tensors: [GGUFTensor] = []
  /// For each tensor of a tower or projector: its name in Hugging Face's files, and the number that
  /// was added to its values.
  var origins: [(name: String, plus: Float)] = []

  /// Adds the tensors of an `mmproj` file.
  mutating func addVision(_ vlm: VisionLanguageConfig, _ take: TakeTensor<GGUFTensor>) {
    add(VisionTensors(vlm.prefixes.tower, vlm.tower, take), vlm.tower)
    add(ProjectorTensors(vlm, take), vlm)
  }

  /// - Parameter source: the index from which an element is taken.
  private mutating func add(
    _ name: String, _ tensor: GGUFTensor?, isMatrix: Bool = false, plus: Float = 0,
    source: @escaping (Int) -> Int = { $0 }
  ) {
    guard let tensor else { return }
    origins.append((tensor.name, plus))
    tensors.append(
      GGUFTensor(name: name, shape: tensor.shape, encoding: isMatrix ? precision : .f32) {
        tensor.value(source($0)) + plus
      })
  }

  /// - Parameter row: the row from which an output is taken.
  private mutating func add(
    _ name: String, _ layer: LinearTensors<GGUFTensor>?, row: @escaping (Int) -> Int = { $0 }
  ) {
    guard let layer else { return }
    let width = layer.weight.shape[1]
    add(name + ".weight", layer.weight, isMatrix: true) { row($0 / width) * width + $0 % width }
    add(name + ".bias", layer.bias, source: row)
  }

  private mutating func add(_ name: String, _ norm: NormTensors<GGUFTensor>?) {
    add(name + ".weight", norm?.weight)
    add(name + ".bias", norm?.bias)
  }

  mutating func add(_ decoder: DecoderTensors<GGUFTensor>, _ config: DecoderConfig) {
    let plus: Float = config.traits.normsAddOne ? 1 : 0
    let size = config.headSize
    let isInterleaved = config.architecture.gguf.interleavesRope
    func rotated(_ row: Int) -> Int {
      let (pair, half) = (row % size).quotientAndRemainder(dividingBy: 2)
      return isInterleaved ? row - row % size + half * size / 2 + pair : row
    }
    add("token_embd.weight", decoder.embedding, isMatrix: true)
    for (index, layer) in decoder.layers.enumerated() {
      let norms: KeyValuePairs<String, GGUFTensor?> = [
        "attn": layer.inputNorm, "attn_q": layer.queryNorm, "attn_k": layer.keyNorm,
        "post_attention": layer.attentionOutputNorm, "ffn": layer.feedForwardNorm,
        "post_ffw": layer.feedForwardOutputNorm,
      ]
      for (name, norm) in norms { add("blk.\(index).\(name)_norm.weight", norm, plus: plus) }
      add("blk.\(index).attn_q", layer.query, row: rotated)
      add("blk.\(index).attn_k", layer.key, row: rotated)
      add("blk.\(index).attn_v", layer.value)
      add("blk.\(index).attn_output", layer.output)
      add("blk.\(index).ffn_gate", layer.gate)
      add("blk.\(index).ffn_up", layer.up)
      add("blk.\(index).ffn_down", layer.down)
    }
    add("output_norm.weight", decoder.norm, plus: plus)
    if !config.tiedEmbedding { add("output", decoder.head) }
    if let divisors = config.ggufRopeDivisors {
      tensors.append(
        GGUFTensor(name: "rope_freqs.weight", shape: [divisors.count], encoding: .f32) {
          Float(divisors[$0])
        })
    }
  }

  mutating func add(_ tower: VisionTensors<GGUFTensor>, _ config: VisionConfig) {
    // Each frame has its own tensor.
    let frames = config.traits.frames
    let area = config.patchSize * config.patchSize
    var patches = tower.patches.weight
    patches.shape = [config.hiddenSize, config.channelCount, config.patchSize, config.patchSize]
    for frame in 0..<frames {
      add("v.patch_embd.weight" + (frame > 0 ? ".\(frame)" : ""), patches) { index in
        let plane = index / area * frames + frame
        return plane * area + index % area
      }
    }
    add("v.patch_embd.bias", tower.patches.bias)
    add("v.class_embd", tower.classEmbedding)
    add("v.position_embd.weight", tower.positions)
    for (index, layer) in tower.layers.enumerated() {
      let name = "v.blk.\(index)."
      let parts = layer.queryKeyValue.count == 1 ? ["qkv"] : ["q", "k", "v"]
      add(name + "ln1", layer.attentionNorm)
      for (part, linear) in zip(parts, layer.queryKeyValue) { add(name + "attn_" + part, linear) }
      add(name + "attn_out", layer.output)
      add(name + "ls1.weight", layer.attentionScale)
      add(name + "ln2", layer.feedForwardNorm)
      add(name + "ffn_up", layer.first)
      add(name + "ffn_down", layer.second)
      add(name + "ls2.weight", layer.feedForwardScale)
    }
    add("v.post_ln", tower.outputNorm)
  }

  mutating func add(_ projector: ProjectorTensors<GGUFTensor>, _ config: VisionLanguageConfig) {
    for (names, level) in zip(config.projectorLayouts, projector.levels) {
      if let norm = names.norm {
        add(norm.layer.gguf + ".weight", level.norm?.weight, plus: norm.isRMS ? 1 : 0)
        add(norm.layer.gguf + ".bias", level.norm?.bias)
      }
      add(names.first.gguf, level.first)
      if let second = names.second { add(second.gguf, level.second) }
    }
  }
}
