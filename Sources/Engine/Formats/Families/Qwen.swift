import ComdBasics

// The text models Qwen2 and Qwen3. Qwen2 has biases on queries, keys and values; Qwen3 normalizes
// queries and keys instead.
// Source: transformers, `Qwen2Config` and `Qwen3Config`.

extension DecoderArchitecture {
  public static let qwen2 = DecoderArchitecture(
    name: "qwen2", className: "Qwen2ForCausalLM", defaults: qwenDefaults(headSize: nil),
    read: readQwen2, members: qwen2Members, gguf: GGUFArchitecture(name: "qwen2"))

  public static let qwen3 = DecoderArchitecture(
    name: "qwen3", className: "Qwen3ForCausalLM",
    traits: DecoderTraits(normsQueriesAndKeys: true), defaults: qwenDefaults(headSize: 128),
    read: readQwen3, members: { withWindow($0, [$0.headSizeMember, $0.biasMember]) },
    gguf: GGUFArchitecture(name: "qwen3"))
}

private func qwenDefaults(headSize: Int?) -> DecoderDefaults {
  DecoderDefaults(
    vocabulary: 151_936, intermediate: 22_016, keyValueHeads: 32, headSize: headSize,
    context: 32_768)
}

private func readQwen2(_ config: ConfigObject, _ decoder: inout DecoderConfig) throws(FormatError) {
  decoder.queryKeyValueBias = true
  decoder.window = try window(config, layers: decoder.layerCount)
}

private func readQwen3(_ config: ConfigObject, _ decoder: inout DecoderConfig) throws(FormatError) {
  try decoder.readAttentionBias(config)
  decoder.window = try window(config, layers: decoder.layerCount)
}

/// If it is enabled, the layers from `max_window_layers` on; `layer_types` takes precedence.
private func window(_ config: ConfigObject, layers: Int) throws(FormatError) -> SlidingWindow? {
  guard try config.bool("use_sliding_window", default: false) else { return nil }
  let first = try config.integer("max_window_layers", default: 28, in: 0...1 << 30)
  return try slidingWindow(
    config, layers: slidingLayers(config, of: layers) ?? (0..<layers).filter { $0 >= first })
}

private func qwen2Members(_ decoder: DecoderConfig) -> ConfigMembers {
  // `head_dim` is not an official key, but `transformers` uses it if it is present.
  let isImplied = decoder.headSize * decoder.headCount == decoder.hiddenSize
  return withWindow(decoder, isImplied ? [] : [decoder.headSizeMember])
}

private func withWindow(_ decoder: DecoderConfig, _ own: ConfigMembers) -> ConfigMembers {
  let members: ConfigMembers = [("use_sliding_window", .bool(decoder.window != nil))] + own
  return decoder.window == nil
    ? members : members + [decoder.windowMember, decoder.layerTypesMember]
}
