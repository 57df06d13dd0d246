import ComdBasics

// Llama and Mistral, which is Llama with a sliding window in every layer.
// Source: transformers, `LlamaConfig` and `MistralConfig`.

extension DecoderArchitecture {
  public static let llama = DecoderArchitecture(
    name: "llama", className: "LlamaForCausalLM",
    defaults: DecoderDefaults(begin: 1, ends: [2]), read: readLlama,
    members: { [$0.headSizeMember, $0.biasMember, ("mlp_bias", .bool($0.feedForwardBias))] },
    gguf: llamaGGUF)

  public static let mistral = DecoderArchitecture(
    name: "mistral", className: "MistralForCausalLM",
    defaults: DecoderDefaults(
      intermediate: 14_336, keyValueHeads: 8, context: 131_072, begin: 1, ends: [2]),
    read: readMistral, members: { [$0.headSizeMember, $0.windowMember] }, gguf: llamaGGUF)
}

/// Mistral's files are Llama's, and are read as such: llama.cpp computes no sliding window.
private let llamaGGUF = GGUFArchitecture(name: "llama", interleavesRope: true)

private func readLlama(_ config: ConfigObject, _ decoder: inout DecoderConfig) throws(FormatError) {
  try decoder.readAttentionBias(config)
  decoder.feedForwardBias = try config.bool("mlp_bias", default: false)
}

private func readMistral(
  _ config: ConfigObject, _ decoder: inout DecoderConfig
) throws(FormatError) {
  decoder.window = try slidingWindow(config, layers: Array(0..<decoder.layerCount))
}
