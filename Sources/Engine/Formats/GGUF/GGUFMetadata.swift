import ComdBasics

// The keys that llama.cpp reads, from a model's configuration.

extension GGUFValue {
  static func int(_ value: some BinaryInteger) -> GGUFValue { .integer(Int64(value)) }
}

extension [String: GGUFValue] {
  fileprivate func under(_ prefix: String) -> Self {
    Dictionary(uniqueKeysWithValues: map { (prefix + "." + $0.key, $0.value) })
  }
}

func notExported(_ found: String, expected: String) -> FormatError {
  FormatError(
    file: "GGUF", subject: "the model", problem: .unsupported(found: found), expected: expected,
    remedy: "use it as a Hugging Face folder, which transformers and `comd serve` can load")
}

extension DecoderConfig {
  /// The divisors of the rotary frequencies, if they are a tensor of the file.
  public var ggufRopeDivisors: [Double]? {
    switch ropeScaling {
    case .none, .linear: nil
    case .llama3, .divisors: ropeScaling.divisors(headSize: headSize, base: ropeBase)
    }
  }

  /// - Throws: `FormatError` if llama.cpp would compute or tokenise something else.
  public func ggufMetadata(
    _ tokenizer: Tokenizer, deepstackLayers: Int
  ) throws(FormatError) -> [String: GGUFValue] {
    var own: [String: GGUFValue] = [
      "context_length": .int(contextLength), "embedding_length": .int(hiddenSize),
      "feed_forward_length": .int(intermediateSize), "block_count": .int(layerCount),
      "attention.head_count": .int(headCount), "attention.head_count_kv": .int(keyValueHeadCount),
      "attention.key_length": .int(headSize), "attention.value_length": .int(headSize),
      "attention.layer_norm_rms_epsilon": .float(normEpsilon), "rope.freq_base": .float(ropeBase),
    ]
    if case .linear(let factor) = ropeScaling {
      own["rope.scaling.type"] = .string("linear")
      own["rope.scaling.factor"] = .float(factor)
    }
    if let ropeSections {
      own["rope.dimension_sections"] = .integers(ropeSections.map { Int64($0) } + [0])
      own["n_deepstack_layers"] = .int(deepstackLayers)
    }
    own.merge(try architecture.gguf.metadata(self)) { $1 }
    var all = try tokenizer.ggufMetadata(self).under("tokenizer.ggml")
    all["tokenizer.chat_template"] = tokenizer.chatTemplate.map(GGUFValue.string)
    all["general.architecture"] = .string(architecture.gguf.name)
    return all.merging(own.under(architecture.gguf.name)) { $1 }
  }
}

extension Tokenizer {
  fileprivate func ggufMetadata(_ text: DecoderConfig) throws(FormatError) -> [String: GGUFValue] {
    let expected = "SentencePiece BPE, or byte-level BPE with a pre-tokenizer that llama.cpp has"
    guard case .bytePair(let model) = model else {
      throw notExported("a word-level tokenizer", expected: expected)
    }
    let ids = 0..<Int32(text.vocabularySize)
    let types = ggufTypes(ids)
    let tokens = zip(ids, types).map { id, type in
      let text = name(of: id) ?? "[PAD\(id)]"
      // llama.cpp matches and prints these verbatim, such as runs of spaces.
      return type == .userDefined && !isByteLevel ? text.replacing("▁", with: " ") : text
    }
    var own: [String: GGUFValue] = [
      "tokens": .strings(tokens), "token_type": .integers(types.map(\.rawValue)),
      "add_bos_token": .bool(!prefixTokens.isEmpty),
    ]
    // GGUF has three keys for end-of-text tokens; the last ones are those of the chat template.
    let ends = text.endTokens.reversed().filter { $0 != endToken }
    let unknown = roles["unk_token"].flatMap { vocabulary[$0] }
    let named = [
      "bos": beginToken, "padding": padToken, "unknown": unknown,
      "eos": endToken ?? ends.first, "eot": ends.first, "eom": ends.dropFirst().first,
    ]
    for (role, id) in named { own["\(role)_token_id"] = id.map(GGUFValue.int) }
    let merges = model.pairs.map { [name(of: $0.left) ?? "", name(of: $0.right) ?? ""] }
    if isByteLevel, let rule = ggufSplitters.first(where: { $0.value == splitters }) {
      own["model"] = .string("gpt2")
      own["pre"] = .string(rule.key)
      own["merges"] = .strings(merges.map { $0.joined(separator: " ") })
    } else if !isByteLevel, model.options.fallsBackToBytes {
      // SentencePiece applies the merge with the highest score first.
      var scores = [Double](repeating: -1e9, count: ids.count)
      for (rank, pair) in merges.enumerated().reversed() {
        if let id = vocabulary[pair.joined()], ids.contains(id) { scores[Int(id)] = -Double(rank) }
      }
      own["model"] = .string("llama")
      own["scores"] = .floats(scores)
      own["add_space_prefix"] = .bool(encode("a").first.flatMap(name)?.hasPrefix("▁") == true)
    } else {
      throw notExported("a different tokenizer", expected: expected)
    }
    return own
  }

