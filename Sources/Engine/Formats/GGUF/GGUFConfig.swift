/// How llama.cpp stores a decoder architecture.
public struct GGUFArchitecture: Sendable {
  /// `general.architecture`, which is also the prefix of the other keys.
  public let name: String
  /// The file orders the query and key weights so that RoPE rotates elements 2i and 2i + 1 of a
  /// head, not i and i + headSize / 2 as in Hugging Face's weights.
  public var interleavesRope = false
  /// The default of `rope.freq_base`.
  var ropeBase = 10_000.0
  /// Reads its own keys, after those that all decoders have.
  var read: @Sendable (GGUFFile, inout DecoderConfig) throws(FormatError) -> Void = { _, _ in }
  /// Writes the keys that only this architecture has, without their prefix. It throws if llama.cpp
  /// would compute something else.
  var metadata: @Sendable (DecoderConfig) throws(FormatError) -> [String: GGUFValue] = noOwnKeys
}

private func noOwnKeys(_ decoder: DecoderConfig) throws(FormatError) -> [String: GGUFValue] {
  guard decoder.window == nil else {
    throw notExported("a sliding window", expected: "none: llama.cpp would ignore it")
  }
  return [:]
}

extension GGUFFile {
  /// Reads the decoder's shape from the metadata.
  ///
  /// Of architectures that share their name in GGUF, the first in the registry is used.
  /// - Throws: `FormatError` if the architecture is not supported.
  public func decoderConfig() throws(FormatError) -> DecoderConfig {
    let name = try string("general.architecture")
    guard let architecture = DecoderArchitecture.all.first(where: { $0.gguf.name == name }) else {
      var error = failure(
        "general.architecture", .unsupported(found: "\"\(name)\""),
        expected: Set(DecoderArchitecture.all.map(\.gguf.name)).sorted().joined(separator: ", "))
      if name == "clip" { error.remedy = "this is an mmproj file: pass the language model's file" }
      throw error
    }
    let sizes = 1...1 << 30
    let hidden = try integer("\(name).embedding_length", in: SizeLimits.hidden)
    let heads = try integer("\(name).attention.head_count", in: SizeLimits.heads)
    let keyValueHeads = try integer("\(name).attention.head_count_kv", default: heads, in: sizes)
    guard heads % keyValueHeads == 0 else {
      throw failure(
        "\(name).attention.head_count_kv", .malformed(found: "\(keyValueHeads)"),
        expected: "a divisor of \(heads) heads")
    }
    let headSize = try integer(
      "\(name).attention.key_length", default: hidden / heads, in: SizeLimits.headSize)
    guard headSize % 2 == 0, headSize > 0,
      try integer("\(name).rope.dimension_count", default: headSize, in: sizes) == headSize
    else {
      throw failure(
        "\(name).rope.dimension_count", .unsupported(found: "head size \(headSize)"),
        expected: "RoPE over the full head, and an even head size")
    }
    let vocabulary = try tensors.shape(of: "token_embd.weight").first ?? 0
    guard SizeLimits.rows.contains(vocabulary) else {
      throw failure(
        "token_embd.weight", .malformed(found: "\(vocabulary) rows"), expected: "a row per token")
    }
    let layers = try integer("\(name).block_count", in: 1...10_000)
    var config = DecoderConfig(
      architecture: architecture, vocabularySize: vocabulary, hiddenSize: hidden,
      intermediateSize: try integer("\(name).feed_forward_length", in: SizeLimits.rows),
      layerCount: layers, headCount: heads, keyValueHeadCount: keyValueHeads, headSize: headSize,
      contextLength: try integer("\(name).context_length", in: sizes),
      normEpsilon: try float("\(name).attention.layer_norm_rms_epsilon", default: nil, in: 0...1),
      ropeBase: try float(
        "\(name).rope.freq_base", default: architecture.gguf.ropeBase, in: SizeLimits.ropeBase),
      ropeScaling: try ropeScaling(name, headSize: headSize),
      queryKeyValueBias: tensors.contains("blk.0.attn_q.bias"),
      attentionOutputBias: tensors.contains("blk.0.attn_output.bias"),
      feedForwardBias: tensors.contains("blk.0.ffn_down.bias"),
      tiedEmbedding: !tensors.contains("output.weight"),
      beginToken: try token("tokenizer.ggml.bos_token_id"),
      endTokens: try token("tokenizer.ggml.eos_token_id").map { [$0] } ?? [],
      padToken: try token("tokenizer.ggml.padding_token_id"))
    try architecture.gguf.read(self, &config)
    return config
  }

