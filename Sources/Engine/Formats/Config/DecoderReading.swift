import ComdBasics

/// The defaults of `transformers` for absent keys, where they differ between architectures.
struct DecoderDefaults {
  var vocabulary = 32_000
  var hidden = 4096
  var intermediate = 11_008
  var layers = 32
  var heads = 32
  /// If this is nil, there are as many KV heads as attention heads.
  var keyValueHeads: Int?
  /// If this is nil, a head's size is the hidden size divided by the number of heads.
  var headSize: Int?
  var context = 2048
  var tied = false
  var begin: Int32?
  var ends: [Int32] = []
  var pad: Int32?
  var ropeBase = 10_000.0
}

func decoderConfig(
  _ config: ConfigObject, _ architecture: DecoderArchitecture
) throws(FormatError) -> DecoderConfig {
  let defaults = architecture.defaults
  try config.require(architecture.activationKey, .string(architecture.traits.gate.rawValue))
  let hidden = try config.integer("hidden_size", default: defaults.hidden, in: SizeLimits.hidden)
  let heads = try config.integer(
    "num_attention_heads", default: defaults.heads, in: SizeLimits.heads)
  let keyValueHeads = try config.integer(
    "num_key_value_heads", default: defaults.keyValueHeads ?? heads)
  guard heads % keyValueHeads == 0 else {
    throw config.failure(
      "num_key_value_heads", .malformed(found: "\(keyValueHeads)"),
      expected: "a divisor of num_attention_heads (\(heads))")
  }
  if config.value("head_dim") == nil && defaults.headSize == nil && hidden % heads != 0 {
    throw config.failure(
      "num_attention_heads", .malformed(found: "\(heads)"),
      expected: "a divisor of hidden_size (\(hidden))")
  }
  let headSize = try config.integer(
    "head_dim", default: defaults.headSize ?? hidden / heads, in: SizeLimits.headSize)
  guard headSize % 2 == 0 else {
    throw config.failure("head_dim", .malformed(found: "\(headSize)"), expected: "an even number")
  }
  let rope = try ropeConfig(config, base: defaults.ropeBase, headSize: headSize)
  let layers = try config.integer(
    "num_hidden_layers", default: defaults.layers, in: 1...10_000)
  func token(_ key: String, _ fallback: Int32?) throws(FormatError) -> Int32? {
    config.isNull(key) ? nil : try config.token(key) ?? fallback
  }
  var decoder = DecoderConfig(
    architecture: architecture,
    vocabularySize: try config.integer(
      "vocab_size", default: defaults.vocabulary, in: SizeLimits.rows),
    hiddenSize: hidden,
    intermediateSize: try config.integer(
      "intermediate_size", default: defaults.intermediate, in: SizeLimits.rows),
    layerCount: layers, headCount: heads, keyValueHeadCount: keyValueHeads, headSize: headSize,
    contextLength: try config.integer("max_position_embeddings", default: defaults.context),
    normEpsilon: try config.number("rms_norm_eps", default: 1e-6, in: 0...1),
    ropeBase: rope.base, ropeScaling: rope.scaling,
    queryKeyValueBias: false,
    tiedEmbedding: try config.bool("tie_word_embeddings", default: defaults.tied),
    beginToken: try token("bos_token_id", defaults.begin),
    endTokens: config.isNull("eos_token_id")
      ? [] : try config.tokens("eos_token_id") ?? defaults.ends,
    padToken: try token("pad_token_id", defaults.pad))
  try architecture.read(config, &decoder)
  return decoder
}

extension DecoderConfig {
  mutating func readAttentionBias(_ config: ConfigObject) throws(FormatError) {
    queryKeyValueBias = try config.bool("attention_bias", default: false)
    attentionOutputBias = queryKeyValueBias
  }
}