  private enum GGUFTokenType: Int64 { case normal = 1, unknown, control, userDefined, unused, byte }

  private func ggufTypes(_ ids: Range<Int32>) -> [GGUFTokenType] {
    ids.map { id in
      guard let text = name(of: id) else { return .unused }
      if added.ids.contains(id) { return added.special.contains(id) ? .control : .userDefined }
      return !isByteLevel && text.hasPrefix("<0x") && text.count == 6 ? .byte : .normal
    }
  }
}

extension VisionLanguageConfig {
  /// The model's chat template for llama.cpp's server.
  ///
  /// That server passes an image to the template as a marker in the text. The template would then
  /// emit different whitespace around it than in training, so markers are converted to image parts
  /// before rendering, and back afterward.
  public func ggufChatTemplate(_ tokenizer: Tokenizer) -> String? {
    guard let own = tokenizer.chatTemplate,
      let placeholder = traits.placeholder ?? tokenizer.name(of: imageToken)
    else { return tokenizer.chatTemplate }
    let around = "'\(traits.textAroundImage)'"
    return """
      {%- set shown = namespace(messages=[], parts=[], marker='') %}
      {%- for message in messages %}
        {%- set shown.parts = [] %}
        {%- set content = message['content'] or [] %}
        {%- for part in ([{'text': content}] if content is string else content) %}
          {%- set text = part['text'] or '' %}
          {%- if '<__media' in text %}
            {%- set shown.marker = '<__media' + text.split('<__media')[1].split('>')[0] + '>' %}
          {%- endif %}
          {%- for piece in text.split(shown.marker or '<__media') %}
            {%- set image = [] if loop.first else [{'type': 'image'}] %}
            {%- set words = [{'type': 'text', 'text': piece}] if piece else [] %}
            {%- set shown.parts = shown.parts + image + words %}
          {%- endfor %}
        {%- endfor %}
        {%- set parted = {'role': message['role'], 'content': shown.parts} %}
        {%- set shown.messages = shown.messages + [parted if shown.marker else message] %}
      {%- endfor %}
      {%- set messages = shown.messages %}
      {%- set dialogue %}
      \(own.hasSuffix("\n") ? own.dropLast() : own[...]){% endset %}
      {%- set picture = \(around) + shown.marker + \(around) %}
      {{- dialogue.replace('\(placeholder)', picture) if shown.marker else dialogue }}
      """
  }

  /// For the file with tower and projector, `mmproj`.
  /// - Throws: `FormatError` if the architecture is not exported to GGUF.
  public func ggufMetadata(_ processor: ImageProcessor) throws(FormatError) -> [String: GGUFValue] {
    guard let type = architecture.ggufProjectorType else {
      let exported = VisionLanguageArchitecture.all.filter { $0.ggufProjectorType != nil }
      throw notExported(
        modelType, expected: exported.map(\.name).joined(separator: ", ") + " or a text model")
    }
    var own: [String: GGUFValue] = [
      "image_size": .int(tower.imageSize), "patch_size": .int(tower.patchSize),
      "embedding_length": .int(tower.hiddenSize), "block_count": .int(tower.layerCount),
      "feed_forward_length": .int(tower.intermediateSize),
      "projection_dim": .int(decoder.hiddenSize), "attention.head_count": .int(tower.headCount),
      "attention.layer_norm_epsilon": .float(tower.normEpsilon),
      "image_mean": .floats(processor.normalization?.mean ?? [0, 0, 0]),
      "image_std": .floats(processor.normalization?.deviation ?? [1, 1, 1]),
      "projector.scale_factor": .int(projector.mergeSide),
      "spatial_merge_size": .int(projector.mergeSide),
      "is_deepstack_layers": .bools((0..<tower.layerCount).map(deepstackLayers.contains)),
    ]
    switch (processor.resize, processor.tileRule) {
    case (_, .closestRatio(_, let tiles)):
      own["preproc_min_tiles"] = .int(tiles.lowerBound)
      own["preproc_max_tiles"] = .int(tiles.upperBound)
    case (.longestEdge(let edge), .covering), (_, .whole(let edge)):
      own["preproc_image_size"] = .int(edge)
    case (.area(let pixels, _, _), _):
      own["image_min_pixels"] = .int(pixels.lowerBound)
      own["image_max_pixels"] = .int(pixels.upperBound)
    case _: break
    }
    return own.under("clip.vision").merging([
      "general.architecture": .string("clip"), "clip.has_vision_encoder": .bool(true),
      "clip.projector_type": .string(type), "clip.use_gelu": .bool(tower.activation != .quickGELU),
    ]) { $1 }
  }
}
