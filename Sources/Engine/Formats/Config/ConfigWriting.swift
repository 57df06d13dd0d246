import JSON
import ModelTypes

extension ModelConfig {
  /// Writes `config.json` so that `transformers` opens the folder.
  public func save(folder: String) throws(FormatError) {
    try writeFile(folder + "/config.json", encoded())
  }

  /// The bytes of `config.json`.
  public func encoded() -> [UInt8] {
    let object: JSONValue
    switch self {
    case .decoder(let decoder):
      object = .members(
        [architectures(className(decoder.architecture))] + decoderMembers(decoder))
    case .vision(let vision):
      object = .members([architectures(className(vision.family))] + visionMembers(vision))
    case .visionLanguage(let vlm):
      object = .members(
        [architectures("\(vlm.classPrefix)ForConditionalGeneration")] + visionLanguageMembers(vlm))
    }
    return object.encoded(indented: true)
  }
}

private func architectures(_ name: String) -> (String, JSONValue) {
  ("architectures", .array([.string(name)]))
}

private func token(_ value: Int32?) -> JSONValue { value.map { .integer(Int64($0)) } ?? .null }

private func className(_ architecture: DecoderArchitecture) -> String {
  switch architecture {
  case .llama: "LlamaForCausalLM"
  case .mistral: "MistralForCausalLM"
  case .qwen2: "Qwen2ForCausalLM"
  case .qwen3: "Qwen3ForCausalLM"
  case .qwen3VL: "Qwen3VLTextModel"
  case .gemma3: "Gemma3ForCausalLM"
  }
}

private func className(_ family: VisionFamily) -> String {
  switch family {
  case .clip: "CLIPVisionModel"
  case .dinov2: "Dinov2Model"
  case .internViT: "InternVLVisionModel"
  case .qwen3VL: "Qwen3VLVisionModel"
  case .siglip: "SiglipVisionModel"
  }
}

private func decoderMembers(_ decoder: DecoderConfig) -> [(String, JSONValue)] {
  let members: [(String, JSONValue)] = [
    ("model_type", .string(decoder.architecture.rawValue)),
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
    ("bos_token_id", token(decoder.beginToken)),
    (
      "eos_token_id",
      decoder.endTokens.count > 1
        ? .array(decoder.endTokens.map { .integer(Int64($0)) }) : token(decoder.endTokens.first)
    ),
    ("pad_token_id", token(decoder.padToken)),
  ]
  return members + ownMembers(decoder)
}

/// Keys that only some architectures have.
private func ownMembers(_ decoder: DecoderConfig) -> [(String, JSONValue)] {
  let gate = JSONValue.string(decoder.traits.gate.rawValue)
  let window = decoder.window.map { JSONValue.int($0.size) } ?? .null
  let headSize = ("head_dim", JSONValue.int(decoder.headSize))
  let bias = ("attention_bias", JSONValue.bool(decoder.queryKeyValueBias))
  let sliding = Set(decoder.window?.layers ?? [])
  let layerTypes = JSONValue.array(
    (0..<decoder.layerCount).map {
      .string(sliding.contains($0) ? "sliding_attention" : "full_attention")
    })
  switch decoder.architecture {
  case .llama:
    return [
      ("hidden_act", gate), headSize, bias, ("mlp_bias", .bool(decoder.feedForwardBias)),
    ]
  case .mistral: return [("hidden_act", gate), headSize, ("sliding_window", window)]
  case .qwen3VL: return [("hidden_act", gate), headSize, bias]
  case .qwen2, .qwen3:
    let use = ("use_sliding_window", JSONValue.bool(decoder.window != nil))
    var members = [("hidden_act", gate), use]
    if decoder.architecture == .qwen3 {
      members += [headSize, bias]
    } else if decoder.headSize * decoder.headCount != decoder.hiddenSize {
      // Not an official key of Qwen2, but `transformers` uses it if it is present.
      members.append(headSize)
    }
    guard decoder.window != nil else { return members }
    return members + [("sliding_window", window), ("layer_types", layerTypes)]
  case .gemma3:
    return [
      ("hidden_activation", gate), headSize, bias,
      ("query_pre_attn_scalar", queryScalar(decoder)),
      // The key must be a number, even if no layer has a window.
      ("sliding_window", decoder.window == nil ? .int(decoder.contextLength) : window),
      ("rope_local_base_freq", .number(decoder.window?.ropeBase ?? decoder.ropeBase)),
      ("layer_types", layerTypes),
    ]
  }
}