/// The window of `sliding_window` in these layers; nil without layers, or if the key is null.
func slidingWindow(_ config: ConfigObject, layers: [Int]) throws(FormatError) -> SlidingWindow? {
  if layers.isEmpty || config.isNull("sliding_window") { return nil }
  return SlidingWindow(size: try config.integer("sliding_window", default: 4096), layers: layers)
}

/// The layers that `layer_types` marks as sliding; nil if the key is absent.
func slidingLayers(_ config: ConfigObject, of layers: Int) throws(FormatError) -> [Int]? {
  guard let value = config.value("layer_types") else { return nil }
  let kinds: [JSONValue: Bool] = [
    .string("sliding_attention"): true, .string("full_attention"): false,
  ]
  guard case .array(let names) = value, names.count >= layers,
    names.allSatisfy({ kinds[$0] != nil })
  else {
    throw config.failure(
      "layer_types", .unsupported(found: value.kind),
      expected: "sliding_attention or full_attention for each of \(layers) layers")
  }
  return (0..<layers).filter { kinds[names[$0]] ?? false }
}

func ropeKey(_ config: ConfigObject) -> String {
  config.value("rope_parameters") == nil ? "rope_scaling" : "rope_parameters"
}

/// Reads `rope_parameters` of transformers 5 (its `full_attention`, where layers differ), or
/// `rope_theta` and `rope_scaling` of earlier versions.
private func ropeConfig(
  _ config: ConfigObject, base fallback: Double, headSize: Int
) throws(FormatError) -> (base: Double, scaling: RopeScaling) {
  let outer = try config.number("rope_theta", default: fallback, in: SizeLimits.ropeBase)
  guard var rope = try config.object(ropeKey(config)) else { return (outer, .none) }
  if let full = try rope.object("full_attention") { rope = full }
  return (
    try rope.number("rope_theta", default: outer, in: SizeLimits.ropeBase),
    try ropeScaling(rope, headSize: headSize)
  )
}

private func ropeScaling(
  _ rope: ConfigObject, headSize: Int
) throws(FormatError) -> RopeScaling {
  let factors = 1e-3...1e6
  switch try rope.string(rope.value("rope_type") == nil ? "type" : "rope_type") ?? "default" {
  // Dynamic scaling applies only beyond `max_position_embeddings`, which no sequence exceeds.
  case "default", "dynamic": return .none
  case "linear": return .linear(factor: try rope.number("factor", default: 1, in: factors))
  case "llama3":
    let low = try rope.number("low_freq_factor", default: 1, in: factors)
    let high = try rope.number("high_freq_factor", default: 4, in: factors)
    guard low < high else {
      throw rope.failure(
        "high_freq_factor", .malformed(found: "\(high)"), expected: "more than \(low)")
    }
    return .llama3(
      factor: try rope.number("factor", default: 8, in: factors), lowFactor: low,
      highFactor: high,
      originalContext: try rope.integer("original_max_position_embeddings", default: 8192))
  case "longrope":
    let long = try divisors(rope, "long_factor", count: headSize / 2)
    guard try divisors(rope, "short_factor", count: headSize / 2) == long,
      try rope.number("attention_factor", default: 0, in: 0...factors.upperBound) == 1
    else {
      throw rope.failure(
        "rope_type", .unsupported(found: "longrope with length-dependent factors"),
        expected: "long_factor equal to short_factor, and an attention_factor of 1")
    }
    return .divisors(long)
  case let other:
    throw rope.failure(
      "rope_type", .unsupported(found: "\"\(other)\""), expected: "default, linear or llama3")
  }
}

private func divisors(
  _ rope: ConfigObject, _ key: String, count: Int
) throws(FormatError) -> [Double] {
  guard case .array(let values) = rope.value(key) else {
    throw rope.failure(key, .missing, expected: "\(count) numbers")
  }
  let numbers = values.compactMap(\.real).filter { $0.isFinite && $0 > 0 }
  guard numbers.count == count, values.count == count else {
    throw rope.failure(
      key, .malformed(found: "an array of \(values.count)"), expected: "\(count) numbers above 0")
  }
  return numbers
}
