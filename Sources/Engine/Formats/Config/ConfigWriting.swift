import ComdBasics

extension ModelConfig {
  /// Writes `config.json` so that `transformers` opens the folder.
  public func save(folder: String) throws(FormatError) {
    try writeFile(folder + "/config.json", encoded())
  }

  /// The bytes of `config.json`.
  public func encoded() -> [UInt8] {
    let (className, members) =
      switch self {
      case .decoder(let decoder): (decoder.architecture.className, decoderMembers(decoder))
      case .vision(let vision): (vision.family.className, vision.members())
      case .classifier(let classifier):
        (classifier.transformersClass ?? classifier.encoder.family.className, classifier.members)
      case .visionLanguage(let vlm):
        (vlm.architecture.classPrefix + "ForConditionalGeneration", visionLanguageMembers(vlm))
      }
    return JSONValue.members([("architectures", .array([.string(className)]))] + members)
      .encoded(indented: true)
  }
}

private func decoderMembers(_ decoder: DecoderConfig) -> ConfigMembers {
  let ends = decoder.endTokens.map(JSONValue.int)
  let members: ConfigMembers = [
    ("model_type", .string(decoder.architecture.name)),
    ("vocab_size", .int(decoder.vocabularySize)),
    ("hidden_size", .int(decoder.hiddenSize)),
    ("intermediate_size", .int(decoder.intermediateSize)),
    ("num_hidden_layers", .int(decoder.layerCount)),
    ("num_attention_heads", .int(decoder.headCount)),
    ("num_key_value_heads", .int(decoder.keyValueHeadCount)),
    ("max_position_embeddings", .int(decoder.contextLength)),
    ("rms_norm_eps", .number(decoder.normEpsilon)),
    ("rope_theta", .number(decoder.ropeBase)),
    ("rope_scaling", rope(decoder)),
    ("tie_word_embeddings", .bool(decoder.tiedEmbedding)),
    ("bos_token_id", .token(decoder.beginToken)),
    ("eos_token_id", ends.count > 1 ? .array(ends) : ends.first ?? .null),
    ("pad_token_id", .token(decoder.padToken)),
    (decoder.architecture.activationKey, .string(decoder.traits.gate.rawValue)),
  ]
  return members + decoder.architecture.members(decoder)
}

/// Keys that several architectures have.
extension DecoderConfig {
  var headSizeMember: (String, JSONValue) { ("head_dim", .int(headSize)) }
  var biasMember: (String, JSONValue) { ("attention_bias", .bool(queryKeyValueBias)) }
  var windowMember: (String, JSONValue) {
    ("sliding_window", window.map { .int($0.size) } ?? .null)
  }

  var layerTypesMember: (String, JSONValue) {
    let sliding = Set(window?.layers ?? [])
    let types = (0..<layerCount).map { sliding.contains($0) ? "sliding" : "full" }
    return ("layer_types", .array(types.map { .string($0 + "_attention") }))
  }
}

private func rope(_ decoder: DecoderConfig) -> JSONValue {
  let scaling = ropeScaling(decoder)
  guard let sections = decoder.ropeSections else { return scaling.map(JSONValue.members) ?? .null }
  let axes: ConfigMembers = [
    ("mrope_section", .integers(sections)), ("mrope_interleaved", .bool(true)),
  ]
  return .members((scaling ?? [("rope_type", "default")]) + axes)
}

private func ropeScaling(_ decoder: DecoderConfig) -> ConfigMembers? {
  switch decoder.ropeScaling {
  case .none: nil
  case .linear(let factor): [("rope_type", "linear"), ("factor", .number(factor))]
  case .llama3(let factor, let low, let high, let original):
    [
      ("rope_type", "llama3"), ("factor", .number(factor)), ("low_freq_factor", .number(low)),
      ("high_freq_factor", .number(high)), ("original_max_position_embeddings", .int(original)),
    ]
  case .divisors(let divisors):
    [
      ("rope_type", "longrope"), ("factor", .number(1)), ("attention_factor", .number(1)),
      ("long_factor", .numbers(divisors)), ("short_factor", .numbers(divisors)),
      ("original_max_position_embeddings", .int(decoder.contextLength)),
    ]
  }
}

extension VisionConfig {
  /// - Parameter modelType: nil: the family's own.
  func members(modelType: String? = nil) -> ConfigMembers {
    [("model_type", .string(modelType ?? family.modelType))] + family.members(self)
  }

  /// Keys that most families have.
  var usualMembers: ConfigMembers {
    [
      ("hidden_size", .int(hiddenSize)),
      ("num_hidden_layers", .int(layerCount)),
      ("num_attention_heads", .int(headCount)),
      ("num_channels", .int(channelCount)),
      ("image_size", .int(imageSize)),
      ("patch_size", .int(patchSize)),
      ("layer_norm_eps", .number(normEpsilon)),
      ("hidden_act", .string(activation.rawValue)),
    ]
  }
}

extension VisionLanguageConfig {
  /// Writes `processor_config.json`, which gives `transformers` the number of tokens per image.
  public func saveProcessor(folder: String, _ tokenizer: Tokenizer) throws(FormatError) {
    let object = JSONValue.members(
      [("processor_class", .string(architecture.classPrefix + "Processor"))]
        + architecture.processorMembers(self, tokenizer))
    try writeFile(folder + "/processor_config.json", object.encoded(indented: true))
  }
}

private func visionLanguageMembers(_ vlm: VisionLanguageConfig) -> ConfigMembers {
  var members: ConfigMembers = [
    ("model_type", .string(vlm.modelType)),
    ("tie_word_embeddings", .bool(vlm.decoder.tiedEmbedding)),
  ]
  members += vlm.architecture.members(vlm)
  members += vlm.otherTokens.sorted { $0.key < $1.key }.map { ($0.key, .token($0.value)) }
  return members + [
    ("text_config", .members(decoderMembers(vlm.decoder))),
    ("vision_config", .members(vlm.architecture.towerMembers(vlm))),
  ]
}