/// Written as an integer if possible, as `transformers` requires.
private func queryScalar(_ decoder: DecoderConfig) -> JSONValue {
  let scalar = decoder.queryScalar ?? Double(decoder.headSize)
  return Int64(exactly: scalar).map { .integer($0) } ?? .number(scalar)
}

private func rope(_ decoder: DecoderConfig) -> JSONValue {
  let scaling = ropeScaling(decoder)
  guard let sections = decoder.ropeSections else { return scaling }
  var members = [("rope_type", JSONValue.string("default"))]
  if case .object(let own) = scaling { members = own.map { ($0.name, $0.value) } }
  return .members(
    members + [("mrope_section", .integers(sections)), ("mrope_interleaved", .bool(true))])
}

private func ropeScaling(_ decoder: DecoderConfig) -> JSONValue {
  switch decoder.ropeScaling {
  case .none: .null
  case .linear(let factor):
    .members([("rope_type", .string("linear")), ("factor", .number(factor))])
  case .llama3(let factor, let low, let high, let original):
    .members([
      ("rope_type", .string("llama3")), ("factor", .number(factor)),
      ("low_freq_factor", .number(low)), ("high_freq_factor", .number(high)),
      ("original_max_position_embeddings", .int(original)),
    ])
  case .divisors(let divisors):
    .members([
      ("rope_type", .string("longrope")), ("factor", .number(1)),
      ("attention_factor", .number(1)),
      ("long_factor", .array(divisors.map { .number($0) })),
      ("short_factor", .array(divisors.map { .number($0) })),
      ("original_max_position_embeddings", .int(decoder.contextLength)),
    ])
  }
}

private func visionMembers(_ vision: VisionConfig) -> [(String, JSONValue)] {
  let common: [(String, JSONValue)] = [
    ("hidden_size", .int(vision.hiddenSize)),
    ("num_hidden_layers", .int(vision.layerCount)),
    ("num_attention_heads", .int(vision.headCount)),
    ("num_channels", .int(vision.channelCount)),
    ("image_size", .int(vision.imageSize)),
    ("patch_size", .int(vision.patchSize)),
    ("layer_norm_eps", .number(vision.normEpsilon)),
    ("hidden_act", .string(vision.activation.rawValue)),
  ]
  switch vision.family {
  case .clip:
    return [("model_type", .string("clip_vision_model"))] + common + [
      ("intermediate_size", .int(vision.intermediateSize)),
      ("projection_dim", .int(vision.projectionSize)),
    ]
  case .siglip:
    return [("model_type", .string("siglip_vision_model"))] + common + [
      ("intermediate_size", .int(vision.intermediateSize)),
      ("vision_use_head", .bool(false)),
    ]
  case .internViT:
    return [("model_type", .string("internvl_vision"))] + common + [
      ("intermediate_size", .int(vision.intermediateSize)),
      ("attention_bias", .bool(vision.queryKeyValueBias)),
    ]
  case .qwen3VL:
    return [
      ("model_type", .string("qwen3_vl")), ("hidden_size", .int(vision.hiddenSize)),
      ("intermediate_size", .int(vision.intermediateSize)),
      ("depth", .int(vision.layerCount)), ("num_heads", .int(vision.headCount)),
      ("patch_size", .int(vision.patchSize)),
      ("num_position_embeddings", .int(vision.patchCount)),
      ("hidden_act", .string(vision.activation.rawValue)),
    ]
  case .dinov2:
    return [("model_type", .string("dinov2"))] + common + [
      ("mlp_ratio", .int(vision.intermediateSize / vision.hiddenSize)),
      ("qkv_bias", .bool(vision.queryKeyValueBias)),
      ("layerscale_value", .number(vision.layerScaleInitial)),
      ("use_swiglu_ffn", .bool(false)),
      // Only a tower in training has the tensor; without the key, transformers creates a new one.
      ("use_mask_token", .bool(false)),
    ]
  }
}

