import ComdBasics

// Gemma 3: a decoder with a sliding window in five of six layers, and a VLM in which it reads the
// average-pooled patches of a SigLIP tower.
// Source: Gemma Team 2025; transformers, `Gemma3TextConfig`, `Gemma3Config` and
// `Gemma3ImageProcessor`.

// MARK: - Decoder

extension DecoderArchitecture {
  public static let gemma3 = DecoderArchitecture(
    name: "gemma3_text", className: "Gemma3ForCausalLM",
    traits: DecoderTraits(
      normsAddOne: true, normsQueriesAndKeys: true, normsOutputs: true, scalesEmbedding: true,
      gate: .geluTanh),
    defaults: DecoderDefaults(
      vocabulary: 262_208, hidden: 2304, intermediate: 9216, layers: 26, heads: 8,
      keyValueHeads: 4, headSize: 256, context: 131_072, tied: true, begin: 2, ends: [1], pad: 0,
      ropeBase: 1_000_000),
    activationKey: "hidden_activation", read: readDecoder, members: decoderMembers,
    gguf: GGUFArchitecture(name: "gemma3", ropeBase: 1_000_000, read: readGGUF, metadata: ggufKeys))
}

/// All of `count` layers but every `pattern`-th.
private func slidingLayers(of count: Int, pattern: Int) -> [Int] {
  (0..<count).filter { ($0 + 1) % pattern != 0 }
}

private func readDecoder(
  _ config: ConfigObject, _ decoder: inout DecoderConfig
) throws(FormatError) {
  try config.require("final_logit_softcapping", .null)
  try config.require("attn_logit_softcapping", .null)
  try config.require("use_bidirectional_attention", .bool(false))
  try decoder.readAttentionBias(config)
  decoder.queryScalar = try config.number("query_pre_attn_scalar", default: 256, in: 1e-6...1e9)
  let count = decoder.layerCount
  let pattern = try config.integer("sliding_window_pattern", default: 6)
  let layers = try slidingLayers(config, of: count) ?? slidingLayers(of: count, pattern: pattern)
  if layers.isEmpty { return }
  decoder.window = SlidingWindow(
    size: try config.integer("sliding_window", default: 4096), layers: layers,
    ropeBase: try localRopeBase(config))
}

/// Base of the rotary angles in the layers with a sliding window.
private func localRopeBase(_ config: ConfigObject) throws(FormatError) -> Double {
  let outer = try config.number("rope_local_base_freq", default: 10_000, in: SizeLimits.ropeBase)
  guard let rope = try config.object("rope_parameters")?.object("sliding_attention") else {
    return outer
  }
  try rope.require("rope_type", .string("default"))
  return try rope.number("rope_theta", default: outer, in: SizeLimits.ropeBase)
}

private func decoderMembers(_ decoder: DecoderConfig) -> ConfigMembers {
  let scalar = decoder.queryScalar ?? Double(decoder.headSize)
  return [
    decoder.headSizeMember, decoder.biasMember,
    // An integer if possible, as `transformers` requires.
    ("query_pre_attn_scalar", Int64(exactly: scalar).map(JSONValue.integer) ?? .number(scalar)),
    // The key must be a number, even if no layer has a window.
    ("sliding_window", .int(decoder.window?.size ?? decoder.contextLength)),
    ("rope_local_base_freq", .number(decoder.window?.ropeBase ?? decoder.ropeBase)),
    decoder.layerTypesMember,
  ]
}

// MARK: - GGUF

/// No key holds `query_pre_attn_scalar`: llama.cpp recognizes the 27B model by its 62 layers.
/// - Source: llama.cpp, `llama_model::load_hparams`.
private func ggufQueryScalar(_ decoder: DecoderConfig) -> Double {
  decoder.layerCount == 62
    ? Double(decoder.hiddenSize) / Double(decoder.headCount) : Double(decoder.headSize)
}

