import ComdBasics
public import ComdFormats
public import ComdKernels

/// The forward pass of SigLIP 2's text tower, in f32.
///
/// It runs once for each class of a task, so it is not loaded as a `Model`: the weights stay in
/// their file, and one layer at a time is in memory. Use an instance from one thread only.
/// - Source: Tschannen et al. 2025, arXiv 2502.14786; transformers, `SiglipTextModel`.
public struct TextTower: TransformerEncoder {
  private static let prefix = "text_model."

  let compute: Compute
  let arena = Arena()
  let allowsInt8Attention = false
  private let text: TextTowerConfig
  private let tensors: TensorStore
  private let tokenizer: Tokenizer

  var config: VisionConfig { text.layers }

  /// - Throws: `FormatError` if the folder has no readable weights or tokenizer.
  public init(_ config: TextTowerConfig, folder: String, on compute: Compute) throws(FormatError) {
    text = config
    tensors = try TensorStore(folder: folder)
    tokenizer = try Tokenizer(folder: folder)
    self.compute = compute.with(matmul: .f32)
  }

  /// Whether the tower reads only the beginning of a text.
  public func truncates(_ text: String) -> Bool {
    tokenizer.encode(text.lowercased()).count > textTokensMax
  }

  /// No text affects the result of another, and neither does the number of threads.
  ///
  /// - Returns: (texts, `TextTowerConfig.embeddingSize`), not normalized.
  /// - Throws: `FormatError` if a tensor is missing, or does not fit the config or the tokenizer.
  public func embeddings(of texts: [String]) throws -> [[Float]] {
    if texts.isEmpty { return [] }
    let sequences = try texts.map { try embed(paddedTokens(of: $0)) }
    let layout = AttentionLayout.full([text.positions])
    for index in 0..<config.layerCount {
      let name = "\(Self.prefix)encoder.layers.\(index)"
      let layer = try read { VisionLayerTensors(name, config, $0) }
        .packed(Packing(coded: [:], compute: compute))
      for tokens in sequences { apply(layer, to: tokens, layout) }
    }

    let finalNorm = try read { NormTensors(Self.prefix + "final_layer_norm", columns: columns, $0) }
    let head = try read {
      LinearTensors(Self.prefix + "head", out: text.embeddingSize, in: columns, bias: true, $0)
    }
    return sequences.map { tokens in
      // The last position stands for the text, even if it is padding.
      let pooled = FloatBuffer(zeros: columns)
      norm(finalNorm, tokens[tokens.count - columns..<tokens.count], into: pooled)
      let embedding = FloatBuffer(zeros: text.embeddingSize)
      head.apply(pooled, into: embedding, rows: 1, on: compute)
      return embedding.array
    }
  }

  private var textTokensMax: Int {
    max(0, text.positions - tokenizer.prefixTokens.count - tokenizer.suffixTokens.count)
  }

  /// The tower was trained on lowercase text, which was padded without an attention mask.
  private func paddedTokens(of sentence: String) -> [Int32] {
    let words = tokenizer.encode(sentence.lowercased()).prefix(textTokensMax)
    let tokens = tokenizer.prefixTokens + words + tokenizer.suffixTokens
    let padding = Array(repeating: tokenizer.padToken ?? 0, count: text.positions)
    return Array((tokens + padding).prefix(text.positions))
  }

  /// - Returns: (positions, hiddenSize).
  private func embed(_ tokens: [Int32]) throws -> FloatBuffer {
    let table = try tensors.rows(
      Self.prefix + "embeddings.token_embedding.weight", shape: (text.vocabularySize, columns))
    let embedded = try read { take in
      take(Self.prefix + "embeddings.position_embedding.weight", [text.positions, columns])
    }
    let row = FloatBuffer(zeros: columns)
    for (token, position) in zip(tokens, embedded.split(into: text.positions)) {
      guard token < table.count else {
        throw FormatError(
          file: tensors.origin, subject: "the tokenizer", problem: .malformed(found: "id \(token)"),
          expected: "ids below \(table.count)", remedy: "use the tokenizer of this model")
      }
      row.withUnsafeMutableBufferPointer { table.read(Int(token), into: $0) }
      add(into: position, row, on: compute)
    }
    return embedded
  }

  /// Reads the tensors of one part of the tower. A traversal cannot throw, so a first one only
  /// lists their names and shapes.
  private func read<Part>(_ traverse: (TakeTensor<FloatBuffer>) -> Part) throws -> Part {
    var wanted: [TensorShape] = []
    _ = traverse { name, shape in
      wanted.append(TensorShape(name: name, shape: shape))
      return FloatBuffer(zeros: 0)
    }
    var values = try wanted.map { tensor in
      try tensors.require(tensor.name, shape: tensor.shape)
      defer { tensors.release(tensor.name) }
      return FloatBuffer(try tensors.floats(tensor.name))
    }[...]
    return traverse { _, _ in values.removeFirst() }
  }
}