extension VisionLanguageConfig {
  /// The architecture as `config.json` names it.
  public var modelType: String { resolutions == nil ? architecture.rawValue : "llava_next" }

  /// How the names of its classes begin in `transformers`.
  fileprivate var classPrefix: String {
    switch architecture {
    case .llava: resolutions == nil ? "Llava" : "LlavaNext"
    case .idefics3: "Idefics3"
    case .smolvlm: "SmolVLM"
    case .gemma3: "Gemma3"
    case .internvl: "InternVL"
    case .qwen3VL: "Qwen3VL"
    }
  }

  /// Writes `processor_config.json`, which gives `transformers` the number of tokens per image.
  public func saveProcessor(folder: String, _ tokenizer: Tokenizer) throws(FormatError) {
    let own: [(String, JSONValue)] =
      switch architecture {
      case .llava:
        [
          ("image_token", .string(tokenizer.vocabulary.text(imageToken) ?? "<image>")),
          ("patch_size", .int(tower.patchSize)),
          ("num_additional_image_tokens", .int(tower.traits.classRows)),
          ("vision_feature_select_strategy", .string(featureSelection.rawValue)),
        ]
      case .idefics3, .smolvlm: [("image_seq_len", .int(imageTokenCount))]
      case .gemma3, .internvl: [("image_seq_length", .int(imageTokenCount))]
      case .qwen3VL: []
      }
    let object = JSONValue.members([("processor_class", .string(classPrefix + "Processor"))] + own)
    try writeFile(folder + "/processor_config.json", object.encoded(indented: true))
  }
}

private func visionLanguageMembers(_ vlm: VisionLanguageConfig) -> [(String, JSONValue)] {
  var members: [(String, JSONValue)] = [
    ("model_type", .string(vlm.modelType)),
    ("tie_word_embeddings", .bool(vlm.decoder.tiedEmbedding)),
  ]
  var vision = visionMembers(vlm.tower)
  let (image, side) = (token(vlm.imageToken), JSONValue.int(vlm.projector.mergeSide))
  switch vlm.architecture {
  case .llava: members += [("image_token_index", image)] + llavaMembers(vlm)
  case .idefics3, .smolvlm:
    members += [
      ("image_token_id", image), ("scale_factor", side),
      ("pad_token_id", token(vlm.decoder.padToken)),
    ]
    vision[0] = ("model_type", .string(vlm.modelType + "_vision"))
  case .gemma3:
    members += [("image_token_index", image), ("mm_tokens_per_image", .int(vlm.imageTokenCount))]
  case .internvl: members += [("image_token_id", image)] + llavaMembers(vlm)
  case .qwen3VL:
    members.append(("image_token_id", image))
    vision += [
      ("spatial_merge_size", side), ("out_hidden_size", .int(vlm.decoder.hiddenSize)),
      ("deepstack_visual_indexes", .integers(vlm.deepstackLayers)),
    ]
  }
  members += vlm.otherTokens.sorted { $0.key < $1.key }.map { ($0.key, token($0.value)) }
  return members + [
    ("text_config", .members(decoderMembers(vlm.decoder))), ("vision_config", .members(vision)),
  ]
}

private func llavaMembers(_ vlm: VisionLanguageConfig) -> [(String, JSONValue)] {
  var members: [(String, JSONValue)] = [
    ("image_seq_length", .int(vlm.imageTokenCount)),
    ("vision_feature_layer", .int(vlm.featureLayer)),
    ("vision_feature_select_strategy", .string(vlm.featureSelection.rawValue)),
    ("multimodal_projector_bias", .bool(vlm.projector.hasBias)),
  ]
  switch vlm.projector.kind {
  case .linear:
    // `transformers` always has two layers: with these keys, the second one is the identity.
    members.append(("mm_projector_type", .string("linear")))
    members.append(("projector_hidden_act", .string("linear")))
  case .mlp(let activation):
    members.append(("projector_hidden_act", .string(activation.rawValue)))
  }
  if let resolutions = vlm.resolutions {
    members.append(("image_grid_pinpoints", imageResolutions(resolutions)))
  }
  return members
}