private func readGGUF(_ file: GGUFFile, _ decoder: inout DecoderConfig) throws(FormatError) {
  decoder.queryScalar = ggufQueryScalar(decoder)
  let key = "gemma3.attention.sliding_window_pattern"
  let count = decoder.layerCount
  let layers: [Int]
  if case .bools(let isSliding) = file.metadata[key], isSliding.count >= count {
    layers = (0..<count).filter { isSliding[$0] }
  } else {
    layers = slidingLayers(of: count, pattern: try file.integer(key, default: 6, in: 1...10_000))
  }
  if layers.isEmpty { return }
  decoder.window = SlidingWindow(
    size: try file.integer("gemma3.attention.sliding_window", in: 1...1 << 30), layers: layers,
    ropeBase: try file.float("gemma3.rope.freq_base_swa", default: 10_000, in: SizeLimits.ropeBase))
}

private func ggufKeys(_ decoder: DecoderConfig) throws(FormatError) -> [String: GGUFValue] {
  var keys: [String: GGUFValue] = [:]
  if let window = decoder.window {
    let count = decoder.layerCount
    let pattern = (2...count + 1).first { window.layers == slidingLayers(of: count, pattern: $0) }
    guard let base = window.ropeBase, let pattern else {
      throw notExported("a sliding window", expected: "one in all but every n-th layer")
    }
    keys["attention.sliding_window"] = .int(window.size)
    keys["attention.sliding_window_pattern"] = .int(pattern)
    keys["rope.freq_base_swa"] = .float(base)
  }
  if let scalar = decoder.queryScalar, scalar != ggufQueryScalar(decoder) {
    throw notExported("query_pre_attn_scalar \(scalar)", expected: "\(ggufQueryScalar(decoder))")
  }
  return keys
}

// MARK: - Vision-language model

extension VisionLanguageArchitecture {
  public static let gemma3 = VisionLanguageArchitecture(
    name: "gemma3", classPrefix: "Gemma3",
    traits: VisionLanguageTraits(
      normsTowerOutput: true, poolsPatches: true,
      isBidirectionalInImages: true, markers: .around("<start_of_image>", "<end_of_image>"),
      placeholder: "<start_of_image>", textAroundImage: "\n\n"),
    prefixes: .nested, projector: projectorLayout, read: readModel, decoderWithoutTower: .gemma3,
    members: {
      [
        ("image_token_index", .int($0.imageToken)),
        ("mm_tokens_per_image", .int($0.imageTokenCount)),
      ]
    },
    processorMembers: { vlm, _ in [("image_seq_length", .int(vlm.imageTokenCount))] },
    ggufProjectorType: "gemma3")
}

private func readModel(_ config: ConfigObject) throws(FormatError) -> VisionLanguageConfig {
  let tower = try visionConfig(config.objectOrEmpty("vision_config"), defaults: siglipDefaults)
  let tokens = try config.integer("mm_tokens_per_image", default: 256)
  guard let side = SizeLimits.mergeSide.first(where: { $0 * $0 * tokens == tower.patchCount })
  else {
    throw config.failure(
      "mm_tokens_per_image", .unsupported(found: "\(tokens)"),
      expected: "the tower's \(tower.patchCount) patches, divided by a square number")
  }
  return try mergingConfig(
    config, tower, ProjectorConfig(.linear, hasBias: false, mergeSide: side), text: .gemma3,
    imageToken: 262_144)
}

private func projectorLayout(_ vlm: VisionLanguageConfig, level: Int) -> ProjectorLayout {
  let module = "multi_modal_projector"
  return ProjectorLayout(
    module: module,
    norm: .init(
      layer: .init("\(module).mm_soft_emb_norm.weight", gguf: "mm.soft_emb_norm"),
      epsilon: Float(vlm.tower.normEpsilon), isRMS: true),
    first: .init("\(module).mm_input_projection_weight", gguf: "mm.input_projection"),
    isTransposed: true)
}

extension ImageProcessor.Kind {
  public static let gemma3 = ImageProcessor.Kind(
    name: "Gemma3ImageProcessor", filter: .bilinear, normalization: .half)
}