  /// The tensor with the divisors of the rotary frequencies in files of Llama 3.1.
  static let ropeDivisors = "rope_freqs.weight"

  private func ropeScaling(
    _ name: String, headSize: Int
  ) throws(FormatError) -> RopeScaling {
    let key = "\(name).rope.scaling.type"
    if tensors.contains(Self.ropeDivisors) {
      let shape = try tensors.shape(of: Self.ropeDivisors)
      let divisors = shape == [headSize / 2] ? try tensors.floats(Self.ropeDivisors) : []
      guard !divisors.isEmpty, divisors.allSatisfy({ $0.isFinite && $0 > 0 }) else {
        throw FormatError(
          file: path, subject: "tensor \(Self.ropeDivisors)",
          problem: .malformed(found: "shape \(shape)"),
          expected: "\(headSize / 2) numbers above 0", remedy: "convert the model again")
      }
      return .divisors(divisors.map(Double.init))
    }
    guard metadata[key] != nil else { return .none }
    switch try string(key) {
    case "none": return .none
    case "linear":
      return .linear(factor: try float("\(name).rope.scaling.factor", default: 1, in: 1e-3...1e6))
    case let other:
      throw failure(key, .unsupported(found: "\"\(other)\""), expected: "none or linear")
    }
  }

  func failure(
    _ key: String, _ problem: FormatError.Problem, expected: String
  ) -> FormatError {
    FormatError(
      file: path, subject: "key \(key)", problem: problem, expected: expected,
      remedy: "use a model of a supported architecture, converted by llama.cpp")
  }

  /// The error for a key that is absent, or has another value than expected.
  func unexpected(_ key: String, expected: String) -> FormatError {
    failure(key, metadata[key].map { .malformed(found: $0.kind) } ?? .missing, expected: expected)
  }

  func string(_ key: String) throws(FormatError) -> String {
    if case .string(let value) = metadata[key] { return value }
    throw unexpected(key, expected: "a string")
  }

  func integer(
    _ key: String, default fallback: Int? = nil, in allowed: ClosedRange<Int>
  ) throws(FormatError) -> Int {
    let expected = "an integer from \(allowed.lowerBound) to \(allowed.upperBound)"
    if case .integer(let value) = metadata[key], allowed.contains(Int(value)) { return Int(value) }
    guard metadata[key] == nil, let fallback else { throw unexpected(key, expected: expected) }
    return fallback
  }

  /// Reads a float that was stored as f32 as the decimal number that was meant: 1e-05 and not
  /// 9.999999747378752e-06.
  func float(
    _ key: String, default fallback: Double?, in allowed: ClosedRange<Double>
  ) throws(FormatError) -> Double {
    if case .float(let value) = metadata[key], allowed.contains(value) {
      return Double("\(Float(value))") ?? value
    }
    let expected = "a float from \(allowed.lowerBound) to \(allowed.upperBound)"
    guard metadata[key] == nil, let fallback else { throw unexpected(key, expected: expected) }
    return fallback
  }

  func token(_ key: String) throws(FormatError) -> Int32? {
    guard metadata[key] != nil else { return nil }
    return Int32(try integer(key, in: 0...Int(Int32.max)))
  }

  func bool(_ key: String, default fallback: Bool) throws(FormatError) -> Bool {
    if case .bool(let value) = metadata[key] { return value }
    guard metadata[key] == nil else { throw unexpected(key, expected: "true or false") }
    return fallback
  }
}
